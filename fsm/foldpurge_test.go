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

// A projection stores a record about an event that it failed to apply, and keeps it when the event is deleted. If a later
// deletion removes that record, an erasure of the event cannot find its key, although the sstables still contain its value.
// PurgeRows must therefore compact all rows, even if the first deletion was already purged.
func TestPurgeRows_AllIfErasedEventWasDeleted(t *testing.T) {
	l, m := NewLedgerAt(t, event.ClusterVersionNewest), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	deposit := func(stream string) uint64 {
		amount := fmt.Sprintf(`1,"text":"%0300d"`, 0) // padded, because a deleted payload is removed only if it exceeds the fields retained from it
		return Decided(t, m, l.Add(Appended(Amount(stream, "Deposited", amount)))).First
	}
	Define(t, l, m, "total", TotalDefinition)
	deleted, kept := deposit("a-1"), deposit("a-2")
	deposit("a-1")
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1", Before: 2})
	if Release(t, l, m, func() {}); !m.Deletions().Gone(deleted) {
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

// If a projection has secondary indexes, PurgeRows compacts all rows. Index entries for a row's earlier states may be in any
// sstable, and recomputing the row does not reveal their keys.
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
