package work_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
)

// Release 0.7 stored only the reason for a refusal.
func TestRefusedTimers_ClassifiesStoredReasons(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	count := 0
	refuse := func(typ, reason string) {
		count++
		set := SetTimer(w, One("h", typ), strconv.Itoa(count), time.Hour)
		end, err := work.EndTimerCommand(set.First, event.TimerRefused, reason)
		if err != nil {
			t.Fatal(err)
		}
		w.Apply(end)
	}

	const reused = `id "k/0" of stream "h" was appended before with other events`
	want := []string{reused, "projection p refuses event 0: the query matches", "event 0 does not conform to schema 2 of type Expired"}
	for _, reason := range slices.Backward(want) {
		refuse("Expired", reason)
	}
	refuse("h.Woken", reused)
	refuse("Expired", "")
	for _, stream := range []string{"", "h"} {
		for kind := event.StreamAtVersion; kind <= event.NoLaterEvents; kind++ {
			for _, change := range []event.Change{"", event.ChangeDeleted, event.ChangeRedefined, event.ChangeRestored} {
				conflict := event.Conflict{Kind: kind, Stream: stream, Change: change}
				refuse("Expired", conflict.String())
			}
		}
	}

	for onlyUnexpected, wantListed := range map[bool]int{true: len(want), false: count} {
		timers, _, err := work.RefusedTimers(t.Context(), w.M.Machine, work.RefusalPage{OnlyUnexpected: onlyUnexpected, Limit: 100, Bytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, timer := range timers {
			if timer.Unexpected {
				got = append(got, timer.Reason)
			}
		}
		if len(timers) != wantListed || !slices.Equal(got, want) {
			t.Errorf("got %d timers with the unexpected reasons %q, want %d with %q", len(timers), got, wantListed, want)
		}
	}
}
