package node_test

import (
	"context"
	"testing"

	"cairn/feature/task"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// No read has found the damage since the restart, yet the Raft log keeps the last intact copy of the events.
func TestCompaction_VerifiesRecentSegments(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.InterceptTask = func(k *task.Task) { k.Step = func(context.Context) error { return task.ErrDone } }
	})
	w.Append(600)
	segment := w.Machine().Storage().SegmentsSince(1)[1]
	applied, _ := w.Machine().Applied()
	w.Stop()
	invert(t, w.Path(segment), 1000, 0xff)
	w.Start()
	if got := w.Machine().Storage().Suspects(); len(got) > 0 {
		t.Fatalf("suspects after the start = %q, want none", got)
	}

	done, needed, err := w.Cluster().Forget(t.Context(), applied)
	if done || !needed || err != nil {
		t.Errorf("Forget returned done = %t, needed = %t and %v, want only needed", done, needed, err)
	}
}
