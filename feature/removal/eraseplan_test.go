package removal_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// A plan includes each event selected by tag, stream or position once, and lists the streams that also contain other events.
func TestPlanErasure(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	first := m.Position() + 1
	add := func(stream, id string, tags ...string) {
		a := Paid(stream, id)
		a.Events[0].Tags = tags
		Decided(t, m, l.Add(Appended(a)))
	}
	add("account-1", "a", "who:9") // first
	add("account-1", "b")
	add("account-2", "c", "who:9")
	add("account-3", "d", "who:8")
	add("account-4", "e")
	reaction := Paid("agent-1", "f")
	reaction.Events[0].CorrelationID = "c"
	Decided(t, m, l.Add(Appended(reaction)))
	for _, c := range []struct {
		target  removal.EraseTarget
		want    []uint64
		mixed   []string
		related []string
	}{
		{removal.EraseTarget{Tags: []string{"who:9"}}, []uint64{0, 2}, []string{"account-1"}, []string{"agent-1"}},
		{removal.EraseTarget{Tags: []string{"who:9"}, Streams: []string{"account-1"}}, []uint64{0, 1, 2}, nil, []string{"agent-1"}},
		{removal.EraseTarget{Tags: []string{"who:9", "who:8"}, Streams: []string{"account-4", "agent-1"}}, []uint64{0, 2, 3, 4, 5}, []string{"account-1"}, nil},
		{removal.EraseTarget{Tags: []string{"who:9"}, Streams: []string{"account-3"}, Positions: []uint64{first + 4, first, first + 3, first + 4}}, []uint64{0, 2, 3, 4}, []string{"account-1"}, []string{"agent-1"}},
		{removal.EraseTarget{Positions: []uint64{first + 1}}, []uint64{1}, []string{"account-1"}, nil},
		{removal.EraseTarget{Tags: []string{"who:7"}}, nil, nil, nil},
	} {
		p, err := m.PlanErasure(t.Context(), c.target)
		var got []uint64
		for _, position := range p.Positions {
			got = append(got, position-first)
		}
		tried, tryErr := m.FindSideEffects(t.Context(), &p)
		if err := errors.Join(err, tryErr); err != nil || !slices.Equal(got, c.want) || !slices.Equal(tried.MixedStreams, c.mixed) || !slices.Equal(tried.RelatedStreams, c.related) {
			t.Errorf("%+v: events %v, mixed %v, related %v, %v; want %v, %v, %v", c.target, got, tried.MixedStreams, tried.RelatedStreams, err, c.want, c.mixed, c.related)
		}
	}
	Decided(t, m, l.Add(Erasing(t, m, first, first+1)))
	p, err := m.PlanErasure(t.Context(), removal.EraseTarget{Tags: []string{"who:9"}})
	if !slices.Equal(p.IDs, []string{"c"}) || !slices.Equal(p.Streams, []string{"account-2"}) || !slices.Equal(p.Tags, []string{"who:9"}) {
		t.Errorf("what stays: %v, %v, %v", p.IDs, p.Streams, p.Tags)
	}
	if err != nil || len(p.Positions) != 1 || p.AlreadyErasedCount != 1 {
		t.Errorf("with some erased before: %+v, %v", p, err)
	}
	if tried, err := m.FindSideEffects(t.Context(), &p); err != nil || len(tried.MixedStreams) > 0 {
		t.Errorf("what is erased does not stay: %v, %v", tried.MixedStreams, err)
	}
}

// A dry run predicts the rows that the erasure would stop, and the erasure does stop them.
func TestTryErasure(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "owed", `{"match":{"category":"account"},"key":"event.stream",
 "when":{"Opened":"{'owed': event.data.amount}","Paid":"{'owed': state.owed - event.data.amount}"},
 "guards":{"Paid":[{"rule":"state.owed >= event.data.amount","message":"too much"}]}}`)
	opened := func(stream string) uint64 {
		a := Paid(stream, stream)
		a.Events[0].Type = "Opened"
		return Decided(t, m, l.Add(Appended(a))).First
	}
	both, alone := opened("account-1"), opened("account-2")
	payment := Decided(t, m, l.Add(Appended(Paid("account-1", "p")))).First
	try := func(positions ...uint64) []api.StoppedRow {
		t.Helper()
		p, err := m.PlanErasure(t.Context(), removal.EraseTarget{Positions: positions})
		if err != nil {
			t.Fatal(err)
		}
		tried, err := m.FindSideEffects(t.Context(), &p)
		if err != nil {
			t.Fatal(err)
		}
		return tried.Stops
	}
	if stops := try(alone, both, payment); len(stops) != 0 {
		t.Errorf("nothing stays, and yet %+v", stops)
	}
	stops := try(alone, both)
	if len(stops) != 1 || !stops[0].Guarding || stops[0].Key != "account-1" || stops[0].Position != payment {
		t.Fatalf("stops %+v", stops)
	}
	Decided(t, m, l.Add(Erasing(t, m, both)))
	again, err := rows.RedefineCommand(m.Machine, m.Catalog().Erasing()[0])
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(again))
	Decided(t, m, l.Add(Enforced(t, m, "owed")))
	s, err := m.Row(t.Context(), "owed", "account-1", rows.Moment{}, m.Position())
	if err != nil || s.Row.Failed == nil || s.Row.Failed.Position != payment || s.Row.Failed.Reason != stops[0].Reason {
		t.Errorf("after the erasure: %+v, %v", s.Row, err)
	}
	if stops := try(payment); len(stops) != 0 {
		t.Errorf("a row that has stopped already: %+v", stops)
	}
}

// A dry run shows one changed row before and after the erasure. The example never reveals previously erased data.
func TestTryErasure_Changed(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "totals", `{"match":{"category":"account"},"key":"'all'","init":{"n":0,"names":""},
 "when":{"Paid":"{'n': state.n + 1, 'names': state.names + event.data.name}"}}`)
	var at []uint64
	for _, name := range []string{"a", "b", "c"} {
		at = append(at, Decided(t, m, l.Add(Appended(Paid("account-"+name, name)))).First)
	}
	row := func() string {
		t.Helper()
		s, err := m.Row(t.Context(), "totals", "all", rows.Moment{}, m.Position())
		if err != nil {
			t.Fatal(err)
		}
		return string(s.Row.State)
	}
	try := func(positions ...uint64) *api.ChangedRow {
		t.Helper()
		p, err := m.PlanErasure(t.Context(), removal.EraseTarget{Positions: positions})
		if err != nil {
			t.Fatal(err)
		}
		tried, err := m.FindSideEffects(t.Context(), &p)
		if err != nil {
			t.Fatal(err)
		}
		return tried.Changed
	}
	before := row()
	if got := try(at...); got != nil {
		t.Errorf("nothing stays, and yet %+v", got)
	}
	got := try(at[1])
	if got == nil || got.Projection != "totals" || got.Key != "all" || string(got.Before) != before {
		t.Fatalf("got %+v, the row is %s", got, before)
	}
	Decided(t, m, l.Add(Erasing(t, m, at[1])))
	if after := row(); after == before || after != string(got.After) {
		t.Errorf("the row is %s, the plan said %s", after, got.After)
	}
	if got := try(at[0]); got != nil {
		t.Errorf("before the projection is built again: %s", got.Before)
	}
}
