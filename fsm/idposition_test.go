package fsm_test

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	eventlog "cairn/log"
)

func withoutID(e *event.Event) { e.ID = "" }

// asRead returns an append of stored events, including their assigned IDs.
func asRead(t Failer, m *Node, first, last uint64) event.Append {
	t.Helper()
	v := m.View(0)
	defer v.Close()
	var a event.Append
	for p := first; p <= last; p++ {
		e, err := v.Event(p)
		if err != nil {
			t.Fatalf("position %d: %v", p, err)
		}
		a.Events = append(a.Events, event.Event{
			Stream: e.Stream, Type: e.Type, ID: e.ID, IDChosen: true, Tags: e.Tags, Data: e.Data, Meta: e.Meta,
		})
	}
	return a
}

// A server-generated event ID encodes the event's position, so it is deduplicated without being indexed: resending the event is a
// duplicate, and no other event in its stream can use the ID.
func TestMachine_PositionIDs(t *testing.T) {
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	l := NewLedger(t)
	pair := event.Append{Events: slices.Concat(One("a", "T", withoutID).Events, One("b", "T", withoutID).Events)}
	mixed := event.Append{Events: slices.Concat(One("a", "T", WithID("k")).Events, One("a", "U", withoutID).Events)}
	l.Add(Appended(One("a", "T", withoutID)), Appended(One("a", "T", withoutID)))
	l.Add(Appended(pair), Appended(mixed), Appended(mixed)) // the last one is a retry
	got := Outcomes(t, m, l.Logs)
	if last := got[len(got)-1]; last.Code != event.Duplicate {
		t.Errorf("the rest has no ids: %+v", last)
	}
	single, both, some := asRead(t, m, 3, 3), asRead(t, m, 4, 5), asRead(t, m, 6, 7)
	var seen []string
	for _, e := range slices.Concat(asRead(t, m, 2, 2).Events, single.Events, both.Events, some.Events[1:]) {
		if u, err := uuid.Parse(e.ID); err != nil || u.Version() != 7 || u.Variant() != uuid.RFC4122 {
			t.Errorf("%q is no UUIDv7: %v", e.ID, err)
		}
		seen = append(seen, e.ID)
	}
	if !slices.IsSorted(seen) || len(slices.Compact(seen)) != 5 {
		t.Errorf("ids are not in the order of the log: %q", seen)
	}

	changed, moved, part := asRead(t, m, 3, 3), asRead(t, m, 3, 3), asRead(t, m, 5, 5)
	changed.Events[0].Data = []byte(`{"n":2}`)
	moved.Events[0].Stream = "c"
	conditional := asRead(t, m, 3, 3)
	conditional.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: "a"}}
	for round := range 2 { // the second round reads the state from disk
		for name, test := range map[string]struct {
			a     event.Append
			code  event.OutcomeCode
			first uint64
		}{
			"one event": {single, event.Duplicate, 3}, "two": {both, event.Duplicate, 4}, "one of them with its client's id": {some, event.Duplicate, 6},
			"whatever the conditions": {conditional, event.Duplicate, 3},
			"changed":                 {changed, event.IDReused, 3}, "a part of an append": {part, event.IDReused, 5},
		} {
			o := Decided(t, m, l.Add(Appended(test.a)))
			at := o.First
			if len(o.Reused) > 0 {
				at = o.Reused[0].Position
			}
			if o.Code != test.code || at != test.first {
				t.Errorf("round %d, %s: %+v, want code %v and position %d", round, name, o, test.code, test.first)
			}
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		m = OpenMachine(t, fs, nil)
	}
	defer m.Close()
	// Another stream may use the same ID, where it counts as client-supplied.
	for _, want := range []event.OutcomeCode{event.Accepted, event.Duplicate} {
		if o := Decided(t, m, l.Add(Appended(moved))); o.Code != want {
			t.Errorf("in another stream: %+v, want code %v", o, want)
		}
	}
}

// Lookups of position-derived IDs are exact, regardless of stream length and clock errors.
func TestMachine_PositionIDsInLongStream(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	long := event.Append{Events: slices.Repeat(One("b-1", "Paid", withoutID).Events, fsm.MaxSearched+1)}
	l.Add(Appended(long), Appended(One("b-2", "Paid", withoutID)))
	Outcomes(t, m, l.Logs)
	v := m.View(0)
	defer v.Close()
	other := asRead(t, m, fsm.MaxSearched+3, fsm.MaxSearched+3).Events[0].ID
	for position, ok := range map[uint64]bool{2: true, fsm.MaxSearched / 2: true, fsm.MaxSearched + 2: true, fsm.MaxSearched + 3: false} {
		id := asRead(t, m, position, position).Events[0].ID
		if e, err := v.EventByID("b-1", id); ok && (err != nil || e.Position != position) || !ok && !errors.Is(err, eventlog.ErrNotFound) {
			t.Errorf("event %d: %+v, %v", position, e, err)
		}
		a := One("b-1", "Refunded", func(e *event.Event) { e.Compensates = id })
		if _, refusal, err := m.Precheck(t.Context(), &a); err != nil || (refusal == nil) != ok {
			t.Errorf("compensating event %d: %+v, %v", position, refusal, err)
		}
	}
	for _, id := range []string{event.NewID(), other} {
		a := One("b-1", "Refunded", func(e *event.Event) { e.Compensates = id })
		if _, refusal, err := m.Precheck(t.Context(), &a); err != nil || refusal == nil {
			t.Errorf("%s is taken as given, %v", id, err)
		}
	}
}

// Before ClusterVersionPlaceIDs, the receiving node generates IDs instead of Apply. Until the log is created, the version is
// unknown, so the append is rejected.
func TestCheck_CompletesIDs(t *testing.T) {
	for version, made := range map[uint32]bool{event.ClusterVersionPlaceIDs - 1: true, event.ClusterVersionPlaceIDs: false} {
		m := OpenMachine(t, vfs.NewMem(), nil)
		a := One("a", "T", withoutID)
		if refusal, err := m.Check(&a); err != nil || refusal == nil || refusal.Code != event.NotNow {
			t.Errorf("before the birth: %+v, %v", refusal, err)
		}
		Outcomes(t, m, NewLedgerAt(t, version).Logs)
		if refusal, err := m.Check(&a); err != nil || refusal != nil || (a.Events[0].ID != "") != made {
			t.Errorf("version %d: id %q, %+v, %v", version, a.Events[0].ID, refusal, err)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestMachine_PositionIDsAreDeterministic(t *testing.T) {
	l := NewLedger(t)
	l.Add(Appended(One("a", "T", withoutID)), Appended(One("a", "T", withoutID)))
	var all [2]event.Append
	for i := range all {
		m := OpenMachine(t, vfs.NewMem(), nil)
		Outcomes(t, m, l.Logs)
		all[i] = asRead(t, m, 2, 3)
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
	if !reflect.DeepEqual(all[0], all[1]) {
		t.Errorf("%+v and %+v", all[0], all[1])
	}
}
