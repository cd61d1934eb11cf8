package dispatch_test

import (
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/work/dispatch"
)

// A consumer group is reported as lacking a worker only if events are deliverable and no worker leases them.
func TestAttendance(t *testing.T) {
	w := newGroupModel(t)
	missing := func(when string, want bool) {
		t.Helper()
		a, err := dispatch.AttendanceOf(t.Context(), w.m, w.group(), int64(w.now))
		if err != nil || a.Missing != want {
			t.Errorf("%s: %+v, %v", when, a, err)
		}
	}
	w.now += time.Hour
	missing("without events", false)
	w.apply(appended(one("k-1")))
	missing("as soon as an event is there", false)
	w.now += time.Minute
	missing("after a minute", true)

	lease := w.dispatch(w.group(), dispatch.Request{ID: "r1", Worker: "ann", Max: 1, Run: 1})
	w.now += 30 * time.Second
	missing("while a worker has it", false)
	key := lease.Leased.Keys[0]
	w.settle(event.Settlement{Key: key.Key, Position: key.Positions[0], Fence: lease.Fence}, event.ResultPark)
	w.apply(appended(one("k-1")))
	w.now += time.Hour
	missing("while the only event waits for a parked one", false)
	if a, err := dispatch.AttendanceOf(t.Context(), w.m, w.group(), int64(w.now)); err != nil || a.Worker != "ann" {
		t.Errorf("the last worker: %+v, %v", a, err)
	}
	w.apply(appended(one("k-2")))
	w.settle(w.hand(), event.ResultDone) // an anonymous worker
	if a, err := dispatch.AttendanceOf(t.Context(), w.m, w.group(), int64(w.now)); err != nil || a.Worker != "ann" || a.Missing {
		t.Errorf("after a worker without a name: %+v, %v", a, err)
	}
	w.now += time.Hour

	w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{{Key: key.Key, Position: key.Positions[0], Result: event.ResultRedo}}}))
	missing("as soon as a person has it handed out again", false)
	w.now += time.Hour
	missing("an hour after that", true)
	w.apply(systemCommand(t, event.StreamGroups, event.TypeGroupPaused, event.GroupPaused{Name: "mailer", Paused: true}))
	missing("while the group is paused", false)
}

// Group listings call AttendanceOf repeatedly, so it should read only new events.
func BenchmarkAttendance_WorkersWithoutNames(b *testing.B) {
	w := newGroupModel(b)
	for range 1000 {
		w.apply(appended(one("k-1")))
		w.settle(w.hand(), event.ResultDone)
	}
	look := func() {
		if _, err := dispatch.AttendanceOf(b.Context(), w.m, w.group(), int64(w.now)); err != nil {
			b.Fatal(err)
		}
	}
	begun := time.Now()
	look()
	first := time.Since(begun)
	for b.Loop() {
		look()
	}
	b.ReportMetric(float64(first.Microseconds()), "µs/first")
}
