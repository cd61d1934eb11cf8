package process

import (
	"context"
	"reflect"
	"testing"

	"cairn/event"
)

func TestPendingStarts_SearchesStartTypeOnce(t *testing.T) {
	g := &Group{Name: "fulfil", Key: "order", Types: []string{"Paid"}}
	searches := 0
	needs := NewNeeds(func(_ context.Context, f event.Filter, visit func(*event.Event) bool) error {
		if reflect.DeepEqual(f, g.Beginnings()) {
			searches++
		} else {
			visit(&event.Event{Position: 7, Stream: "payments", Type: "Paid", Tags: f.Query.Items[0].Tags})
		}
		return nil
	})
	for _, tag := range []string{"order:1", "order:2"} {
		starts, known, err := needs.PendingStarts(t.Context(), g, tag, func(*event.Event) bool { return true })
		if len(starts) != 1 || known || err != nil {
			t.Errorf("%s: got %v, %v, %v, want one candidate of unknown type", tag, starts, known, err)
		}
	}
	if searches != 1 {
		t.Errorf("got %d searches, want 1", searches)
	}
}
