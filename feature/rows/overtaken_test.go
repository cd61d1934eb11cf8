package rows_test

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// A past row is computed from the retained fields of deleted events. If its projection and then those fields are removed during the
// read, the read must start again instead of returning a row that never existed.
func TestRead_OvertakenByReducedExtracts(t *testing.T) {
	l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	first := Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1")))).First
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2"))))
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(t, l, m, func() {}) {
		t.Fatal("the deletion has no wipe permit, want one")
	}
	past := rows.Moment{Position: first}
	ExpectState(t, m, "total", "Deposited", past, `{"last":1,"n":1,"sum":1}`)

	_, applied := m.Applied()
	got, err := rows.ReadRows(t.Context(), m.Reader, "total", "Deposited", past, applied, func(r *rows.RowReader) (rows.State, error) {
		Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "total"})))
		var reducer removal.ExtractReducer
		err := errors.Join(reducer.Observe(m.Machine, m.Time(), 0), reducer.Step(t.Context(), m.Machine, time.Hour, func(commands []event.Command) error {
			for _, c := range commands {
				Decided(t, m, l.Add(c))
			}
			return nil
		}))
		if err != nil {
			t.Fatalf("reduce the extracts: %v", err)
		}
		return r.Row(t.Context(), "Deposited")
	})
	if !errors.Is(err, rows.ErrNoProjection) {
		t.Errorf("the read returns the row %+v and the error %v, want %v", got.Row, err, rows.ErrNoProjection)
	}
}
