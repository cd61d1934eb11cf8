package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/watchdog"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A failing background task is reported in the node's log and metrics, and in the cluster status at other nodes.
func TestTasks_EachFailureIsReported(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	var names []string
	var fixed atomic.Bool
	first := nodetest.Start(t, "n1", nil)
	sick := nodetest.Start(t, "n2", func(o *node.Options) {
		nodetest.Archiving(t.TempDir())(o)
		o.InterceptTask = func(k *task.Task) {
			names = append(names, k.Name)
			step := k.Step
			k.Step = func(ctx context.Context) error {
				if err := step(ctx); fixed.Load() {
					return err
				}
				return errors.New("injected into " + k.Name)
			}
		}
	}, first.Gossip)
	var status api.Cluster
	await := func(failing int) {
		eventually.TrueOr(t, func() bool {
			status = api.Cluster{}
			return first.Ask(t, "GET", "/v1/cluster", "", &status) == 200 && len(status.FailingTasks) == failing
		}, func() string { return fmt.Sprintf("got %+v, want %d failing tasks", status.FailingTasks, failing) })
	}
	if slices.Sort(names); len(names) < 10 {
		t.Fatalf("the node registered only %v", names)
	}
	await(len(names))
	manual, err := os.ReadFile("../../docs/watch.md")
	if err != nil {
		t.Fatal(err)
	}
	_, metrics := sick.Get("/metrics", "")
	for i, name := range names {
		if f := status.FailingTasks[i]; f.Node != "n2" || f.Task != name || f.Error != "injected into "+name || f.Since.IsZero() {
			t.Errorf("status of %s: %+v", name, f)
		}
		if series := fmt.Sprintf("cairn_task_failing_seconds{task=%q} ", name); !strings.Contains(metrics, series) || strings.Contains(metrics, series+"0\n") {
			t.Errorf("%s is missing or zero", series)
		}
		if !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("docs/watch.md does not list the task %s", name)
		}
	}
	sick.Expect("background task keeps failing", len(names))
	fixed.Store(true)
	// Ask the node itself first, because other nodes also report no failing tasks if it responds too late.
	eventually.True(t, "all tasks recover", func() bool {
		_, metrics := sick.Get("/metrics", "")
		return !slices.ContainsFunc(names, func(name string) bool {
			return !strings.Contains(metrics, fmt.Sprintf("cairn_task_failing_seconds{task=%q} 0\n", name))
		})
	})
	await(0)
	sick.Expect("background task has recovered", len(names))
}

// Tasks scan the log with View.Each, which must show their progress however long the log is.
func TestTasks_ScanReportsProgress(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	w.Append(fsm.CheckEvery + 10)
	view := w.Machine().View(0)
	defer view.Close()
	notes := 0
	ctx := watchdog.With(t.Context(), func() { notes++ })
	if err := view.Each(ctx, fsm.Selection{}, func(*event.Event) (bool, error) { return true, nil }); err != nil || notes != 2 {
		t.Errorf("the scan reported progress %d times and returned %v, want twice", notes, err)
	}
}
