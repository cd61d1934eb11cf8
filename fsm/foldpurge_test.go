package fsm_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
)

// purges reports whether the purge for the removals after a position includes a key range.
func purges(t *testing.T, m *Node, after uint64, want index.KeyRange) bool {
	t.Helper()
	ranges, err := m.RangesToPurge(t.Context(), after)
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(ranges, func(r index.KeyRange) bool { return reflect.DeepEqual(r, want) })
}

// After an erasure, PurgeRows normally compacts only the keys that changed when the affected rows were recomputed. That is not enough
// if the erased event had already been deleted:
//  1. A projection fails to apply the event, and stores a failure record, which may quote the event's data.
//  2. The stream is truncated, which deletes the event. The record is kept, so the purge of that deletion leaves it.
//  3. The whole stream is deleted. That deletes the record, but its bytes stay in an sstable until a compaction.
//  4. The event is erased. Recomputing the rows no longer finds the record, so its key is not among the changed keys.
//
// PurgeRows must therefore compact the projection's failure records. The test performs steps 2 to 4.
func TestPurgeRows_FailuresIfErasedEventWasDeleted(t *testing.T) {
	l, m := NewLedgerAt(t, event.ClusterVersionNewest), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	deposit := func(stream string) uint64 {
		return Decided(t, m, l.Add(Appended(Amount(stream, "Deposited", "1")))).First
	}
	Define(t, l, m, "account", AccountDefinition)
	failures := fold.KeysOf(m.Catalog().Newest("account")).FailureRange()
	deleted, kept := deposit("a-1"), deposit("a-2")
	deposit("a-1")
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1", BeforeVersion: 2})
	if PermitDeletionWipes(t, l, m, func() {}); !m.Deletions().IsWipeable(deleted) {
		t.Fatal("the truncation is not released")
	}
	purged := m.Position()
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	Decided(t, m, l.Add(Erasing(t, m, kept)))
	if purges(t, m, purged, failures) {
		t.Error("got all failures for an event that was not deleted, want only the changed records")
	}
	Decided(t, m, l.Add(Erasing(t, m, deleted)))
	if !purges(t, m, purged, failures) {
		t.Error("got no failures for a deleted event, want all of them")
	}
}

// The key of a secondary index entry contains values from its row. When the row changes, the old entry is deleted, but its bytes stay
// in some sstable. Recomputing the row after an erasure does not reveal these old keys. PurgeRows must therefore compact all index
// entries of the projection.
func TestPurgeRows_EntriesIfProjectionHasIndexes(t *testing.T) {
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
		if got := purges(t, m, 0, fold.KeysOf(m.Catalog().Newest("account")).EntryRange()); got != wantAll {
			t.Errorf("indexes %s: all entries are purged = %t, want %t", indexes, got, wantAll)
		}
	}
}

// A projection may be replaced just before a purge. Its records stay until a later savepoint, and so would their old versions.
func TestPurgeRows_ReplacedGeneration(t *testing.T) {
	l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "account", AccountDefinition)
	replaced := fold.KeysOf(m.Catalog().Newest("account"))
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1"))))
	Define(t, l, m, "account", TotalDefinition)
	if !purges(t, m, 0, index.KeysWithPrefix(replaced.All())) {
		t.Error("the purge omits the replaced generation, want all of its records")
	}
}

// In a large projection, each kind of record has its own tables, so a purge must name all that a deletion has removed.
func TestPurgeRows_RecordsOfDeletedStream(t *testing.T) {
	l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "account", `{"indexes":{"a":["balance"]},`+AccountDefinition[1:])
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1"))))
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	PermitDeletionWipes(t, l, m, func() {})
	keys := fold.KeysOf(m.Catalog().Newest("account"))
	for name, want := range map[string]index.KeyRange{
		"row":           index.SingleKey(keys.Row("a-1")),
		"snapshots":     index.KeysWithPrefix(keys.OfRow(fold.KeptPrefix, "a-1")),
		"failures":      keys.FailureRange(),
		"index entries": keys.EntryRange(),
	} {
		if !purges(t, m, 0, want) {
			t.Errorf("the purge omits the %s", name)
		}
	}
	if purges(t, m, 0, index.KeysWithPrefix(keys.All())) {
		t.Error("the purge includes the whole projection, want only the deleted records")
	}
}
