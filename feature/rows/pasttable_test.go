package rows_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
)

// A long past listing stops replaying single rows. It still returns what single reads do, also after later removals.
func TestRows_PastListingUsesOneScan(t *testing.T) {
	const streams, pageSize = 100, 50
	l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "account", AccountDefinition)
	name := func(i int) string { return fmt.Sprintf("a-%02d", i) }
	var at rows.Moment
	for round := range 30 {
		at.Position = m.Position()
		var a event.Append
		for i := range streams {
			a.Events = append(a.Events, Amount(name(i), "Deposited", fmt.Sprint(i+round)).Events...)
		}
		Decided(t, m, l.Add(Appended(a)))
	}

	replayedRows := func() (count int) {
		var got, want []string
		for _, after := range []string{"", name(pageSize - 1)} {
			page, err := m.Rows(t.Context(), "account", rows.Query{At: at, After: after, Limit: pageSize, Bytes: 1 << 20}, m.Position())
			if err != nil || after != "" && page.More {
				t.Fatalf("page after %q: more = %v, %v", after, page.More, err)
			}
			for _, row := range page.Rows {
				got = append(got, LineOf(row))
				count += int(min(row.Replayed, 1))
			}
		}
		for i := range streams {
			row, err := m.Row(t.Context(), "account", name(i), at, 0)
			if err == nil {
				want = append(want, LineOf(row))
			} else if !errors.Is(err, rows.ErrDeletedPast) {
				t.Fatal(err)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("listing = %q, want %q", got, want)
		}
		return count
	}
	eventually.True(t, "only the first page replays rows", func() bool { return replayedRows() == pageSize })

	Decided(t, m, l.Add(Erasing(t, m, at.Position)))
	Deleted(t, l, m, removal.DeleteTarget{Stream: name(70)})
	Deleted(t, l, m, removal.DeleteTarget{Stream: name(71), BeforeVersion: 5})
	PermitDeletionWipes(t, l, m, func() {})
	eventually.True(t, "the row of the erased event is replayed too", func() bool { return replayedRows() == pageSize+1 })
}
