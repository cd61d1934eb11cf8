package removal_test

import (
	"strconv"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
)

// Each step takes longer than the pause between two rechecks, and a recheck takes two steps.
func TestExpiry_BlockedStreamsDoNotStarveOthers(t *testing.T) {
	w := newClockwork(t)
	defer w.m.Close()
	w.rule("*.k-*", "1d")
	const perTimer = 100
	var timers []uint64
	for first := 0; first <= event.MaxDeletedStreams; first += perTimer {
		var a event.Append
		for i := range perTimer {
			a.Events = append(a.Events, One("acme.k-"+strconv.Itoa(first+i), "Said").Events...)
		}
		c, err := work.TimerCommand(&a, "", event.TimerSet{Due: int64(100 * aDay)})
		if err != nil {
			t.Fatal(err)
		}
		timers = append(timers, w.apply(c).First)
		w.apply(Appended(a))
	}

	wall := time.Unix(0, 0)
	expectDeleted := func(want int) {
		t.Helper()
		got := 0
		for range 10 {
			wall = wall.Add(time.Minute)
			step, err := w.searches()[0].Advance(t.Context(), int64(w.now), func() time.Time { return wall })
			if err != nil {
				t.Fatal(err)
			}
			w.commitUnder("*.k-*", step.Free["*.k-*"])
			got += len(step.Free["*.k-*"])
		}
		if got != want {
			t.Fatalf("deleted %d streams, want %d", got, want)
		}
	}
	w.now += 2 * aDay
	expectDeleted(0)
	w.say("bolt.k-1")
	w.now += 2 * aDay
	expectDeleted(1)
	w.cancel(timers[len(timers)-1])
	expectDeleted(perTimer)
}
