package dispatch_test

import (
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work/dispatch"
)

// A worker requests a retry in an hour for an event whose stream was deleted during the lease. The key's next event is not
// delayed, even if another worker polled in between.
func TestFind_RetryOfDeletedEvent(t *testing.T) {
	w := newGroupModel(t)
	w.apply(appended(one("k-1")))
	job := w.hand()
	plan, err := removal.PlanDeletion(t.Context(), w.m, removal.DeleteTarget{Stream: "k-1"})
	if err != nil {
		t.Fatal(err)
	}
	commands, err := plan.Commands(event.History{Log: w.m.LogID()}, "test", "")
	if err != nil {
		t.Fatal(err)
	}
	w.apply(commands[0])
	ask := func() *dispatch.Lease {
		leased, err := dispatch.Dispatch(t.Context(), w.m, w, w.group(), []dispatch.Request{{ID: event.NewID(), Max: 10, Run: 10}})
		if err != nil {
			t.Fatal(err)
		}
		return leased[0]
	}
	ask()
	hour := int64(time.Hour)
	w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{
		{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultRetry, In: &hour},
	}}))
	next := w.apply(appended(one("k-1"))).First
	if got := ask(); got == nil || len(got.Keys) != 1 || got.Keys[0].Positions[0] != next {
		t.Errorf("handed out: %+v, want the event at position %d", got, next)
	}
}
