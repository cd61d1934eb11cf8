package rows_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm/fsmtest"
)

// A preview that needs several replays counts each row once, and concurrent changes of other rows cause no difference.
func TestCompare_InRangesDuringChanges(t *testing.T) {
	for _, key := range []string{"event.stream", "event.stream + ''"} { // only the first ties a row to its stream
		t.Run(key, func(t *testing.T) { compareDuringChanges(t, key) })
	}
}

func compareDuringChanges(t *testing.T, key string) {
	definition := `{"key":"` + key + `","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + %s}"}}`
	const streams = 600
	l := fsmtest.NewLedger(t)
	m := fsmtest.OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	fsmtest.Outcomes(t, m, l.Logs)
	fsmtest.Define(t, l, m, "sums", fmt.Sprintf(definition, "event.data.amount"))
	fsmtest.Define(t, l, m, "totals", fmt.Sprintf(definition, "event.data.amount"))
	pay := func(n, amount int) {
		fsmtest.Decided(t, m, l.Add(fsmtest.Appended(fsmtest.Amount(fmt.Sprint("a-", n), "Paid", fmt.Sprint(amount)))))
	}
	for n := range streams {
		pay(n, 1+n%2)
	}
	sandbox, err := trial.NewSandbox(m.Machine)
	if err != nil {
		t.Fatal(err)
	}
	draft, err := trial.NewDraft(sandbox, &api.Release{})
	if err == nil {
		err = draft.AddProjection(t.Context(), "sums", fmt.Appendf(nil, definition, "math.least(event.data.amount, 1)"))
	}
	if err == nil {
		err = draft.AddProjection(t.Context(), "totals", fmt.Appendf(nil, definition, "math.least(event.data.amount, 2)"))
	}
	if err != nil {
		t.Fatal(err)
	}

	done := make(chan struct{})
	defer func() { <-done }()
	go func() {
		defer close(done)
		for _, maxBytes := range []int{2 << 10, 30 << 10, rows.PreviewBytes} {
			got, err := rows.NewReader(m.Machine).Compare(t.Context(), draft.Catalog(), draft.Builds(), maxBytes)
			if err != nil || len(got) != 2 || got[0].Changed != streams/2 || got[0].Differences() != streams/2 || got[1].Differences() != 0 {
				t.Errorf("comparisons within %d bytes = %+v, %v, want only %d changed rows in the first", maxBytes, got, err, streams/2)
			}
		}
	}()
	for n := 0; n < streams; n += 2 {
		pay(n, 1)
		switch n % 10 {
		case 0:
			fsmtest.Decided(t, m, l.Add(fsmtest.Erasing(t, m, m.Position())))
		case 2, 4:
			fsmtest.Deleted(t, l, m, removal.DeleteTarget{Stream: fmt.Sprint("a-", n)})
		}
	}
}
