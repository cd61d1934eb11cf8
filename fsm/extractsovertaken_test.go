package fsm_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

// retaining is a machine with the projection "total", and a stream with deposits of 1 and 2.
type retaining struct {
	*testing.T
	l     *Ledger
	m     *Node
	first uint64 // position of the first deposit
}

const (
	bothDeposits  = `{"last":2,"n":2,"sum":3}`
	secondDeposit = `{"last":2,"n":1,"sum":2}`
)

// newRetaining returns a retaining whose background loop has folded nothing, unless it is left running.
func newRetaining(t *testing.T, leavesRunning bool) *retaining {
	r := &retaining{T: t, l: NewLedger(t), m: OpenMachine(t, vfs.NewMem(), nil)}
	t.Cleanup(func() { _ = r.m.Close() })
	if !leavesRunning {
		r.m.Folds().Stop()
	}
	Outcomes(t, r.m, r.l.Logs)
	r.first = r.apply(Appended(Amount("a-1", "Deposited", "1")))
	r.apply(Appended(Amount("a-1", "Deposited", "2")))
	r.apply(r.must(rows.DefineCommand(r.m.Machine, "total", []byte(TotalDefinition))))
	return r
}

func (r *retaining) must(c event.Command, err error) event.Command {
	r.Helper()
	if err != nil {
		r.Fatalf("make a command: %v", err)
	}
	return c
}

func (r *retaining) apply(c event.Command) (position uint64) {
	r.Helper()
	o := Decided(r, r.m, r.l.Add(c))
	if !o.OK() {
		r.Fatalf("the outcome is %+v, want the command to be accepted", o)
	}
	return o.First
}

func (r *retaining) total() *projection.Generation { return r.m.Catalog().Newest("total") }
func (r *retaining) activate()                     { r.apply(Enforced(r, r.m, "total")) }

// deleteDeposits leaves only the extracts of the deposits.
func (r *retaining) deleteDeposits() {
	Deleted(r, r.l, r.m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(r, r.l, r.m, func() {}) {
		r.Fatal("the deletion has no wipe permit, want one")
	}
}

func (r *retaining) deleteTotal() {
	r.apply(SystemCommand(r, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "total"}))
}

// reduceExtracts deletes the projection, and then the retained fields that it has read.
func (r *retaining) reduceExtracts() {
	r.deleteTotal()
	var reducer removal.ExtractReducer
	if err := reducer.Observe(r.m.Machine, r.m.Time(), 0); err != nil {
		r.Fatalf("observe the projections: %v", err)
	}
	err := reducer.Step(r.Context(), r.m.Machine, time.Hour, func(commands []event.Command) error {
		if len(commands) == 0 {
			r.Fatal("the reducer has no commands, want it to replace the extracts")
		}
		for _, c := range commands {
			r.apply(c)
		}
		return nil
	})
	if err != nil {
		r.Fatalf("reduce the extracts: %v", err)
	}
}

// dropExtract deletes the projection, and erases the first deposit.
func (r *retaining) dropExtract() {
	r.deleteTotal()
	r.apply(Erasing(r, r.m, r.first))
	r.permitErasureWipes()
}

// entriesOf returns the entries that do applies.
func (r *retaining) entriesOf(do func()) []*raft.Log {
	before := len(r.l.Logs)
	do()
	return r.l.Logs[before:]
}

func (r *retaining) permitErasureWipes() {
	for range 2 { // the first round erases the event that has the extract, and the second permits the wipe
		Outcomes(r, r.m, PermitErasureWipes(r, r.l, r.m, NextErasureToPermit(r.m)))
	}
}

// storedTotal returns the stored row of the deposits, "stopped", or "" if there is none.
func (r *retaining) storedTotal(g *projection.Generation) string {
	r.Helper()
	value, _, err := r.m.State().Row(fold.KeysOf(g).Row("Deposited"))
	if err != nil {
		r.Fatalf("read the row: %v", err)
	}
	if value == nil {
		return ""
	}
	row, err := projection.DecodeRow(value)
	if err != nil {
		r.Fatalf("decode the row: %v", err)
	}
	if row.Failed != nil {
		return "stopped"
	}
	return string(row.State)
}

