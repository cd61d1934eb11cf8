package node_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"cairn/feature/task"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// AwaitIdle wakes a sleeping background task, and runs it again after each step that failed, reported that it is waiting,
// or appended an event.
func TestAwaitIdle(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"housekeeping", "workflows"} {
		t.Run(name, func(t *testing.T) { checkAwaited(t, name) })
	}
}

func checkAwaited(t *testing.T, name string) {
	t.Parallel()
	script := make(chan func() error, 4)
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		o.InterceptTask = func(k *task.Task) {
			k.Every, k.Wait = 0, func(ctx context.Context) { <-ctx.Done() }
			k.Step = func(context.Context) error {
				if k.Name != name {
					return task.ErrDone
				}
				select {
				case step := <-script:
					return step()
				default:
					return nil
				}
			}
		}
	})
	w.AwaitIdle()
	var finished atomic.Bool
	script <- func() error { return errors.New("injected") }
	script <- func() error { return task.Waiting("injected") }
	script <- func() error { w.Propose("a", "T", 1); return nil }
	script <- func() error { finished.Store(true); return nil }
	if w.AwaitIdle(); !finished.Load() {
		t.Errorf("AwaitIdle returned with %d steps left", len(script))
	}
}
