package dispatch_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work/dispatch"
)

// HandlingOf reports an event's processing status at each stage of its delivery.
func TestHandling(t *testing.T) {
	w := newGroupModel(t)
	w.define("others", `{"match":{"category":"x"}}`)
	event1 := w.apply(appended(one("k-1"))).First
	ask := func(position uint64, brief bool) *api.Handling {
		t.Helper()
		all, more, err := dispatch.HandlingOf(t.Context(), w.m, position, int64(w.now), brief, func(string) bool { return true })
		if err != nil || more || len(all) > 1 {
			t.Fatalf("%+v, %v, %v", all, more, err)
		}
		if len(all) == 0 {
			return nil
		}
		return &all[0]
	}
	of := func(position uint64) *api.Handling { return ask(position, false) }
	is := func(when string, position uint64, state string, worker string) {
		t.Helper()
		if h := of(position); h == nil || h.State != state || h.Worker != worker {
			t.Errorf("%s: %+v", when, h)
		}
		if h := ask(position, true); h == nil || h.State != state {
			t.Errorf("%s, in brief: %+v", when, h)
		}
	}
	lease := func(id, worker string) event.Settlement {
		t.Helper()
		l := w.dispatch(w.group(), dispatch.Request{ID: id, Worker: worker, Max: 1, Run: 1})
		return event.Settlement{Group: "mailer", Key: l.Leased.Keys[0].Key, Position: l.Leased.Keys[0].Positions[0], Fence: l.Fence}
	}
	is("before it is handed out", event1, api.HandlingWaiting, "")
	first := lease("r1", "ann")
	later := w.apply(appended(one("k-1"))).First
	is("while a worker has it", event1, api.HandlingUnderWay, "ann")
	is("behind it", later, api.HandlingWaiting, "")
	w.settle(first, event.ResultPark)
	is("when it is parked", event1, api.HandlingParked, "")
	w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{{Key: first.Key, Position: event1, Result: event.ResultRedo}}}))
	w.now += time.Second
	again := lease("r2", "bob")
	w.settle(again, event.ResultDone)
	is("when it is done", event1, api.HandlingDone, "bob")
	if h := of(event1); h.Time.UnixNano() != int64(w.now) {
		t.Errorf("it was done at %d, not %d", h.Time.UnixNano(), w.now)
	}

	// An append can acknowledge the event, and names it as its cause.
	second := lease("r3", "eve")
	v := w.m.View(0)
	cause, err := v.Event(later)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	answer := one("mail-1")
	answer.Events[0].CausationID, answer.Settles = cause.ID, []event.Settlement{second}
	at := w.apply(appended(answer)).First
	is("when an append has settled it", later, api.HandlingDone, "eve")
	if h := of(later); h.Answer != at {
		t.Errorf("the answer is at %d, not %d", h.Answer, at)
	}

	// After the group is rewound, it redelivers all events, but earlier acknowledgements are still reported.
	for i := range 300 {
		w.now += time.Second
		w.apply(appended(one("k-2")))
		w.settle(lease("more"+string(rune('a'+i%26))+time.Duration(i).String(), "zoe"), event.ResultDone)
	}
	is("much later", event1, api.HandlingDone, "bob")
	paused := w.apply(systemCommand(t, event.StreamGroups, event.TypeGroupPaused, event.GroupPaused{Name: "mailer", Paused: true})).First
	w.apply(systemCommand(t, event.StreamGroups, event.TypeGroupMoved, event.GroupMoved{Name: "mailer", After: 0, Paused: paused}))
	is("after the group was moved back", event1, api.HandlingWaiting, "")
	if h := of(event1); h.Before == nil || h.Before.State != api.HandlingDone || h.Before.Worker != "bob" {
		t.Errorf("before the move: %+v", h.Before)
	}
}

// Hundreds of parked (dead-lettered) events are summarized by a few distinct reasons.
func TestCauses(t *testing.T) {
	w := newGroupModel(t)
	park := func(stream, reason string) {
		t.Helper()
		w.apply(appended(one(stream)))
		job := w.hand()
		c := systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultPark}}})
		failed := systemCommand(t, workStream, event.TypeFailed, event.Failed{Position: job.Position, Reason: reason})
		c.Append.Events = append(c.Append.Events, failed.Append.Events...)
		w.apply(c)
		w.now += time.Second
	}
	park("k-1", "no mailbox customer1011@example.org (550)")
	park("k-2", "connection refused")
	park("k-3", "no mailbox customer7@example.org (550)")
	causes, err := dispatch.Causes(t.Context(), w.m, w.group())
	if err != nil || len(causes) != 2 {
		t.Fatalf("%+v, %v", causes, err)
	}
	if c := causes[0]; c.Events != 2 || c.Reason != "no mailbox customer7@example.org (550)" || int64(c.Last.Sub(c.First)) != int64(2*time.Second) || len(c.Streams) != 2 || !c.Holding {
		t.Errorf("%+v", c)
	}
	of, more, err := dispatch.Parked(t.Context(), w.m, w.group(), causes[0].Cause, 0, 1)
	if err != nil || len(of) != 1 || !more || of[0].Stream != "k-1" {
		t.Errorf("the first event with the cause: %+v, more: %v, %v", of, more, err)
	}
	of, more, err = dispatch.Parked(t.Context(), w.m, w.group(), causes[0].Cause, of[0].Position, 1)
	if err != nil || len(of) != 1 || more || of[0].Stream != "k-3" {
		t.Errorf("the next one: %+v, more: %v, %v", of, more, err)
	}

	for i := range 203 { // with the two above, this exceeds the limit by five causes
		park(fmt.Sprint("k-many", i), strings.Repeat("x", i+1))
	}
	causes, err = dispatch.Causes(t.Context(), w.m, w.group())
	if err != nil || len(causes) != 201 || causes[0].Cause != "other" || causes[0].Events != 5 {
		t.Fatalf("%d causes, the first is %+v, %v", len(causes), causes[0], err)
	}
	if of, _, err = dispatch.Parked(t.Context(), w.m, w.group(), "other", 0, 10); err != nil || len(of) != 5 || of[0].Stream != "k-many198" {
		t.Errorf("the events with other causes: %+v, %v", of, err)
	}
}

// The cost matters because a node counts parked events repeatedly while the web UI is open.
func BenchmarkCauses(b *testing.B) {
	const events = 20_000
	w := newGroupModel(b)
	for n := 0; n < events; n += 100 {
		for i := range 100 {
			w.apply(appended(one("k-" + strconv.Itoa(n+i))))
		}
		lease := w.dispatch(w.group(), dispatch.Request{ID: strconv.Itoa(n), Max: 100, Run: 1})
		settled := event.Settled{Begin: w.group().Begin}
		var failed []event.Event
		for _, k := range lease.Leased.Keys {
			settled.Results = append(settled.Results, event.Result{Key: k.Key, Position: k.Positions[0], Fence: lease.Fence, Result: event.ResultPark})
			reason := event.Failed{Position: k.Positions[0], Reason: "no mailbox customer" + k.Key + "@example.org"}
			failed = append(failed, systemCommand(b, workStream, event.TypeFailed, reason).Append.Events...)
		}
		c := systemCommand(b, workStream, event.TypeSettled, settled)
		c.Append.Events = append(c.Append.Events, failed...)
		w.apply(c)
	}
	for b.Loop() {
		if causes, err := dispatch.Causes(b.Context(), w.m, w.group()); err != nil || len(causes) != 1 || causes[0].Events != events {
			b.Fatal(len(causes), err)
		}
	}
}
