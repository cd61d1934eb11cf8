package process_test

import (
	"errors"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// inState returns the shop workflow in the given state. The payment is appended in advance, unless the workflow should be sleeping.
func inState(t *testing.T, state string) *world {
	w := newWorld(t, shop)
	if state != api.ProcessSleeping {
		w.add("Paid", "1")
	}
	switch state {
	case api.ProcessNotBegun:
		return w
	case api.ProcessRunning: // the worker has released the event for a retry
		w.beforeEffect = at("Shipped", func() { panic(leaving{How: api.LeaveRetry, In: "0s"}) })
	case api.ProcessRetrying:
		w.beforeEffect = at("Shipped", func() { panic(busy) })
	case api.ProcessNeedsPerson:
		w.beforeEffect = at("Shipped", func() { panic(stuck) })
	case api.ProcessUndoing:
		w.function = func(p calls) { p.do("Charged", nil); p.do("Packed", nil); p.fail("lost") }
		w.beforeEffect = at("UnCharged", func() { panic(leaving{How: api.LeaveRetry, In: "0s"}) })
	}
	w.turn(w.Clock)
	w.beforeEffect = at("", nil)
	return w
}

// Checks the response and the immediate effects of each operator command in each workflow state.
func TestTell(t *testing.T) {
	const (
		all     = "Charged Shipped Mailed"
		undone  = "Charged Packed UnPacked UnCharged"
		lost    = `{"failure":"lost"}`
		noSleep = "doesn't sleep"
		noRetry = "nothing to be tried again"
		over    = "no workflow that has not ended"
	)
	for _, test := range []struct{ state, to, says, effects, ending string }{
		{api.ProcessNotBegun, "cancel", "it does no step", "", cancelled},
		{api.ProcessNotBegun, "end", "has ended", "", "{}"},
		{api.ProcessNotBegun, "wake", noSleep, all, "{}"},
		{api.ProcessNotBegun, "retry", noRetry, all, "{}"},
		{api.ProcessRunning, "cancel", "are undone", "Charged UnCharged", cancelled},
		{api.ProcessRunning, "end", "has ended", "Charged", "{}"},
		{api.ProcessRunning, "wake", noSleep, all, "{}"},
		{api.ProcessRunning, "retry", noRetry, all, "{}"},
		{api.ProcessRetrying, "cancel", "are undone", "Charged UnCharged", cancelled},
		{api.ProcessRetrying, "end", "has ended", "Charged", "{}"},
		{api.ProcessRetrying, "wake", noSleep, "Charged", ""},
		{api.ProcessRetrying, "retry", "goes on", all, "{}"},
		{api.ProcessSleeping, "cancel", "are undone", "Charged UnCharged", cancelled},
		{api.ProcessSleeping, "end", "has ended", "Charged", "{}"},
		{api.ProcessSleeping, "wake", "as if the time of its wait were up", all, "{}"},
		{api.ProcessSleeping, "retry", noRetry, "Charged", ""},
		{api.ProcessNeedsPerson, "cancel", "nothing is undone yet, because it needs a person: no van", "Charged", ""},
		{api.ProcessNeedsPerson, "end", "has ended", "Charged", "{}"},
		{api.ProcessNeedsPerson, "wake", noSleep, "Charged", ""},
		{api.ProcessNeedsPerson, "retry", "goes on", all, "{}"},
		{api.ProcessUndoing, "cancel", "goes on undoing", undone, lost},
		{api.ProcessUndoing, "end", "has ended", "Charged Packed UnPacked", "{}"},
		{api.ProcessUndoing, "wake", noSleep, undone, lost},
		{api.ProcessUndoing, "retry", noRetry, undone, lost},
		{api.ProcessEnded, "cancel", over, all, "{}"},
		{api.ProcessEnded, "end", over, all, "{}"},
		{api.ProcessEnded, "wake", over, all, "{}"},
		{api.ProcessEnded, "retry", over, all, "{}"},
	} {
		t.Run(test.state+"/"+test.to, func(t *testing.T) {
			w := inState(t, test.state)
			var command api.ProcessCommand
			if test.to == api.CommandCancel {
				command.Reason = "cancelled"
			}
			answer, err := w.tell(test.to, command)
			if unfit, ok := errors.AsType[*process.Unfit](err); ok {
				answer, err = api.ProcessAnswer{State: test.state, Done: unfit.Reason}, nil
			}
			if w.must(err); answer.State != test.state || !strings.Contains(answer.Done, test.says) {
				t.Errorf("got %+v, want %q", answer, test.says)
			}
			w.work(0)
			w.want(test.effects, test.ending)
			if test.ending != "" {
				w.work(9 * day)
				if w.want(test.effects, test.ending); len(w.Problems()) > 0 {
					t.Errorf("after its end: %v", w.Problems())
				}
			}
		})
	}
}

func TestTell_EndWhileFirstStepRetries(t *testing.T) {
	w := newWorld(t, shop)
	w.beforeEffect = func(_, _ string) { panic(busy) }
	w.work(0)
	w.beforeEffect = at("", nil)
	w.mustTell(api.CommandEnd, api.ProcessCommand{})
	w.work(9 * day)
	w.want("", "{}")
}

// If an operator's command to end a workflow's wait is retried, it must not also end the next wait.
func TestTell_Repeated(t *testing.T) {
	w := newWorld(t, func(p calls) { sleep(p, day); p.do("Charged", nil); sleep(p, day); p.do("Charged", nil) })
	w.work(0)
	first := w.mustTell(api.CommandWake, api.ProcessCommand{ID: "a"})
	w.work(0)
	if again := w.mustTell(api.CommandWake, api.ProcessCommand{ID: "a"}); again != first {
		t.Errorf("got %+v, and first %+v", again, first)
	}
	w.work(0)
	w.want("Charged", "")
}

func TestTell_HistoryFromOlderWorker(t *testing.T) {
	w := newWorld(t, shop)
	w.must(w.Add(event.Event{Stream: "fulfil-7", Type: "fulfil.Begun", Data: []byte(`{"after":1}`)},
		event.Event{Stream: "fulfil-7", Type: "fulfil.Waiting", Data: []byte(`{"id":"a","for":[],"until":"2031-01-01T00:00:00Z"}`)}))
	if answer := w.cancel(); !strings.Contains(answer.Done, "take no notice") {
		t.Errorf("%+v", answer)
	}
	if answer := inState(t, api.ProcessSleeping).cancel(); strings.Contains(answer.Done, "take no notice") {
		t.Errorf("%+v", answer)
	}
}

func TestTell_Invalid(t *testing.T) {
	w := inState(t, api.ProcessNeedsPerson)
	for _, test := range []struct {
		to string
		api.ProcessCommand
	}{
		{"end", api.ProcessCommand{Process: "7"}},
		{"cancel", api.ProcessCommand{Process: tag}},
		{"wake", api.ProcessCommand{Process: tag, Reason: "why"}},
		{"end", api.ProcessCommand{Process: tag, NotDone: true}},
		{"retry", api.ProcessCommand{Process: tag, NotDone: true, Result: []byte("1")}},
		{"retry", api.ProcessCommand{Process: tag, Result: []byte("14A")}},
	} {
		if _, err := process.Tell(t.Context(), w.Cluster, &w.group, test.to, &test.ProcessCommand); !errors.As(err, new(*event.InvalidError)) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// An operator cancels or ends a workflow, and a worker starts running it before the node has stored the command. The response
// must warn that a step that has already begun will still finish.
func TestTell_RacesWithLease(t *testing.T) {
	for _, to := range []string{api.CommandCancel, api.CommandEnd} {
		w := newWorld(t, shop)
		w.meanwhile = func() {
			_, err := w.Next(w.Clock)
			w.must(err)
			w.add("Noted", "1") // stands in for the lease event that a node would append
		}
		if answer := w.mustTell(to, api.ProcessCommand{Reason: "late"}); !strings.Contains(answer.Done, "a worker has begun comes to its end") {
			t.Errorf("%s: %+v", to, answer)
		}
	}
}

// Two application versions each start a step without recording its outcome, so the workflow is parked. The result that the
// operator supplies applies to the step named in the parking reason.
func TestTell_TwoStepsWithUnknownOutcome(t *testing.T) {
	w := newWorld(t, nil)
	w.afterEffect = func(_, _ string) { panic(crash) }
	for _, typ := range []string{"OnceA", "OnceB"} {
		w.deploy(func(p calls) { p.do(typ, nil) })
		w.turn(w.Clock)
	}
	w.deploy(func(p calls) { p.do("OnceA", nil); p.do("OnceB", nil) })
	for _, typ := range []string{"OnceA", "OnceB"} {
		w.work(0)
		if w.mustTell(api.CommandRetry, api.ProcessCommand{Result: []byte("1")}); w.last().Type != typ {
			t.Errorf("the result of %s was stored as %s", typ, w.last().Type)
		}
	}
	w.work(0)
	w.want("OnceA OnceB", "{}")
}

// A payment arrives before its order, and an operator cancels the workflow while no worker runs.
func TestTell_CancelBeforeTheFirstEvent(t *testing.T) {
	w := newWorld(t, shop)
	const other = "order:8"
	w.work(2 * day)
	add := func(typ string) { w.must(w.Add(event.Event{Type: typ, Data: []byte("1"), Tags: []string{other}})) }
	add("Paid")
	_, err := process.Tell(t.Context(), w, &w.group, api.CommandCancel, &api.ProcessCommand{Process: other, Reason: "cancelled"})
	w.must(err)
	w.work(0)
	add("Placed")
	w.work(2 * day)
	w.want("Charged Shipped Mailed", "{}") // only the first order has effects
}

// An operator ends a workflow's wait, but the awaited event or a cancellation has already arrived. That takes precedence, and the
// response reports it.
func TestTell_WakeAfterEventOrCancel(t *testing.T) {
	for want, before := range map[string]func(*world){
		"goes on with Paid":    func(w *world) { w.add("Paid", "1") },
		"is cancelled already": func(w *world) { w.cancel() },
	} {
		w := newWorld(t, shop)
		w.work(0)
		before(w)
		if got := w.mustTell(api.CommandWake, api.ProcessCommand{}).Done; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
