package removal_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm/fold"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// unpurgedNode is a node without background removal, on which the deletion of person 1 has its wipe permit.
type unpurgedNode struct {
	*nodetest.Node
	eraser *removal.Eraser
}

// startUnpurged gives customer 8 the deleted person 2, whose row has a snapshot, and customer 9 the live person 3.
func startUnpurged(t *testing.T) *unpurgedNode {
	t.Helper()
	w := &unpurgedNode{Node: nodetest.Start(t, "n1", nodetest.OnFiles)}
	w.Parts().Eraser.Close()
	w.eraser = w.Parts().Eraser.ByHand()
	w.eraser.SetWipeDeadline(removal.DefaultWipeDeadline)
	w.Define("names", nodetest.Names)
	w.Name("Deleta", "customer:7", 1)
	w.Name("Expira", "customer:8", slices.Repeat([]int{2}, fold.KeepEvents+1)...)
	w.Name("Secretia", "customer:9", 3)
	w.Compact()
	w.Delete("person-1", "person-2")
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
	return w
}

// run runs the eraser's loop until stop is called.
func (w *unpurgedNode) run() (stop func()) {
	ctx, cancel := context.WithCancel(w.T.Context())
	var loop sync.WaitGroup
	loop.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			_ = w.eraser.Step(ctx) // the tests check the progress
		}
	})
	stop = func() {
		cancel()
		loop.Wait()
	}
	w.T.Cleanup(stop)
	return stop
}

// An erasure interrupts the purge of deleted rows, and completes before it. That purge then continues.
func TestErase_OvertakesDeletedRows(t *testing.T) {
	t.Parallel()
	w := startUnpurged(t)
	storage := w.Machine().Storage()
	permit := w.Machine().Deletions().LastPermitPosition()
	oldView := w.Machine().View(0) // no purge ends while it is open
	closeView := sync.OnceFunc(oldView.Close)
	defer closeView()
	stop := w.run()
	eventually.True(t, "the purge of deleted rows", w.eraser.IsPurging)
	erasure := w.Erase("customer:9")
	eventually.True(t, "the erasure's wipe permit", func() bool { return w.eraser.LocalProgress(erasure.Position).Released })
	eventually.True(t, "the deleted rows to be postponed", func() bool { return storage.PurgedThrough(permit) < permit })
	stop()
	closeView()

	w.run()
	w.AwaitRemoved()
	for _, secret := range []string{"Secretia", "Deleta", "Expira"} {
		nodetest.ExpectNowhere(t, w.Options.Dir, secret)
	}
}

// An erasure can get its permit after a sweep for deletions has begun, and before that sweep reaches the rows.
func TestErase_OvertakesSweepBeforeItsRows(t *testing.T) {
	t.Parallel()
	w := startUnpurged(t)
	deletionPermit, savepoint := w.Machine().Storage().WipeTarget()
	erasure := w.Erase("customer:9")
	w.awaitPermitReadiness()
	permit, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: erasure.Position})
	if err == nil {
		err = w.eraser.Propose(t.Context(), permit)
	}
	if err != nil {
		t.Fatal(err)
	}

	eventually.True(t, "the sweep for the deletions to give way", func() bool {
		err := w.eraser.RemoveOwn(t.Context(), deletionPermit, savepoint)
		if w.eraser.Purged() || w.eraser.RemovedLocally() >= deletionPermit {
			t.Fatal("the sweep has gone on while the erasure was waiting")
		}
		return errors.Is(err, removal.ErrErasureFirst)
	})
	w.run()
	w.AwaitRemoved()
	for _, secret := range []string{"Secretia", "Deleta", "Expira"} {
		nodetest.ExpectNowhere(t, w.Options.Dir, secret)
	}
}

func (w *unpurgedNode) awaitPermitReadiness() {
	w.T.Helper()
	eventually.True(w.T, "the erasure to be ready for its permit", func() bool {
		_, position := w.Machine().Storage().NextErasureToPermit()
		return position > 0
	})
}

// sweepErasure runs the eraser until an erasure is complete, but not beyond.
func (w *unpurgedNode) sweepErasure(tag string) {
	w.T.Helper()
	erasure := w.Erase(tag)
	w.awaitPermitReadiness()
	ctx, cancel := context.WithCancel(w.T.Context())
	defer cancel()
	w.eraser.OnArchive(func(through uint64) {
		if through >= erasure.Position {
			cancel()
		}
	})
	eventually.Succeeds(w.T, func() error {
		if err := w.eraser.Sweep(ctx); !w.eraser.LocalProgress(erasure.Position).Gone {
			return errors.Join(errors.New("the erasure is incomplete"), err)
		}
		return nil
	})
}

// An erasure that postpones deleted rows still removes those of the events that it selects. The others count as waiting, also
// after a restart.
func TestErase_PostponesOnlyUnrelatedRows(t *testing.T) {
	t.Parallel()
	w := startUnpurged(t)
	permit := w.Machine().Deletions().LastPermitPosition()
	w.sweepErasure("customer:8")
	nodetest.ExpectNowhere(t, w.Options.Dir, "Expira")
	if err := w.eraser.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := w.Machine().Storage().WipedPosition(); got >= permit {
		t.Errorf("stored progress = %d, want less than the position %d of the postponed permit", got, permit)
	}
	if age := w.eraser.DeletedDataAge(); age <= 0 {
		t.Errorf("age of the waiting deletion = %v, want more than 0", age)
	}

	w.Stop()
	w.Start()
	w.AwaitRemoved()
	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
}

// Uninterrupted erasures delay deleted rows only for a part of the deadline.
func TestErase_IncludesOverdueRows(t *testing.T) {
	t.Parallel()
	w := startUnpurged(t)
	w.eraser.PostponeSince(time.Now().Add(-2 * removal.DefaultWipeDeadline))
	w.sweepErasure("customer:9")
	permit := w.Machine().Deletions().LastPermitPosition()
	if got := w.Machine().Storage().PurgedThrough(permit); got < permit {
		t.Errorf("deleted rows are purged up to position %d, want %d", got, permit)
	}
	if err := w.eraser.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
}

// An archive that cannot be wiped does not keep postponed rows on the disk.
func TestErase_PostponedRowsDespiteLockedArchive(t *testing.T) {
	t.Parallel()
	w := startUnpurged(t)
	w.eraser.LockArchive()
	erasure := w.Erase("customer:8")
	w.run()
	eventually.True(t, "the erasure and the deletion", func() bool {
		return w.eraser.LocalProgress(erasure.Position).Gone && w.eraser.DeletedDataAge() == 0
	})
	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
}
