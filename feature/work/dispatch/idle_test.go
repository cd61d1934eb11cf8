package dispatch_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// A group stops being idle when a matching event arrives or the state of one of its events changes.
func TestSkipIdle(t *testing.T) {
	w := newGroupModel(t)
	w.define("other", `{"match":{"category":"o"}}`)
	groups := w.m.Groups().All() // the groups "mailer" and "other"
	answer := one("answers")
	for _, test := range []struct {
		name          string
		c             func() event.Command
		mailer, other bool
	}{
		{"an event of one", func() event.Command { return appended(one("k-1")) }, true, false},
		{"an event of none", func() event.Command { return appended(one("x")) }, false, false},
		{"a lease", func() event.Command {
			d, err := dispatch.Find(t.Context(), w.m, w.group(), []dispatch.Request{{Max: 1, Run: 1}}, int64(w.now), math.MaxInt64)
			if err != nil || d.Command == nil {
				t.Fatalf("%+v, %v", d, err)
			}
			_, fence := w.m.Applied()
			answer.Settles = []event.Settlement{{Group: "mailer", Key: "k-1", Position: d.Leases[0].Keys[0].Positions[0], Fence: fence + 1}}
			return *d.Command
		}, true, false},
		{"an answer", func() event.Command { return appended(answer) }, true, false},
		{"a definition", func() event.Command {
			return systemCommand(t, event.StreamGroups, event.TypeGroupPaused, event.GroupPaused{Name: "other", Paused: true})
		}, true, true},
	} {
		_, before := w.m.Applied()
		if o := w.apply(test.c()); o.Code != event.Accepted {
			t.Fatalf("%s: %+v", test.name, o)
		}
		_, after := w.m.Applied()
		w.m.NoteIdle(func(i *fsm.Idle) { i.At = before }, groups...)
		if err := dispatch.SkipIdle(t.Context(), w.m, groups, before, after); err != nil {
			t.Fatal(err)
		}
		if mailer, other := w.m.Idle(groups[0]).At != after, w.m.Idle(groups[1]).At != after; mailer != test.mailer || other != test.other {
			t.Errorf("%s: mailer %v, other %v", test.name, mailer, other)
		}
	}
	_, now := w.m.Applied()
	w.m.NoteIdle(func(i *fsm.Idle) { i.At = now }, groups...)
	if err := dispatch.SkipIdle(t.Context(), w.m, groups, now, now+dispatch.SkipEvents+1); err != nil || w.m.Idle(groups[1]).At != now {
		t.Errorf("very many events: %+v, %v", w.m.Idle(groups[1]), err)
	}
}

// A consumer group with nothing to deliver is not searched again until an event arrives or a deadline passes.
func TestHasWork(t *testing.T) {
	w := newGroupModel(t)
	ask := func(want bool) (next int64) {
		t.Helper()
		_, position := w.m.Applied()
		may, next, err := dispatch.HasWork(t.Context(), w.m, w.group(), position, int64(w.now))
		if err != nil || may != want {
			t.Fatalf("got %v, %v, want %v", may, err, want)
		}
		return next
	}
	last := int64(0)
	for range 10 { // each search postpones the next one further
		next := ask(false)
		if next <= last || ask(false) != next {
			t.Fatalf("next at %d, after %d", next, last)
		}
		last, w.now = next, max(w.now, time.Duration(next))
	}
	if w.now < time.Hour+time.Minute {
		t.Errorf("after ten searches it is only %v", w.now)
	}
	w.apply(appended(one("k-1")))
	ask(true)
	job := w.hand()
	if next := ask(false); next > int64(w.now+40*time.Second) {
		t.Errorf("next at %d, after the end of the lease", next)
	}
	w.apply(appended(one("k-1")))
	ask(false)
	w.settle(job, event.ResultDone)
	ask(true)
}

// One event arrives while workers wait for events of very many other groups.
func BenchmarkHasWork_IdleGroups(b *testing.B) {
	w := newGroupModel(b)
	for i := range 9_999 {
		w.define(fmt.Sprint("idle-", i), fmt.Sprintf(`{"match":{"category":"idle%d"}}`, i))
	}
	groups := w.m.Groups().All()
	_, last := w.m.Applied()
	ask := func() {
		_, position := w.m.Applied()
		if err := dispatch.SkipIdle(b.Context(), w.m, groups, last, position); err != nil {
			b.Fatal(err)
		}
		last = position
		for _, g := range groups {
			if _, _, err := dispatch.HasWork(b.Context(), w.m, g, position, int64(w.now)); err != nil {
				b.Fatal(err)
			}
		}
	}
	ask()
	for b.Loop() {
		w.apply(appended(one("k-1")))
		ask()
	}
}
