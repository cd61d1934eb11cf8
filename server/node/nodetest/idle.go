package nodetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
)

// endless lists the tasks that AwaitIdle ignores, because they never run out of work, or do it outside their steps.
var endless = []string{"scrub", "state-scrub", "comparison", "archive", "leases"}

// AwaitIdle waits until the node is ready and its background tasks have done the work that is due: each has completed a
// new step without failing or waiting, and no entry was applied meanwhile. Call it before asserting that a task has, or
// has not, done something. It takes up to a second, the longest pause between steps.
//
// It does not wait for work that is due later, for other nodes, for a savepoint in progress, or for the tasks in
// endless. The test must not append concurrently.
func (w *Node) AwaitIdle() {
	w.T.Helper()
	eventually.Succeeds(w.T, w.Cluster().Ready)
	eventually.True(w.T, w.Options.ID+" to stop applying entries", func() bool {
		before, _ := w.Machine().Applied()
		w.tasks.beginRound()
		eventually.Succeeds(w.T, w.tasks.busy)
		after, _ := w.Machine().Applied()
		return after == before
	})
}

// taskWatcher observes the steps of the tasks of one run of a node.
type taskWatcher struct {
	mu    sync.Mutex // guards all fields, including those of the tasks
	round int
	tasks []*watchedTask
}

type watchedTask struct {
	name  string
	round int                // the round in which the last completed step began
	err   error              // the result of that step
	wake  context.CancelFunc // ends the current Task.Wait
}

// intercept returns a node.Options.InterceptTask that watches each task after the test's own function has changed it.
func (w *taskWatcher) intercept(change func(*task.Task)) func(*task.Task) {
	return func(t *task.Task) {
		if change != nil {
			change(t)
		}
		if !slices.Contains(endless, t.Name) {
			w.watch(t)
		}
	}
}

func (w *taskWatcher) watch(t *task.Task) {
	watched := &watchedTask{name: t.Name, wake: func() {}}
	step := t.Step
	wait := t.Wait
	w.locked(func() { w.tasks = append(w.tasks, watched) })
	t.Step = func(ctx context.Context) error {
		var round int
		w.locked(func() { round = w.round })
		err := step(ctx)
		w.locked(func() { watched.round, watched.err = round, err })
		return err
	}
	if wait != nil {
		t.Wait = func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			w.locked(func() { watched.wake = cancel })
			wait(ctx)
		}
	}
}

func (w *taskWatcher) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// beginRound makes every task count as busy until it completes a step that begins after this call.
func (w *taskWatcher) beginRound() { w.locked(func() { w.round++ }) }

// busy returns an error for each task that is not idle in this round, and wakes those tasks for another step.
func (w *taskWatcher) busy() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var errs []error
	for _, t := range w.tasks {
		switch {
		case errors.Is(t.err, task.ErrDone), t.round == w.round && t.err == nil:
			continue
		case t.round < w.round:
			errs = append(errs, fmt.Errorf("task %s has not completed a new step", t.name))
		default:
			errs = append(errs, fmt.Errorf("task %s: %w", t.name, t.err))
		}
		t.wake()
	}
	return errors.Join(errs...)
}
