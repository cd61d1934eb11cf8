package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/internal/testutil/testnode"
)

// Several agents take tasks from one board, and one has crashed in the middle of a task. Each task is completed once.
func TestTaskboard(t *testing.T) {
	const tasks = 20
	node := testnode.Start(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	do := func(args ...string) (string, error) {
		var out bytes.Buffer
		err := run(ctx, append([]string{"-node", node, "-pace", "10ms"}, args...), &out)
		return out.String(), err
	}
	for i := range tasks {
		if _, err := do("add", fmt.Sprint(i), "do it"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := do("add", "7", "do it again"); !client.IsGuardFailed(err) {
		t.Errorf("got %v", err)
	}
	if _, err := do("rest"); err == nil {
		t.Error("an unknown command was taken")
	}
	c, err := client.New(client.Config{Nodes: []string{node}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.DefineGroup(ctx, "agents", agents); err != nil {
		t.Fatal(err)
	}
	if lost, err := c.Lease(ctx, "agents", client.LeaseOptions{Worker: "zed"}); err != nil || len(lost) != 1 {
		t.Fatalf("got %v, %v", lost, err)
	}
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	for i := range 5 {
		working.Go(func() {
			if _, err := do("work", fmt.Sprint("agent-", i)); !errors.Is(err, context.Canceled) {
				t.Errorf("agent %d: %v", i, err)
			}
		})
	}
	for {
		list, err := do("list")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(list, `"state":"done"`) == tasks {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	for i := range tasks {
		if version, err := c.Head(ctx, fmt.Sprint("task-", i)); version != 2 || err != nil {
			t.Errorf("task %d has %d events (%v)", i, version, err)
		}
	}
}
