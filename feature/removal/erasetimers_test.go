package removal_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
)

// A failure reason may quote its event, so an erasure includes the reason for a rejected timer. Reasons submitted after the
// erasure are not stored.
func TestErasure_Reasons(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	personal := func(e *event.Event) { e.Tags = []string{"person:7"} }
	refused := SetTimer(w, One("mail", "Sent", personal), "", time.Minute)
	end := func(timer event.Outcome) event.Outcome {
		t.Helper()
		c, err := work.EndTimerCommand(timer.First, event.TimerRefused, "Jane has mail already")
		if err != nil {
			t.Fatal(err)
		}
		return w.Apply(c)
	}
	reason := end(refused)
	late := SetTimer(w, One("mail", "Sent", personal), "", time.Hour)
	w.Apply(Appended(One("k-1", "T", personal)))
	job := LeaseNext(w)
	plan, err := w.M.PlanErasure(context.Background(), removal.EraseTarget{Tags: []string{"person:7"}})
	if want := []uint64{refused.First + 1, reason.Last, late.First + 1, job.Position}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Fatalf("the erasure takes %v, %v; want %v", plan.Positions, err, want)
	}
	erasure := event.PayloadsErased{Erasure: event.NewID(), Reason: "asked", Positions: plan.Positions, Through: plan.Through}
	if o := w.Apply(SystemCommand(t, event.StreamErasures, event.TypePayloadsErased, erasure)); !o.OK() {
		t.Fatalf("erase: %+v", o)
	}
	if o := end(late); !o.OK() || o.First != o.Last {
		t.Errorf("the end of an erased timer: %+v", o)
	}
	c := SystemCommand(t, WorkStream, event.TypeSettled, event.Settled{
		Begin: w.Group().Begin, Results: []event.Result{{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultPark}},
	})
	c.Append.Events = append(c.Append.Events, SystemCommand(t, WorkStream, event.TypeFailed, event.Failed{Position: job.Position, Reason: "no address for Jane"}).Append.Events...)
	if o := w.Apply(c); !o.OK() || o.First != o.Last {
		t.Errorf("an erased event is parked: %+v", o)
	}
}

// Planning an erasure decodes only the timers that may match it.
func TestTimers_ErasureDecodesOnlyCandidates(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	const timers = 500
	for i := range timers {
		SetTimer(w, One("mail", "Sent", func(e *event.Event) { e.Tags = []string{"person:" + strconv.Itoa(i)} }), "", time.Hour)
	}
	plan := func() {
		p, err := w.M.PlanErasure(t.Context(), removal.EraseTarget{Tags: []string{"person:7"}})
		if err != nil || len(p.Positions) != 1 {
			t.Fatalf("it takes %v, %v", p.Positions, err)
		}
	}
	plan() // the first plan after startup indexes the timers
	if allocations := testing.AllocsPerRun(5, plan); allocations > timers {
		t.Errorf("%.0f allocations among %d timers", allocations, timers)
	}
}
