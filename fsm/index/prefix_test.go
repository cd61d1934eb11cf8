package index

import (
	"fmt"
	"testing"

	"cairn/event"
)

// A prefix may cover more categories or streams than one plan opens, both in Pebble and in the overlay.
func TestPrefix_ManyNames(t *testing.T) {
	const n = 5 * namesTogether
	for _, prefix := range []string{"a.", "a-b."} {
		var events []event.Event
		for i := range n { // the earliest event has the last name
			events = append(events, event.Event{Position: uint64(i + 1), Version: 1, Stream: fmt.Sprintf("%s%04d", prefix, n-i), Type: "T"})
		}
		x := build(t, defaultLimits, events[:n/2], 1)
		x.AddAll(events[n/2:])
		v := x.View(n)
		defer v.Close()
		q := event.Query{StreamPrefix: prefix}
		for _, after := range []uint64{0, 9, n / 2, n - namesTogether - 1, n - namesTogether, n - 1} {
			if got, _, err := v.Conflict(q, after); got != after+1 || err != nil {
				t.Errorf("Conflict(%s, %d) = %d, %v, want %d", prefix, after, got, err, after+1)
			}
			if got, err := v.Intersects(q, Events{Lists: [][]uint64{{after + 1}}}); !got || err != nil {
				t.Errorf("Intersects(%s, %d) = %t, %v, want true", prefix, after+1, got, err)
			}
		}
		if it, _, narrowed := v.Select(&event.Filter{Query: q}, 0, 0, false); narrowed {
			if got, _ := it.Next(); got != 1 {
				t.Errorf("Select(%s) begins at %d, want 1", prefix, got)
			}
			it.Close()
		}
	}
}
