package dispatch_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
)

// interrupted is a context that calls a function the second time it is checked for cancellation.
type interrupted struct {
	context.Context
	looks int
	call  func()
}

func (i *interrupted) Err() error {
	if i.looks++; i.looks == 2 {
		i.call()
	}
	return nil
}

// Events with the same key are delivered in order. While the leader searches for deliverable events, a worker acknowledges the
// one that blocked a key. The search has already skipped that key's next event, so it must not deliver a later one.
func TestFind_SettledMeanwhile(t *testing.T) {
	w := newGroupModel(t)
	add := func(stream string) { w.apply(appended(one(stream))) }
	lease := func(ctx context.Context, most int) (keys []event.KeyLeased) {
		d, err := dispatch.Find(ctx, w.m, w.group(), []dispatch.Request{{Max: most, Run: 1}}, int64(w.now), math.MaxInt64)
		if err != nil || d.Command == nil {
			t.Fatalf("got %+v, %v", d, err)
		}
		if o := w.apply(*d.Command); o.Code != event.Accepted {
			t.Fatalf("got %+v", o)
		}
		return d.Leases[0].Keys
	}
	add("k-a")
	first := lease(t.Context(), 1)[0].Positions[0]
	_, fence := w.m.Applied()
	add("k-a")
	_, second := w.m.Applied()
	for range 256 {
		add("k-b")
	}
	add("k-a")
	during := lease(&interrupted{Context: t.Context(), call: func() {
		w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin,
			Results: []event.Result{{Key: "k-a", Position: first, Fence: fence, Result: event.ResultDone}}}))
	}}, 10)
	if len(during) != 1 || during[0].Key != "k-b" {
		t.Errorf("the search handed out %+v", during)
	}
	if next := lease(t.Context(), 1)[0]; next.Key != "k-a" || next.Positions[0] != second {
		t.Errorf("then came %+v, want the event at %d", next, second)
	}
}

// A group whose filter has no index finds its events behind any number of unrelated ones. A new leader does not rescan them all.
func TestFind_BeyondSearchWindow(t *testing.T) {
	w := newGroupModel(t)
	w.define("two", `{"match":{"streams":["a","b"]}}`)
	g := w.m.Groups().Find("two")
	others := event.Append{}
	for range 5_000 {
		others.Events = append(others.Events, one("other").Events...)
	}
	for range dispatch.SearchWindow/len(others.Events) + 2 {
		w.apply(appended(others))
	}
	w.apply(appended(one("b")))
	_, want := w.m.Applied()
	if l := w.dispatch(g, dispatch.Request{ID: "1", Max: 5, Run: 1}); len(l.Keys) != 1 || l.Keys[0].Positions[0] != want {
		t.Errorf("got %+v, want %d", l, want)
	}
	if state, err := dispatch.StateOf(t.Context(), w.m, g, int64(w.now)); err != nil || state.UnderWay != 1 {
		t.Errorf("state %+v, %v", state, err)
	}
}

// However many ordering keys are blocked by leased events, an event with another key is delivered without delay.
func TestFind_ManyBusyKeys(t *testing.T) {
	w := newGroupModel(t)
	busy := event.Append{}
	for i := range dispatch.MaxBusy + 100 {
		busy.Events = append(busy.Events, one(fmt.Sprint("k-", i)).Events...)
	}
	lease := func(id string, want int) {
		t.Helper()
		if l := w.dispatch(w.group(), dispatch.Request{ID: id, Max: 1000, Run: 1}); len(l.Keys) != want {
			t.Fatalf("got %+v, want %d", l, want)
		}
	}
	w.apply(appended(busy))
	lease("1", len(busy.Events))
	w.apply(appended(busy))
	w.apply(appended(one("k-free")))
	lease("2", 1)
}

// Acknowledged events do not slow down the search for deliverable ones, even before their records are flushed to disk.
func TestFind_SettledEventsAddNoCost(t *testing.T) {
	w := newGroupModel(t)
	search := func() {
		if d, err := dispatch.Find(t.Context(), w.m, w.group(), []dispatch.Request{{Max: 1, Run: 1}}, int64(w.now), int64(w.now)+1); err != nil || d.Command != nil {
			t.Fatalf("%+v, %v", d, err)
		}
	}
	before := testing.AllocsPerRun(10, search)
	for round := range 20 {
		many := event.Append{}
		for i := range 100 {
			many.Events = append(many.Events, one(fmt.Sprint("k-", round, "-", i)).Events...)
		}
		w.apply(appended(many))
		w.now += time.Second
		l := w.dispatch(w.group(), dispatch.Request{ID: fmt.Sprint(round), Max: 100, Run: 1})
		if len(l.Keys) != 100 {
			t.Fatalf("%+v", l)
		}
		done := event.Settled{Begin: w.group().Begin}
		for _, k := range l.Keys {
			done.Results = append(done.Results, event.Result{Key: k.Key, Position: k.Positions[0], Fence: l.Fence, Result: event.ResultDone})
		}
		w.apply(systemCommand(t, workStream, event.TypeSettled, done))
	}
	w.now += 30*time.Second + time.Millisecond // half of the leases would have expired by now
	w.apply(appended(one("other")))
	search()
	if after := testing.AllocsPerRun(10, search); after > before+20 {
		t.Errorf("a search allocates %v times, and %v before there was work", after, before)
	}
}

// The group's filter changes after the leader has searched for events, but before it proposes the lease, which would skip events
// that now match. The outdated search must not mark the group as idle either.
func TestFind_ConcurrentFilterChange(t *testing.T) {
	w := newGroupModel(t)
	w.apply(appended(one("other-1")))
	_, want := w.m.Applied()
	w.apply(appended(one("k-1")))
	before := w.group()
	found, err := dispatch.Find(t.Context(), w.m, before, []dispatch.Request{{Max: 1, Run: 1}}, int64(w.now), math.MaxInt64)
	if err != nil || found.Command == nil {
		t.Fatalf("%+v, %v", found, err)
	}
	w.apply(systemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name: "mailer", Definition: []byte(`{"match":{},"lease":"40s","attempts":4}`), NewMatch: true,
	}))
	if o, err := w.ProposeSystem(t.Context(), *found.Command); err != nil || o.Code != event.NotNow {
		t.Errorf("an older proposal: %+v, %v", o, err)
	}
	if _, err := dispatch.StateOf(t.Context(), w.m, before, int64(w.now)); err != nil {
		t.Fatal(err)
	}
	if got := w.hand(); got.Position != want {
		t.Errorf("got %+v, want %d", got, want)
	}
}
