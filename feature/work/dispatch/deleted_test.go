package dispatch_test

import (
	"slices"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work/dispatch"
)

// An event's next attempt is delayed by an hour. That delay must not apply to later events with its ordering key if its stream is
// deleted, or if the group no longer matches it.
func TestFind_BackoffOfRemovedEvent(t *testing.T) {
	typed := func(stream, typ string) event.Append {
		a := one(stream)
		a.Events[0].Type = typ
		return a
	}
	for name, take := range map[string]func(w *workshop){
		"deleted": func(w *workshop) {
			plan, err := removal.PlanDeletion(w.t.Context(), w.m, removal.DeleteTarget{Stream: "k-1"})
			if err != nil {
				w.t.Fatal(err)
			}
			commands, err := plan.Commands(event.History{Log: w.m.LogID()}, "test", "")
			if err != nil {
				w.t.Fatal(err)
			}
			w.apply(commands[0])
		},
		"not matched": func(w *workshop) {
			w.apply(systemCommand(w.t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
				Name: "mailer", Definition: []byte(`{"match":{"category":"k","types":["T"]},"lease":"40s","attempts":4}`), NewMatch: true,
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newGroupModel(t)
			w.apply(appended(typed("k-1", "Other")))
			w.apply(appended(typed("k-2", "T")))
			pauses, hour := make([]event.Result, 2), int64(time.Hour)
			for i := range pauses {
				job := w.hand()
				pauses[i] = event.Result{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultRetry, In: &hour}
			}
			w.apply(systemCommand(t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: pauses}))
			take(w)
			next := w.apply(appended(typed("k-1", "T"))).First
			w.apply(appended(typed("k-2", "T")))
			lease := w.dispatch(w.group(), dispatch.Request{ID: "r", Max: 10, Run: 10})
			if len(lease.Keys) != 1 || !slices.Equal(lease.Keys[0].Positions, []uint64{next}) {
				t.Errorf("handed out: %+v, want only the event at %d", lease.Keys, next)
			}
		})
	}
}
