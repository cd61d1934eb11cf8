package fsm_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

const guardedCount = `{"match":{"category":"a"},"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + 1}"},"guards":{"*":[{"rule":"state.n >= 0"}]}}`

// afterChangedRow changes the stored row of a guarded total after a wipe permit, and appends enough events for a snapshot of the
// row. It returns the node's checksum, and what a check of its files finds.
func afterChangedRow(t *testing.T, version uint32, change func(*projection.Row)) (fsm.RowChecksum, []string) {
	t.Helper()
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, nil), NewLedgerAt(t, version)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", guardedCount)
	Decided(t, m, l.Add(Appended(One("a-1", "Visited"))))
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	PermitDeletionWipes(t, l, m, func() {})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	m = OpenMachine(t, fs, nil)
	key := fold.KeysOf(m.Catalog().Newest("total")).Row("all")
	value, _, _ := m.RawIndex().Row(key)
	row, err := projection.DecodeRow(value)
	if err != nil {
		t.Fatal(err)
	}
	change(&row)
	if err := m.RawIndex().WriteRows([]index.Pair{{Key: key, Value: row.Encode(nil)}}); err != nil {
		t.Fatal(err)
	}
	for range fold.KeepEvents + 5 {
		Decided(t, m, l.Add(Appended(One("a-2", "Visited"))))
	}
	sum, known := m.RowSum(m.Position())
	if !known || !sum.OmitsCadence {
		t.Fatalf("checksum after a wipe permit and a restart = %+v (known: %v), want one without the cadence", sum, known)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return sum, CompareStateWith(t, fs, m.Images.StateDir(), m.Images.LogDir())
}

// Release 0.10 may have left a row with another cadence. That must fail neither the comparison of nodes nor a check, but any other
// difference must.
func TestCadence_OfEarlierRelease(t *testing.T) {
	const earlier = event.ClusterVersionExtractSizes - 1
	otherCadence := func(row *projection.Row) {
		row.Since += 10
		row.Kept = 1 // delays the next snapshot
	}
	want, _ := afterChangedRow(t, earlier, func(*projection.Row) {})
	if got, found := afterChangedRow(t, earlier, otherCadence); got != want || len(found) > 0 {
		t.Errorf("with another cadence, the checksum is %+v and the check finds %q; want %+v and nothing", got, found, want)
	}
	got, found := afterChangedRow(t, earlier, func(row *projection.Row) { row.State = []byte(`{"n":7}`) })
	if got == want || !strings.Contains(strings.Join(found, "\n"), "but folding the log gives") {
		t.Errorf("with another state, the checksum is %+v and the check finds %q; want both to show it", got, found)
	}
	if _, found := afterChangedRow(t, event.ClusterVersionExtractSizes, otherCadence); len(found) == 0 {
		t.Error("the check accepts another cadence in a generation that release 0.10 cannot have folded")
	}
}
