package work_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/group"
)

// fire applies the appends that are due, and returns their outcomes.
func fire(w *GroupModel) (outcomes []event.Outcome) {
	w.T.Helper()
	due, _, err := work.DueTimers(w.M.Machine, int64(w.Now), 100, 1<<20, nil)
	if err != nil {
		w.T.Fatalf("due timers: %v", err)
	}
	for _, d := range due {
		outcomes = append(outcomes, w.Apply(Appended(*d.Append)))
	}
	return outcomes
}

func timerStates(t Failer, m *Node, positions ...uint64) (states []string) {
	t.Helper()
	for _, p := range positions {
		due, ended, err := group.TimerState(m.State(), p)
		if err != nil {
			t.Fatalf("%v", err)
		}
		states = append(states, fmt.Sprint(due > 0, ended))
	}
	return states
}

func TestTimers(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	late := SetTimer(w, One("order-1", "Late"), "a", 2*time.Hour)
	soon := One("order-1", "Soon")
	soon.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: "payment-1"}}
	first := SetTimer(w, soon, "b", time.Hour)
	if again := SetTimer(w, soon, "b", 3*time.Hour); again.Code != event.Duplicate || again.First != first.First {
		t.Errorf("a repeated request: %+v, want the timer at %d", again, first.First)
	}
	if got := fire(w); len(got) != 0 {
		t.Fatalf("fired early: %+v", got)
	}
	w.Now += time.Hour
	due, _, err := work.DueTimers(w.M.Machine, int64(w.Now), 100, 1<<20, nil)
	if err != nil || len(due) != 1 || due[0].Position != first.First {
		t.Fatalf("due: %+v, %v", due, err)
	}
	fired := w.Apply(Appended(*due[0].Append))
	if fired.Code != event.Accepted {
		t.Fatalf("a timer that is due: %+v", fired)
	}
	if again := w.Apply(Appended(*due[0].Append)); again.Code != event.NotOpen && again.Code != event.Duplicate {
		t.Errorf("fired twice: %+v", again)
	}
	w.Now += 2 * time.Hour
	cancel, err := work.EndTimerCommand(late.First, event.TimerCancelled, "")
	if err != nil {
		t.Fatal(err)
	}
	cancelled := w.Apply(cancel)
	if got := fire(w); len(got) != 0 {
		t.Errorf("a cancelled timer fired: %+v", got)
	}
	want := []string{fmt.Sprint(false, fired.First), fmt.Sprint(false, cancelled.First)}
	if got := timerStates(t, w.M, first.First, late.First); !slices.Equal(got, want) {
		t.Errorf("timers %v, want %v", got, want)
	}
	again := OpenMachine(t, vfs.NewMem(), nil)
	defer again.Close()
	Outcomes(t, again, w.L.Logs)
	if got := timerStates(t, again, first.First, late.First); !slices.Equal(got, want) {
		t.Errorf("another node has %v, want %v", got, want)
	}
}

// An erasure also covers the events inside scheduled appends (timers), whether or not they have fired.
func TestTimers_Erased(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	tagged := func(e *event.Event) { e.Tags = []string{"person:7"} }
	fired := SetTimer(w, One("mail", "Sent", tagged), "", time.Minute)
	waits := SetTimer(w, One("mail", "Sent", tagged), "", time.Hour)
	other := SetTimer(w, One("mail", "Sent"), "", time.Hour)
	w.Now += time.Minute
	events := fire(w)
	plan, err := w.M.PlanErasure(context.Background(), removal.EraseTarget{Tags: []string{"person:7"}})
	want := []uint64{fired.First + 1, waits.First + 1, events[0].First}
	if err != nil || !slices.Equal(plan.Positions, want) {
		t.Errorf("an erasure by tag takes %v, %v; want %v", plan.Positions, err, want)
	}
	if tried, err := w.M.FindSideEffects(context.Background(), &plan); err != nil || !slices.Equal(tried.MixedStreams, []string{"mail"}) {
		t.Errorf("it leaves %v, %v; want the stream of the other timer, and none of the store's own", tried.MixedStreams, err)
	}
	between := removal.EraseTarget{Streams: []string{"mail"}, AfterPosition: fired.Last, BeforePosition: other.First}
	if plan, err := w.M.PlanErasure(context.Background(), between); err != nil || !slices.Equal(plan.Positions, []uint64{waits.First + 1}) {
		t.Errorf("between two positions it takes %v, %v; want only %d", plan.Positions, err, waits.First+1)
	}
	plan, err = w.M.PlanErasure(context.Background(), removal.EraseTarget{Positions: []uint64{events[0].First}})
	if want := []uint64{fired.First + 1, events[0].First}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Errorf("an erasure by position takes %v, %v; want %v", plan.Positions, err, want)
	}
	if slices.Contains(plan.Positions, other.First+1) {
		t.Error("takes another timer")
	}
}

