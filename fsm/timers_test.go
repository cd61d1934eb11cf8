package fsm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm/group"
)

// setTimer has an append wait for some time, and returns the timer's position.
func (w *workshop) setTimer(a event.Append, id string, in time.Duration) event.Outcome {
	w.t.Helper()
	c, refusal, err := w.m.TimerCommand(&a, id, time.Unix(0, int64(w.now+in)))
	if err != nil || refusal != nil {
		w.t.Fatalf("set a timer: %+v, %v", refusal, err)
	}
	return w.apply(c)
}

// fire applies the appends that are due, and returns their outcomes.
func (w *workshop) fire() (outcomes []event.Outcome) {
	w.t.Helper()
	due, _, err := w.m.DueTimers(int64(w.now), 100, 1<<20, nil)
	if err != nil {
		w.t.Fatalf("due timers: %v", err)
	}
	for _, d := range due {
		outcomes = append(outcomes, w.apply(appended(*d.Append)))
	}
	return outcomes
}

func timerStates(t failer, m *Machine, positions ...uint64) (states []string) {
	t.Helper()
	for _, p := range positions {
		due, ended, err := group.TimerState(m.image.index, p)
		if err != nil {
			t.Fatalf("%v", err)
		}
		states = append(states, fmt.Sprint(due > 0, ended))
	}
	return states
}

func TestTimers(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	late := w.setTimer(one("order-1", "Late"), "a", 2*time.Hour)
	soon := one("order-1", "Soon")
	soon.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: "payment-1"}}
	first := w.setTimer(soon, "b", time.Hour)
	if again := w.setTimer(soon, "b", 3*time.Hour); again.Code != event.Duplicate || again.First != first.First {
		t.Errorf("a repeated request: %+v, want the timer at %d", again, first.First)
	}
	if got := w.fire(); len(got) != 0 {
		t.Fatalf("fired early: %+v", got)
	}
	w.now += time.Hour
	due, _, err := w.m.DueTimers(int64(w.now), 100, 1<<20, nil)
	if err != nil || len(due) != 1 || due[0].Position != first.First {
		t.Fatalf("due: %+v, %v", due, err)
	}
	fired := w.apply(appended(*due[0].Append))
	if fired.Code != event.Accepted {
		t.Fatalf("a timer that is due: %+v", fired)
	}
	if again := w.apply(appended(*due[0].Append)); again.Code != event.NotOpen && again.Code != event.Duplicate {
		t.Errorf("fired twice: %+v", again)
	}
	w.now += 2 * time.Hour
	cancel, err := EndTimerCommand(late.First, event.TimerCancelled, "")
	if err != nil {
		t.Fatal(err)
	}
	cancelled := w.apply(cancel)
	if got := w.fire(); len(got) != 0 {
		t.Errorf("a cancelled timer fired: %+v", got)
	}
	want := []string{fmt.Sprint(false, fired.First), fmt.Sprint(false, cancelled.First)}
	if got := timerStates(t, w.m, first.First, late.First); !slices.Equal(got, want) {
		t.Errorf("timers %v, want %v", got, want)
	}
	again := openMachine(t, vfs.NewMem(), nil)
	defer again.Close()
	outcomes(t, again, w.l.logs)
	if got := timerStates(t, again, first.First, late.First); !slices.Equal(got, want) {
		t.Errorf("another node has %v, want %v", got, want)
	}
}

// An erasure reaches what timers hold, whether they have fired or not.
func TestTimers_Erased(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	tagged := func(e *event.Event) { e.Tags = []string{"person:7"} }
	fired := w.setTimer(one("mail", "Sent", tagged), "", time.Minute)
	waits := w.setTimer(one("mail", "Sent", tagged), "", time.Hour)
	other := w.setTimer(one("mail", "Sent"), "", time.Hour)
	w.now += time.Minute
	events := w.fire()
	plan, err := w.m.PlanErasure(context.Background(), EraseTarget{Tags: []string{"person:7"}})
	want := []uint64{fired.First + 1, waits.First + 1, events[0].First}
	if err != nil || !slices.Equal(plan.Positions, want) {
		t.Errorf("an erasure by tag takes %v, %v; want %v", plan.Positions, err, want)
	}
	if tried, err := w.m.TryErasure(context.Background(), &plan); err != nil || !slices.Equal(tried.Mixed, []string{"mail"}) {
		t.Errorf("it leaves %v, %v; want the stream of the other timer, and none of the store's own", tried.Mixed, err)
	}
	between := EraseTarget{Streams: []string{"mail"}, After: fired.Last, Before: other.First}
	if plan, err := w.m.PlanErasure(context.Background(), between); err != nil || !slices.Equal(plan.Positions, []uint64{waits.First + 1}) {
		t.Errorf("between two positions it takes %v, %v; want only %d", plan.Positions, err, waits.First+1)
	}
	plan, err = w.m.PlanErasure(context.Background(), EraseTarget{Positions: []uint64{events[0].First}})
	if want := []uint64{fired.First + 1, events[0].First}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Errorf("an erasure by position takes %v, %v; want %v", plan.Positions, err, want)
	}
	if slices.Contains(plan.Positions, other.First+1) {
		t.Error("takes another timer")
	}
}

