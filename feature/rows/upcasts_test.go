package rows_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// Shutdown does not wait for a scan of the whole log.
func TestUpcastAffects_StopsOnShutdown(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Paid", 1, FirstSchema)
	Define(t, l, m, "sums", `{"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.cents}"}}`)
	if o := Decided(t, m, l.Add(Appended(One("a-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":1}`), 1 })))); !o.OK() {
		t.Fatalf("%+v", o)
	}
	Register(t, l, m, "Paid", 2, SecondSchema)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if _, _, err := rows.UpcastAffects(ctx, m.Machine, "sums", 0); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