// If scheduling an append is retried after the event type gained a schema, the original timer is returned and keeps its schema
// version.
func TestTimers_RepeatedAfterASchema(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	waits := func() event.Append { return One("order-1", "Paid") } // a new value each time, because Check sets its schema versions
	first := SetTimer(w, waits(), "a", time.Minute)
	if o := Register(t, w.L, w.M, "Paid", 1, FirstSchema); !o.OK() {
		t.Fatalf("schema: %+v", o)
	}
	if again := SetTimer(w, waits(), "a", time.Minute); again.Code != event.Duplicate || again.First != first.First {
		t.Errorf("a repeated request: %+v, want the timer at %d", again, first.First)
	}
	w.Now += time.Minute
	if got := fire(w); len(got) != 1 || !got[0].OK() {
		t.Errorf("when it is due: %+v", got)
	}
}

// Even if the leader's clock is fast, a timer's append is not evaluated before it is due, because a failing condition may hold by then.
func TestTimers_FastClock(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	w.Apply(Appended(One("a", "T")))
	waits := One("a", "T")
	waits.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: "a", Version: 2}}
	SetTimer(w, waits, "", time.Minute)
	due, _, err := work.DueTimers(w.M.Machine, int64(w.Now+time.Hour), 100, 1<<20, nil)
	if err != nil || len(due) != 1 {
		t.Fatalf("due in an hour: %+v, %v", due, err)
	}
	if o := w.Apply(Appended(*due[0].Append)); o.Code != event.NotOpen {
		t.Errorf("fired early: %+v", o)
	}
	w.Apply(Appended(One("a", "T")))
	w.Now += time.Minute
	if o := w.Apply(Appended(*due[0].Append)); o.Code != event.Accepted {
		t.Errorf("when it is due: %+v", o)
	}
}

// An append can acknowledge a delivered event. If the append is rejected, the event stays unacknowledged.
func TestSettle_IDReused(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	w.Apply(Appended(One("k-1", "T")))
	w.Apply(Appended(One("answers", "Answered", WithID("1"))))
	given := LeaseNext(w)
	other := One("answers", "Answered", WithID("1"), func(e *event.Event) { e.Data = []byte(`{"n":2}`) })
	other.Settles = []event.Settlement{given}
	if o := w.Apply(Appended(other)); o.Code != event.IDReused {
		t.Fatalf("another event with the id: %+v", o)
	}
	if got := len(Records(t, w.M, w.Group())); got < 3 {
		t.Errorf("the event was settled: %q", Records(t, w.M, w.Group()))
	}
}

// The stored rejection of a scheduled append omits the position of the conflicting event, because a caller that can read the
// timer may not be allowed to read that event.
func TestFinalRefusal_OmitsPosition(t *testing.T) {
	o := event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Kind: event.NoMatch, Position: 812}}
	if reason, again := work.FinalRefusal(&o); reason != "the query matches an event" || again {
		t.Errorf("got %q, %t", reason, again)
	}
}
