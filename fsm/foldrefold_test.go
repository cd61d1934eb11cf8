package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
)

// Events of a stopped row change no records, so the stored cursor stays behind them while a refold already folds them into the new row.
// If a batch is interrupted at that point, the refold must not continue from the stored cursor.
func TestRefold_InterruptedBatchFoldsEachEventOnce(t *testing.T) {
	const (
		perAppend = 100
		deposits  = (fold.CursorEvery/perAppend - 1) * perAppend // too few to make a batch store only its cursor
		allSteps  = 3 * fold.CursorEvery / fold.BatchEvents
	)
	for interrupted := range allSteps {
		t.Run(fmt.Sprint("step ", interrupted), func(t *testing.T) {
			m := OpenMachine(t, vfs.NewMem(), nil)
			defer m.Close()
			m.Folds().Stop()
			r := &retaining{T: t, l: NewLedger(t), m: m}
			Outcomes(t, m, r.l.Logs)
			advance := func(steps int, afterView func()) {
				held := m.HoldFolds()
				defer held.Close()
				afterView()
				for range steps {
					if err := held.Batch(r.total()); err != nil {
						t.Fatalf("fold: %v", err)
					}
				}
			}
			addExtract := func(stream string) {
				r.apply(Appended(Amount(stream, "Withdrawn", "1")))
				Deleted(t, r.l, m, removal.DeleteTarget{Stream: stream})
				if !PermitDeletionWipes(t, r.l, m, func() {}) {
					t.Fatal("the deletion has no wipe permit, want one")
				}
			}

			Define(t, r.l, m, "total", TotalDefinition)
			notNumeric := r.apply(Appended(Amount("a-1", "Deposited", `"one"`)))
			advance(1, func() {})
			if got := r.storedTotal(r.total()); got != "stopped" {
				t.Fatalf("the stored row is %q, want it to be stopped", got)
			}
			r.apply(Erasing(t, m, notNumeric))
			r.apply(r.must(rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), r.total())))
			r.activate()
			for range deposits / perAppend {
				r.apply(Appended(event.Append{Events: slices.Repeat(Amount("a-1", "Deposited", "1").Events, perAppend)}))
			}
			m.BeginSavepoint()
			m.AwaitSavepoint()

			advance(interrupted, func() {})
			addExtract("a-2")
			advance(1, func() { addExtract("a-3") }) // the batch needs the first extract, and the second overtakes it
			advance(allSteps, func() {})

			want := fmt.Sprintf(`{"last":1,"n":%d,"sum":%[1]d}`, deposits)
			if got := r.storedTotal(r.total()); got != want {
				t.Errorf("the stored row is %q, want %q", got, want)
			}
		})
	}
}