// A request that is repeated after its type got a schema gets the first timer, whose append keeps its form.
func TestTimers_RepeatedAfterASchema(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	waits := func() event.Append { return one("order-1", "Paid") } // Check notes schemas in it
	first := w.setTimer(waits(), "a", time.Minute)
	if o := register(t, w.l, w.m, "Paid", 1, firstSchema); !o.OK() {
		t.Fatalf("schema: %+v", o)
	}
	if again := w.setTimer(waits(), "a", time.Minute); again.Code != event.Duplicate || again.First != first.First {
		t.Errorf("a repeated request: %+v, want the timer at %d", again, first.First)
	}
	other := waits()
	if _, refusal, err := w.m.TimerCommand(&other, "b", time.Unix(0, int64(w.now))); refusal == nil || err != nil {
		t.Errorf("another timer is not checked: %+v, %v", refusal, err)
	}
	w.now += time.Minute
	if got := w.fire(); len(got) != 1 || !got[0].OK() {
		t.Errorf("when it is due: %+v", got)
	}
}

// A reason may quote its event. So an erasure takes the reason why a timer was refused, and a reason that comes
// after the erasure is not stored.
func TestErasure_Reasons(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	personal := func(e *event.Event) { e.Tags = []string{"person:7"} }
	refused := w.setTimer(one("mail", "Sent", personal), "", time.Minute)
	end := func(timer event.Outcome) event.Outcome {
		t.Helper()
		c, err := EndTimerCommand(timer.First, event.TimerRefused, "Jane has mail already")
		if err != nil {
			t.Fatal(err)
		}
		return w.apply(c)
	}
	reason := end(refused)
	late := w.setTimer(one("mail", "Sent", personal), "", time.Hour)
	w.apply(appended(one("k-1", "T", personal)))
	job := w.hand()
	plan, err := w.m.PlanErasure(context.Background(), EraseTarget{Tags: []string{"person:7"}})
	if want := []uint64{refused.First + 1, reason.Last, late.First + 1, job.Position}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Fatalf("the erasure takes %v, %v; want %v", plan.Positions, err, want)
	}
	erasure := event.PayloadsErased{Erasure: event.NewID(), Reason: "asked", Positions: plan.Positions, Through: plan.Through}
	if o := w.apply(systemCommand(t, event.StreamErasures, event.TypePayloadsErased, erasure)); !o.OK() {
		t.Fatalf("erase: %+v", o)
	}
	if o := end(late); !o.OK() || o.First != o.Last {
		t.Errorf("the end of an erased timer: %+v", o)
	}
	c := systemCommand(t, workStream, event.TypeSettled, event.Settled{
		Begin: w.group().Begin, Results: []event.Result{{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultPark}},
	})
	c.Append.Events = append(c.Append.Events, systemCommand(t, workStream, event.TypeFailed, event.Failed{Position: job.Position, Reason: "no address for Jane"}).Append.Events...)
	if o := w.apply(c); !o.OK() || o.First != o.Last {
		t.Errorf("an erased event is parked: %+v", o)
	}
}

// Before a timer is due nothing is decided about its append, whatever the leader's clock says: the condition
// that fails now may hold then.
func TestTimers_FastClock(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	w.apply(appended(one("a", "T")))
	waits := one("a", "T")
	waits.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: "a", Version: 2}}
	w.setTimer(waits, "", time.Minute)
	due, _, err := w.m.DueTimers(int64(w.now+time.Hour), 100, 1<<20, nil)
	if err != nil || len(due) != 1 {
		t.Fatalf("due in an hour: %+v, %v", due, err)
	}
	if o := w.apply(appended(*due[0].Append)); o.Code != event.NotOpen {
		t.Errorf("fired early: %+v", o)
	}
	w.apply(appended(one("a", "T")))
	w.now += time.Minute
	if o := w.apply(appended(*due[0].Append)); o.Code != event.Accepted {
		t.Errorf("when it is due: %+v", o)
	}
}

// An answer that is refused settles nothing.
func TestSettle_IDReused(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	w.apply(appended(one("k-1", "T")))
	w.apply(appended(one("answers", "Answered", withID("1"))))
	given := w.hand()
	other := one("answers", "Answered", withID("1"), func(e *event.Event) { e.Data = []byte(`{"n":2}`) })
	other.Settles = []event.Settlement{given}
	if o := w.apply(appended(other)); o.Code != event.IDReused {
		t.Fatalf("another event with the id: %+v", o)
	}
	if got := len(records(t, w.m, w.group())); got < 3 {
		t.Errorf("the event was settled: %q", records(t, w.m, w.group()))
	}
}

// Who may look at a timer may not always know the event that refused it.
func TestFinalRefusal_NamesNoPosition(t *testing.T) {
	o := event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Kind: event.NoMatch, Position: 812}}
	if reason, again := FinalRefusal(&o); reason != "the query matches an event" || again {
		t.Errorf("got %q, %t", reason, again)
	}
}

// An erasure decodes timers that may concern it, and not all that there are.
func TestTimers_ErasedWithoutTheOthers(t *testing.T) {
	w := newWorkshop(t, testRand())
	defer w.m.Close()
	const timers = 500
	for i := range timers {
		w.setTimer(one("mail", "Sent", func(e *event.Event) { e.Tags = []string{"person:" + strconv.Itoa(i)} }), "", time.Hour)
	}
	plan := func() {
		p, err := w.m.PlanErasure(t.Context(), EraseTarget{Tags: []string{"person:7"}})
		if err != nil || len(p.Positions) != 1 {
			t.Fatalf("it takes %v, %v", p.Positions, err)
		}
	}
	plan() // the first one after a start learns what they name
	if allocations := testing.AllocsPerRun(5, plan); allocations > timers {
		t.Errorf("%.0f allocations among %d timers", allocations, timers)
	}
}
