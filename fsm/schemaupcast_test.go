package fsm_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm/fsmtest"
)

// wholeCents also requires a field that the upcast takes from the stored event.
const wholeCents = `{"schema":{"properties":{"amount":{"type":"integer"},"at":{"minimum":1}}},"unnamed":1,
	"upcast":"{'amount': data.amount * 100, 'at': event.position}","examples":[{"old":{"amount":5},"new":{"amount":500,"at":1}}]}`

func TestCheck_ValidatesUpcast(t *testing.T) {
	paid := func(amount string, number uint32) *event.Append {
		a := fsmtest.Amount("b-1", "Paid", amount)
		a.Events[0].Schema = number
		return &a
	}
	for _, version := range []uint32{event.ClusterVersionValidUpcasts - 1, event.ClusterVersionValidUpcasts} {
		inForce := version >= event.ClusterVersionValidUpcasts
		m := fsmtest.OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		l := fsmtest.NewLedgerAt(t, version)
		fsmtest.Outcomes(t, m, l.Logs)
		expect := func(name string, check func(*event.Append) (*event.Outcome, error), a *event.Append, rejected bool) {
			t.Helper()
			got, err := check(a)
			if err != nil || (got != nil) != rejected {
				t.Errorf("version %d, %s: got %+v, %v; want rejected = %t", version, name, got, err, rejected)
			}
		}

		fsmtest.PutSchema(t, l, m, "Paid", 1, fsmtest.FirstSchema)
		stored := paid("1.005", 1)
		fsmtest.WithID("p1")(&stored.Events[0])
		fsmtest.Decided(t, m, l.Add(fsmtest.Appended(*stored)))
		inFlight := paid("1.005", 1)
		expect("before the upcast exists", m.Check, inFlight, false)
		fsmtest.PutSchema(t, l, m, "Paid", 2, wholeCents)
		o := fsmtest.Decided(t, m, l.Add(fsmtest.Appended(*inFlight)))
		if (o.Code == event.SchemaChanged) != inForce {
			t.Errorf("version %d, append in flight: got %+v, want a new validation = %t", version, o, inForce)
		}

		fired := paid("1.005", 1)
		fired.Settles = []event.Settlement{{Group: event.StreamTimers, Position: 1}}
		expect("whole cents", m.Check, paid("1.01", 1), false)
		expect("pinned", m.Check, paid("1.005", 1), inForce)
		expect("not pinned", m.Check, paid("1.005", 0), inForce)
		expect("before schemas", m.Check, paid("1.005", event.BeforeSchemas), inForce)
		expect("retry", m.Check, stored, false)
		expect("firing timer", m.Check, fired, false)
		expect("history", m.CheckHistory, paid("1.005", 1), false)
	}
}
