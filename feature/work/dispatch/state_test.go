package dispatch_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
)

// GroupsWith lists the consumer groups that may still process an event, so that an erasure can report them.
func TestGroupsWith(t *testing.T) {
	w := newGroupModel(t)
	has := func(p uint64) bool {
		t.Helper()
		names, err := dispatch.GroupsWith(t.Context(), w.m, []uint64{p})
		if err != nil {
			t.Fatal(err)
		}
		return slices.Equal(names, []string{"mailer"})
	}
	first, other := w.apply(appended(one("k-1"))).First, w.apply(appended(one("other"))).First
	if !has(first) || has(other) {
		t.Error("before it is handed out")
	}
	job := w.hand()
	second := w.apply(appended(one("k-2"))).First
	if !has(first) || !has(second) {
		t.Error("while a worker has it")
	}
	w.settle(job, event.ResultPark)
	if !has(first) {
		t.Error("while it is parked")
	}
	w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{{Position: first, Result: event.ResultDrop}}}))
	if has(first) || !has(second) {
		t.Error("after a person gave it up")
	}
}

// hurried is a context whose deadline has passed but that is never cancelled.
type hurried struct{ context.Context }

func (hurried) Deadline() (time.Time, bool) { return time.Unix(0, 0), true }

// A listing that runs out of time returns a shorter page, so paging always makes progress.
func TestStates_ShortenedNearDeadline(t *testing.T) {
	w := newGroupModel(t)
	w.define("a", `{}`)
	w.define("b", `{}`)
	pages, after := 0, ""
	for more := true; more; pages++ {
		groups, rest, err := dispatch.States(hurried{t.Context()}, w.m, after, 100, 0, nil)
		if err != nil || len(groups) != 1 {
			t.Fatalf("%+v, %v", groups, err)
		}
		more, after = rest, groups[0].Name
	}
	if pages != 3 || after != "mailer" {
		t.Errorf("%d pages up to group %s", pages, after)
	}
}

func TestCollector(t *testing.T) {
	w := newGroupModel(t)
	w.apply(appended(one("k-1")))
	registry := prometheus.NewPedanticRegistry()
	if err := registry.Register(dispatch.Collector(w.m)); err != nil {
		t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, metric := range f.GetMetric() {
			got[f.GetName()] += metric.GetGauge().GetValue()
		}
	}
	if held, ok := got["cairn_work_held"]; got["cairn_group_events"] != 1 || got["cairn_group_oldest_event_seconds"] < 1 || !ok || held != 0 {
		t.Errorf("%v", got)
	}
}

// A consumer group's backlog, counted from the index, equals the number of events that its filter matches.
func TestStateOf_CountsMatchingEvents(t *testing.T) {
	w := newGroupModel(t)
	for i := range 1 << 6 {
		var parts []string
		for bit, part := range []string{
			`"category":"k"`, `"stream_prefix":"k-1"`, `"streams":["j-1","k-12","k-2"]`, `"types":["T","` + event.TypeGroupDefined + `"]`, `"tags":["x"]`, `"within":["j-*","k-12"]`,
		} {
			if i>>bit&1 == 1 {
				parts = append(parts, part)
			}
		}
		w.define(fmt.Sprint("g", i), `{"match":{`+strings.Join(parts, ",")+`}}`)
	}
	var all []event.Event
	for i := range 30 {
		a := one([]string{"k-1", "k-12", "k-2", "j-1", "k"}[i%5])
		a.Events[0].Type, a.Events[0].Tags = []string{"U", "T"}[i%2], []string{"y", "x"}[:i%3]
		e := a.Events[0]
		e.Position = w.apply(appended(a)).First
		all = append(all, e)
	}
	for _, g := range w.m.Groups().All() {
		want := slices.DeleteFunc(slices.Clone(all), func(e event.Event) bool { return !g.Match.Matches(&e) })
		if got, err := dispatch.StateOf(t.Context(), w.m, g, 0); err != nil || got.Waiting != len(want) || got.First != want[0].Position {
			t.Errorf("%s: %+v, %v; want %d events from position %d", g.Canonical(), got, err, len(want), want[0].Position)
		}
	}
}

// beforeIdle calls a function whenever the cached search results are about to be read.
type beforeIdle struct {
	fsm.Reader
	do func()
}

func (r beforeIdle) Idle(g *group.Group) fsm.Idle {
	r.do()
	return r.Reader.Idle(g)
}

// An event that is leased while the backlog is counted must still be included, or a busy group would look drained.
func TestStateOf_LeasedMeanwhile(t *testing.T) {
	w := newGroupModel(t)
	position := w.apply(appended(one("k-1"))).First
	m := beforeIdle{w.m, func() {
		w.hand()
		if _, err := dispatch.StateOf(t.Context(), w.m, w.group(), int64(w.now)); err != nil { // caches that nothing follows the new cursor
			t.Fatal(err)
		}
	}}
	if got, err := dispatch.StateOf(t.Context(), m, w.group(), int64(w.now)); err != nil || got.Waiting+got.UnderWay != 1 || got.First != position {
		t.Errorf("got %+v, %v; want one open event at position %d", got, err, position)
	}
}
