package e2e

import (
	"slices"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestAppendWithTimers(t *testing.T) {
	c, ctx := newClient(t, nil, newNode(t).URL), clienttest.Context(t)
	at, late := time.Date(2090, 1, 2, 3, 4, 5, 6, time.UTC), []event.Event{{Stream: "order-1", Type: "Late"}}
	timers := []client.NewTimer{{At: at, Key: `a"b`, Events: late}, {In: time.Hour, Events: late}}
	a := event.Append{Events: []event.Event{{Stream: "order-1", Type: "Placed", ID: "first"}}}
	r, set, err := c.AppendWithTimers(ctx, a, timers...)
	if err != nil || r.Version != 1 || len(set) != 2 || set[0].Timer != `a"b/0` || !set[0].At.Equal(at) {
		t.Fatalf("got %+v, %+v, %v", r, set, err)
	}
	if timer, err := c.Timer(ctx, set[1].Timer); err != nil || timer.State != "waiting" {
		t.Errorf("the timer without a key: %+v, %v", timer, err)
	}
	if r, again, err := c.AppendWithTimers(ctx, a, timers...); err != nil || !r.Duplicate || !slices.Equal(again, set) {
		t.Errorf("a retry: got %+v, %+v, %v; want %+v", r, again, err, set)
	}
	a.Events[0].ID = "second"
	if _, _, err := c.AppendWithTimers(ctx, a, timers...); !client.IsIDReused(err) {
		t.Errorf("a used key: got %v, want id-reused", err)
	}
}