// Apply can overtake a background fold, and remove what its projection reads. The rows must not be stored then, because a crash may
// return the state to a savepoint that still has the projection.
func TestExtracts_OvertakenFoldStoresNothing(t *testing.T) {
	nothing := func(*retaining) {}
	retain := func(r *retaining) {
		r.activate()
		r.deleteDeposits()
	}
	deleteBoth := func(r *retaining) {
		r.deleteTotal()
		r.deleteDeposits()
	}
	for name, test := range map[string]struct {
		before, during func(*retaining)
		fold           func(fsm.HeldFolds, *projection.Generation) error
		want           string
	}{
		"undisturbed batch":         {retain, nothing, fsm.HeldFolds.Batch, bothDeposits},
		"batch, reduced extracts":   {retain, (*retaining).reduceExtracts, fsm.HeldFolds.Batch, ""},
		"batch, dropped extract":    {retain, (*retaining).dropExtract, fsm.HeldFolds.Batch, ""},
		"undisturbed window":        {nothing, nothing, fsm.HeldFolds.Window, bothDeposits},
		"window, nothing extracted": {nothing, deleteBoth, fsm.HeldFolds.Window, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRetaining(t, false /* leavesRunning */)
			test.before(r)
			g := r.total()
			held := r.m.HoldFolds()
			defer held.Close()
			test.during(r)
			if err := test.fold(held, g); err != nil {
				t.Fatalf("fold: %v", err)
			}

			if got := r.storedTotal(g); got != test.want {
				t.Errorf("the stored row is %q, want %q", got, test.want)
			}
			cursor, err := fold.StoredCursor(r.m.State(), g)
			if err != nil || (cursor > 0) != (test.want != "") {
				t.Errorf("the stored cursor is %d (error: %v), want it to advance only together with the row", cursor, err)
			}
		})
	}
}

func TestExtracts_OvertakenRefoldStoresNothing(t *testing.T) {
	for _, isOvertaken := range []bool{false, true} {
		r := newRetaining(t, true /* leavesRunning */)
		r.activate()
		r.deleteDeposits()
		ExpectState(t, r.m, "total", "Deposited", rows.Moment{}, bothDeposits)
		r.m.Folds().Stop()
		r.apply(Erasing(t, r.m, r.first))
		r.apply(r.must(rows.EraseCommand(t.Context(), r.m.Machine, r.m.Catalog(), r.total())))
		g := r.total()
		r.m.BeginSavepoint()
		r.m.AwaitSavepoint()
		held := r.m.HoldFolds()
		defer held.Close()
		step := func() {
			if err := held.Batch(g); err != nil {
				t.Fatalf("refold: %v", err)
			}
		}

		step() // starts the refold
		step() // finds the row
		want := secondDeposit
		if isOvertaken {
			r.reduceExtracts()
			want = bothDeposits
		}
		step()
		if got := r.storedTotal(g); got != want {
			t.Errorf("overtaken: %t; the stored row is %q, want %q", isOvertaken, got, want)
		}
	}
}

// A follower that is behind can apply the deletion of a projection and the wipe permit of an erasure in one batch. Meanwhile its
// readers still see the projection, but no longer the extract that says which row the erased event has changed.
func TestRead_ExtractDroppedWithinBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newRetaining(t, true)
		leader.activate()
		leader.deleteDeposits()
		follower := OpenMachine(t, vfs.NewMem(), nil)
		defer follower.Close()
		Outcomes(t, follower, leader.l.Logs)
		ExpectState(t, follower, "total", "Deposited", rows.Moment{}, bothDeposits)
		Outcomes(t, follower, leader.entriesOf(func() { leader.apply(Erasing(t, leader.m, leader.first)) }))

		endBatch, err := follower.BeginBatch(leader.entriesOf(func() {
			leader.deleteTotal()
			leader.permitErasureWipes()
		}))
		if err != nil {
			t.Fatalf("apply the batch: %v", err)
		}
		go func() {
			synctest.Wait()
			endBatch()
		}()
		if got, err := StateOf(t, follower, "total", "Deposited", rows.Moment{}); !errors.Is(err, rows.ErrNoProjection) {
			t.Errorf("the read returns the state %s and the error %v, want %v", got, err, rows.ErrNoProjection)
		}
	})
}
