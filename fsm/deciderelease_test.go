package fsm_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

// stagedRelease is a machine with a staged release that converts the type Paid.
type stagedRelease struct {
	*Node
	t      *testing.T
	ledger *Ledger
}

func stageRelease(t *testing.T) stagedRelease {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.OnFatal = func(error) {} })
	t.Cleanup(func() { m.Close() })
	r := stagedRelease{m, t, NewLedger(t)}
	Outcomes(t, m, r.ledger.Logs)
	registered := Register(t, r.ledger, m, "Paid", 1, FirstSchema)
	r.expect(event.Accepted, SystemCommand(t, event.StreamTypes, event.TypeReleaseStaged, event.ReleaseStaged{
		Checked: registered.First,
		Schemas: []event.SchemaRegistered{{Type: "Paid", Number: 2, Engine: projection.Engine, Body: []byte(SecondSchema)}},
	}))
	return r
}

func (r stagedRelease) expect(want event.OutcomeCode, c event.Command) {
	r.t.Helper()
	if got := Decided(r.t, r.Node, r.ledger.Add(c)); got.Code != want {
		r.t.Fatalf("outcome = %+v, want %v", got, want)
	}
}

func (r stagedRelease) activation(built uint64) event.Command {
	return SystemCommand(r.t, event.StreamTypes, event.TypeReleaseLive, event.ReleaseLive{Release: r.Catalog().Staged().ID, Built: built})
}

func paidWithNote(size int) event.Command {
	return Appended(One("a-1", "Paid", func(e *event.Event) {
		e.Data = []byte(`{"amount":1,"note":"` + strings.Repeat("x", size) + `"}`)
		e.Schema = 1
	}))
}

// The segments of a snapshot may have been wiped for an erasure that comes after its state.
func TestRelease_WipedPayload(t *testing.T) {
	scheduled := paidWithNote(1)
	timer := SystemCommand(t, event.StreamTimers, event.TypeTimerSet, event.TimerSet{Due: 1 << 61})
	timer.Append.Events = append(timer.Append.Events, event.Event{
		Stream: event.StreamTimers, Type: event.TypeTimerAppend, ContentType: event.AppendContent, Data: event.EncodeCommand(nil, &scheduled),
	})
	for name, c := range map[string]struct {
		command event.Command
		erased  bool
		want    error
	}{
		"converted type": {paidWithNote(1), false, fsm.ErrTooFarBehind},
		"pending timer":  {timer, false, fsm.ErrTooFarBehind},
		"other type":     {Appended(One("a-1", "Opened")), false, nil},
		"known erasure":  {paidWithNote(1), true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := stageRelease(t)
			built := r.Position()
			r.expect(event.Accepted, c.command)
			wiped := []uint64{built + uint64(len(c.command.Append.Events))}
			if c.erased {
				erasure := event.PayloadsErased{Erasure: "00000000-0000-4000-8000-000000000001", Reason: "test", Positions: wiped, Through: r.Position()}
				r.expect(event.Accepted, SystemCommand(t, event.StreamErasures, event.TypePayloadsErased, erasure))
			}
			r.RawLog().Hide(func(position uint64) bool { return position == wiped[0] })
			r.Apply(r.ledger.Add(r.activation(built)))
			live := r.Catalog().Staged() == nil
			if err := r.Err(); !errors.Is(err, c.want) || live != (c.want == nil) {
				t.Errorf("got error %v and live = %t, want %v and %t", err, live, c.want, c.want == nil)
			}
		})
	}
}

func TestRelease_LimitsConvertedBytes(t *testing.T) {
	r := stageRelease(t)
	built := r.Position()
	for range 9 {
		r.expect(event.Accepted, paidWithNote(1_000_000))
	}
	r.expect(event.Refused, r.activation(built))
	r.expect(event.Accepted, r.activation(built+1))
}
