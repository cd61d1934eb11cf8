package removal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"cairn/feature/removal"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// unreclaimedNode is a node without background removal or compression, each of whose segments has deleted payloads that may be
// wiped. Customer 9 has a live event, Secretia, and a deleted one in another segment, Expira.
type unreclaimedNode struct {
	*nodetest.Node
	eraser *removal.Eraser
	secret uint64 // position of the live event
}

func startUnreclaimed(t *testing.T) *unreclaimedNode {
	t.Helper()
	w := &unreclaimedNode{Node: nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.Cluster.SegmentSize = 64 << 10
		o.WipeDeadline = time.Nanosecond // the reclaimer is not throttled
	})}
	w.Parts().Eraser.Close()
	w.Parts().Packer.Close()
	w.eraser = w.Parts().Eraser.ByHand()
	fillSegment := func() {
		for range 9 {
			appendTo(t, w.Node.Node, 10, func(int) string { return "s-1" }, fmt.Appendf(nil, `{"name":"Deleta","more":"%01000d"}`, 0))
		}
	}
	fillSegment()
	w.Name("Secretia", "customer:9", 1)
	w.Name("Vicina", "customer:8", 3)
	fillSegment()
	w.Name("Expira", "customer:9", 2)
	fillSegment()
	v := w.Machine().View(0)
	events := v.Index().Stream("person-1", 0, false)
	w.secret, _ = events.Next()
	events.Close()
	v.Close()
	w.Delete("s-1", "person-2", "person-3")

	found, err := removal.FindPermitCandidates(t.Context(), w.Machine(), 0, w.Machine().Deletions().NewestPosition(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	permit, err := found.PermitCommand()
	if err == nil {
		err = w.eraser.Propose(t.Context(), permit)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.sweep()
	return w
}

// sweep completes all removals, except for the work of the reclaimer.
func (w *unreclaimedNode) sweep() {
	w.T.Helper()
	m := w.Machine()
	eventually.Succeeds(w.T, func() error {
		err := w.eraser.Sweep(w.T.Context())
		if m.Storage().SweptPosition() < max(m.Erasures().NewestPosition(), m.Deletions().LastPermitPosition()) {
			return errors.Join(errors.New("the sweep is incomplete"), err)
		}
		return nil
	})
}

// An erasure completes while the removal of other deleted data is stuck. It covers the deleted events that it selects, and
// those in the segments that it rewrites anyway.
func TestErase_DoesNotWaitForDeletedData(t *testing.T) {
	t.Parallel()
	w := startUnreclaimed(t)
	var erasurePosition uint64
	w.eraser.OnPace(sync.OnceFunc(func() {
		erasurePosition = w.Erase("customer:9").Position
		w.sweep()
		if progress := w.eraser.LocalProgress(erasurePosition); !progress.Gone {
			t.Errorf("progress of the erasure = %+v, want it to be complete", progress)
		}
		for _, secret := range []string{"Secretia", "Expira", "Vicina"} {
			nodetest.ExpectNowhere(t, w.Options.Dir, secret)
		}
		if !bytes.Contains(w.Read(eventlog.SegmentName(1)), []byte("Deleta")) {
			t.Error("the erasure has waited for an unrelated segment")
		}
		if age := w.eraser.DeletedDataAge(); age <= 0 {
			t.Errorf("age of the waiting deletion = %v, want more than 0", age)
		}
	}))
	if err := w.eraser.Reclaim(t.Context()); err != nil || erasurePosition == 0 {
		t.Fatalf("reclaim = %v, with an erasure at position %d; want success and an erasure", err, erasurePosition)
	}

	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
	if got := w.Machine().Storage().WipedPosition(); got != erasurePosition {
		t.Errorf("stored progress = %d, want %d", got, erasurePosition)
	}
	if age := w.eraser.DeletedDataAge(); age != 0 {
		t.Errorf("age of deleted data after its removal = %v, want 0", age)
	}
}

// A complete erasure does not make a restarted node skip the deleted data that it has overtaken.
func TestDelete_ResumesBehindErasure(t *testing.T) {
	t.Parallel()
	w := startUnreclaimed(t)
	erasure := w.Erase("customer:9")
	w.sweep()
	w.Stop()
	w.Start()
	w.AwaitGone(erasure.ID, 1)
	w.AwaitRemoved()
	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
}

// The archive loses deleted data only once a day, but an erasure that selects it must not leave it there, even if it selects
// nothing else, as for customer 8.
func TestErase_RemovesDeletedEventsFromArchive(t *testing.T) {
	t.Parallel()
	w := startUnreclaimed(t)
	w.Stop()
	dir := t.TempDir()
	nodetest.Archiving(dir)(&w.Options)
	w.Options.InterceptTask = func(background *task.Task) {
		if background.Name == "deletion" || background.Name == "compression" {
			background.Step = func(context.Context) error { return task.ErrDone }
		}
	}
	w.Start()
	w.AwaitArchive()
	w.AwaitGone(w.Erase("customer:8").ID, 1)
	nodetest.ExpectNowhere(t, dir, "Vicina")
	nodetest.ExpectNowhere(t, w.Options.Dir, "Vicina")
	w.AwaitGone(w.Erase("customer:9").ID, 1)
	nodetest.ExpectNowhere(t, dir, "Secretia")
	nodetest.ExpectNowhere(t, dir, "Expira")

	w.Stop()
	w.Options.InterceptTask = nil
	w.Start()
	eventually.True(t, "the deleted data to leave the archive", func() bool { return w.Log.Count("deleted data is gone from the archive") > 0 })
	nodetest.ExpectNowhere(t, dir, "Deleta")
}
