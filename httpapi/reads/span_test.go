package reads

import (
	"errors"
	"slices"
	"testing"

	"cairn/event"
	"cairn/fsm"
)

// A span reads a range of the log in steps. It returns each matching event once, wherever the steps and chunks end.
func TestSpan_StepsGiveEachEventOnce(t *testing.T) {
	store := filled(t, 40)
	for _, filter := range []event.Filter{{}, {Category: "b"}, {Query: event.Query{Items: []event.QueryItem{{Types: []string{"T1"}}}}}} {
		var want []uint64
		all := store.All()
		for i := range all {
			if e := &all[i]; e.Position > 3 && e.Position <= 38 && filter.Matches(e) {
				want = append(want, e.Position)
			}
		}
		for window := uint64(1); window < 45; window++ {
			for _, backward := range []bool{false, true} {
				sp := span{filter: filter, after: 3, at: 38, window: window, backward: backward}
				var got []uint64
				for calls, done := 0, false; !done; {
					sp.window = window // reset, because fast steps enlarge the window
					var err error
					done, err = sp.step(store.reads(), func(e *event.Event) stepAction {
						if calls++; calls%5 == 0 {
							return stopBefore
						}
						got = append(got, e.Position)
						if calls%3 == 0 {
							return stopAfter
						}
						return goOn
					})
					if err != nil || len(got) > len(want) {
						t.Fatalf("got %v (%v)", got, err)
					}
				}
				if backward {
					slices.Reverse(got)
				}
				if !slices.Equal(got, want) {
					t.Fatalf("window %d, backward %v: got %v, want %v", window, backward, got, want)
				}
			}
		}
	}
}

// The range that one read step scans (the window) grows after a fast step, unless that step reached the end. Otherwise it would
// grow without bound for a subscriber that is nearly caught up.
func TestSpan_WindowGrows(t *testing.T) {
	store := filled(t, 40)
	all := func(*event.Event) stepAction { return goOn }
	short := span{after: 30, at: 38, window: 20}
	if done, err := short.step(store.reads(), all); !done || err != nil || short.window != 20 {
		t.Errorf("window %d after a step of 8, %v, %v", short.window, done, err)
	}
	for range 1000 { // at least one attempt takes less than 10 ms
		whole := span{at: 38, window: 5}
		if _, err := whole.step(store.reads(), all); err != nil {
			t.Fatal(err)
		}
		if whole.window == 5*widen {
			return
		}
	}
	t.Error("the window never grows")
}

// If events are deleted ahead of a multi-step read, it fails instead of skipping them. A subscription continues.
func TestDelete_DuringRead(t *testing.T) {
	said := []event.Event{{Stream: "thread-7", Type: "Said"}}
	for _, types := range [][]string{nil, {"Said"}} {
		for _, follows := range []bool{false, true} {
			ts := serve(t, newNode(t))
			ts.store.add(slices.Repeat(said, 2)...)
			ts.do("DELETE", "/v1/streams/thread-7", "", 200) // the stream begins with version 3
			ts.store.add(slices.Repeat(said, 7)...)
			sp := span{stream: "thread-7", version: 1, at: ts.store.last(), window: defaultWindow, follows: follows}
			if types != nil {
				sp.filter.Query.Items = []event.QueryItem{{Types: types}}
			}
			v := ts.store.reads().View(sp.at)
			defer v.Close()
			if err := sp.choose(v, 9); err != nil {
				t.Fatal(err)
			}
			var got []uint64
			step := func() (bool, error) {
				return sp.step(ts.store.reads(), func(e *event.Event) stepAction { got = append(got, e.Version); return stopAfter })
			}
			for _, before := range []string{"4", "5", "8"} { // the first two deletions remove only events that were already read
				if _, err := step(); err != nil {
					t.Fatal(err)
				}
				ts.do("DELETE", "/v1/streams/thread-7?before="+before, "", 200)
			}
			_, err := step()
			var deleted *fsm.DeletedError
			if errors.As(err, &deleted) == follows || !follows && deleted.First != 8 {
				t.Errorf("types %v, follows %v: read %v, then %v", types, follows, got, err)
			}
		}
	}
}
