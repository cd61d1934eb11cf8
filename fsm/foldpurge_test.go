package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// After an erasure, PurgeRows normally compacts only the keys that changed when the affected rows were recomputed. That is not enough
// if the erased event had already been deleted:
//  1. A projection fails to apply the event, and stores a failure record, which may quote the event's data.
//  2. The stream is truncated, which deletes the event. The record is kept, so the purge of that deletion leaves it.
//  3. The whole stream is deleted. That deletes the record, but its bytes stay in an sstable until a compaction.
//  4. The event is erased. Recomputing the rows no longer finds the record, so its key is not among the changed keys.
//
// PurgeRows must therefore compact all rows. The test performs steps 2 to 4, and checks that KeysToPurge returns nil (all rows).
func TestPurgeRows_AllIfErasedEventWasDeleted(t *testing.T) {
	l, m := NewLedgerAt(t, event.ClusterVersionNewest), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	deposit := func(stream string) uint64 {
		// A deleted payload is removed only if it is larger than the fields that projections retain from it. The padding ensures that.
		amount := fmt.Sprintf(`1,"text":"%0300d"`, 0)
		return Decided(t, m, l.Add(Appended(Amount(stream, "Deposited", amount)))).First
	}
	Define(t, l, m, "total", TotalDefinition)
	deleted, kept := deposit("a-1"), deposit("a-2")
	deposit("a-1")
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1", BeforeVersion: 2})
	if PermitDeletionWipes(t, l, m, func() {}); !m.Deletions().IsWipeable(deleted) {
		t.Fatal("the truncation is not released")
	}
	purged := m.Position()
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	if Decided(t, m, l.Add(Erasing(t, m, kept))); m.KeysToPurge(purged) == nil {
		t.Error("got all rows for an event that was not deleted, want only the changed ones")
	}
	Decided(t, m, l.Add(Erasing(t, m, deleted)))
	if got := m.KeysToPurge(purged); got != nil {
		t.Errorf("got only %q for a deleted event, want all rows", got)
	}
}

// The key of a secondary index entry contains values from its row. When the row changes, the old entry is deleted, but its bytes stay
// in some sstable. Recomputing the row after an erasure does not reveal these old keys. PurgeRows must therefore compact all rows if a
// projection has indexes.
func TestPurgeRows_AllIfProjectionHasIndexes(t *testing.T) {
	for indexes, wantAll := range map[string]bool{`{}`: false, `{"a":["balance"]}`: true} {
		l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "account", `{"indexes":`+indexes+","+AccountDefinition[1:])
		deposit := Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1")))).First
		Decided(t, m, l.Add(Erasing(t, m, deposit)))
		refold, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), m.Catalog().Newest("account"))
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(refold))
		Decided(t, m, l.Add(Enforced(t, m, "account")))
		if got := m.KeysToPurge(0); (got == nil) != wantAll {
			t.Errorf("indexes %s: got the keys %q, want all rows: %v", indexes, got, wantAll)
		}
	}
}
