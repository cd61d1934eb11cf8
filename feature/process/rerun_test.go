package process_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// failedWorld runs function until it has failed, and then fixes the steps that fail. Only steps that start with Reserve have compensations.
func failedWorld(t *testing.T, function func(calls), events ...string) *world {
	t.Helper()
	w := newWorld(t, function)
	w.isFinal = func(typ string) bool { return !strings.HasPrefix(typ, "Reserve") }
	for _, typ := range events {
		w.add(typ, "1")
	}
	w.work(100 * day)
	if !strings.Contains(w.ending(), "failure") {
		t.Fatalf("the first run has the end %q, want a failure: %v", w.ending(), w.Problems())
	}
	w.isFixed = true
	return w
}

var undoesReserve = api.ProcessCommand{Undoes: map[string][]string{"UnReserve": {"Reserve"}}}

func reservePayShip(p calls) {
	p.do("Reserve", nil)
	p.do("Pay", nil)
	p.do("BadShip", nil)
}

func (w *world) rerun(c api.ProcessCommand, wantDone string) {
	w.t.Helper()
	if got := w.mustTell(api.CommandRerun, c).Done; got != wantDone {
		w.t.Errorf("the response to the rerun is %q, want %q", got, wantDone)
	}
}

// rejectsRerun checks that a rerun is rejected for the given reason, and appends nothing.
func (w *world) rejectsRerun(c api.ProcessCommand, want string) {
	w.t.Helper()
	before := len(w.Log)
	_, err := w.tell(api.CommandRerun, c)
	if !errors.As(err, new(*process.Unfit)) || !strings.Contains(err.Error(), want) || len(w.Log) > before {
		w.t.Errorf("the rerun returns %v and appends %d events, want a rejection with %q", err, len(w.Log)-before, want)
	}
}

func TestRerun_RepeatsOnlyCompensatedSteps(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	if _, err := w.tell(api.CommandRetry, api.ProcessCommand{}); err == nil || !strings.Contains(err.Error(), "cairn workflow rerun fulfil order:7") {
		t.Errorf("retry returns %v, want the rerun command", err)
	}
	w.rejectsRerun(api.ProcessCommand{}, "was compensated by UnReserve after Reserve, Pay")
	w.rejectsRerun(api.ProcessCommand{Undoes: map[string][]string{"UnReserve": {"Reserv"}}}, "nothing named Reserv")

	command := api.ProcessCommand{Undoes: map[string][]string{"UnReserve": {"Reserve"}, "Refund": {"Pay"}}} // no Refund has run
	w.rerun(command, "runs again. It keeps Pay. It repeats Reserve if the code gets there")
	w.rejectsRerun(command, "has not ended")
	w.work(day)
	w.want("Reserve Pay UnReserve Reserve BadShip", "{}")
	w.rejectsRerun(command, "only a failed workflow")
}

// A step may have had its effect before it failed, so only an operator gives it a new key.
func TestRerun_KeyOfFailedStep(t *testing.T) {
	w := failedWorld(t, func(p calls) { p.do("BadPay", nil) })
	keys := []string{w.Events("fulfil-7")[1].ID}
	w.isFixed = false
	w.beforeEffect = func(key, _ string) { keys = append(keys, key) }
	for _, repeat := range [][]string{nil, {"BadPay"}, nil} {
		w.mustTell(api.CommandRerun, api.ProcessCommand{Repeat: repeat})
		w.work(day)
	}
	if len(keys) != 4 || keys[1] != keys[0] || keys[2] == keys[1] || keys[3] != keys[2] {
		t.Errorf("the keys of the four runs are %q, want a new one only in the third", keys)
	}
}

func TestRerun_SameIDStartsOneRun(t *testing.T) {
	w := failedWorld(t, func(p calls) { p.do("BadPay", nil) })
	w.isFixed = false
	w.rerun(api.ProcessCommand{ID: "a"}, "runs again")
	w.work(day)
	before := len(w.Log)
	w.rerun(api.ProcessCommand{ID: "a"}, "runs again")
	if len(w.Log) > before {
		t.Errorf("the repeated command has appended %d events after the second failure, want none", len(w.Log)-before)
	}

	w.meanwhile = func() { w.rerun(api.ProcessCommand{ID: "b"}, "runs again") }
	if _, err := w.tell(api.CommandRerun, api.ProcessCommand{ID: "c"}); !errors.As(err, new(*process.Unfit)) {
		t.Errorf("the loser of two concurrent reruns gets %v, want a rejection", err)
	}
}

func TestRerun_Waits(t *testing.T) {
	approval := api.ProcessWait{For: []string{"Approved"}, Limit: "1h"}
	approved := func(p calls) {
		if p.wait(approval) == "" {
			p.fail("not approved")
		}
		p.do("BadPay", nil)
	}
	t.Run("an answer remains valid", func(t *testing.T) {
		w := failedWorld(t, approved, "Approved")
		w.rerun(api.ProcessCommand{}, "runs again. It keeps Approved")
		w.work(time.Minute)
		w.want("BadPay", "{}")
	})
	t.Run("a repeated answer is awaited again", func(t *testing.T) {
		w := failedWorld(t, approved, "Approved")
		w.rerun(api.ProcessCommand{Repeat: []string{"Approved"}}, "runs again. It repeats Approved if the code gets there")
		w.work(2 * time.Hour)
		w.want("", `{"failure":"not approved"}`)
		w.rerun(api.ProcessCommand{}, "runs again")
		w.work(59 * time.Minute)
		w.want("", "")
		w.add("Approved", "2")
		w.work(time.Second)
		w.want("BadPay", "{}")
	})
	t.Run("an answer after the failure counts", func(t *testing.T) {
		w := failedWorld(t, approved)
		w.add("Approved", "1")
		w.work(day)
		w.rerun(api.ProcessCommand{}, "runs again")
		w.work(time.Minute)
		w.want("BadPay", "{}")
	})
	t.Run("a sleep before the failed step is over", func(t *testing.T) {
		w := failedWorld(t, func(p calls) { sleep(p, 30*day); p.do("BadPay", nil) })
		w.rerun(api.ProcessCommand{}, "runs again")
		w.work(time.Minute)
		w.want("BadPay", "{}")
	})

	twoWays := func(p calls) {
		if p.wait(approval) == "" {
			p.do("PayLess", nil)
		} else {
			p.do("PayAll", nil)
		}
		p.do("BadShip", nil)
	}
	t.Run("a timeout before a payment remains", func(t *testing.T) {
		w := failedWorld(t, twoWays)
		w.add("Approved", "1")
		w.rerun(api.ProcessCommand{}, "runs again. It keeps the timeout of the wait Approved, PayLess")
		w.work(day)
		w.want("PayLess BadShip", "{}")
	})
	t.Run("an answer before a payment remains", func(t *testing.T) {
		w := failedWorld(t, twoWays, "Approved")
		w.rejectsRerun(api.ProcessCommand{Repeat: []string{"Approved"}}, "the effect of a later step remains")
	})
}

func TestRerun_HandledFailureRemains(t *testing.T) {
	w := failedWorld(t, func(p calls) {
		if p.(*run).step(api.ProcessStep{Type: "BadCard"}, "Card").Failure != nil {
			p.do("Invoice", nil)
		}
		p.do("BadShip", nil)
	})
	w.rerun(api.ProcessCommand{}, "runs again. It keeps the failure of BadCard, Invoice")
	w.work(day)
	w.want("Invoice BadShip", "{}")
}

// Without strict replay too, code that leaves the path to a kept step runs no other step.
func TestRerun_OtherPathIsRefused(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	w.deploy(func(p calls) {
		p.do("Reserve", nil)
		p.do("PayOtherwise", nil)
	})
	w.mustTell(api.CommandRerun, undoesReserve)
	w.work(day)
	w.want("Reserve Pay UnReserve Reserve", "")
	if why := w.backlog().Why; !strings.Contains(why, "without the step Pay") {
		t.Errorf("the workflow is parked because %q, want the skipped step", why)
	}
}

func TestRerun_PartlyCompensatedLoop(t *testing.T) {
	w := failedWorld(t, func(p calls) {
		p.do("Pay", 1)
		p.do("Pay", 2)
		p.(*run).undo = []string{"Refund"}
		p.do("BadShip", nil)
	})
	command := api.ProcessCommand{Undoes: map[string][]string{"Refund": {"Pay"}}}
	w.rejectsRerun(command, "2 of Pay but only 1 of Refund")
	command.Repeat = []string{"Pay"}
	w.mustTell(api.CommandRerun, command)
	w.work(day)
	w.want("Pay(1) Pay(2) Refund Pay(1) Pay(2) BadShip", "{}")
}

// The second payment may have had its effect before it failed, and the only refund does not cover both.
func TestRerun_FailedStepInLoop(t *testing.T) {
	w := newWorld(t, func(p calls) {
		p.do("BadPay", 1)
		p.(*run).undo = []string{"Refund"}
		p.do("BadPay", 2)
	})
	w.beforeEffect = func(_, _ string) { w.isFixed = len(w.effects) == 0 }
	w.work(day)
	command := api.ProcessCommand{Undoes: map[string][]string{"Refund": {"BadPay"}}}
	w.rejectsRerun(command, "2 of BadPay but only 1 of Refund")
	command.Repeat = []string{"BadPay"}
	w.rerun(command, "runs again. It repeats BadPay if the code gets there")
}

func TestRerun_UnrecordedNames(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	command := api.ProcessCommand{Undoes: map[string][]string{"UnReserve": {"Reserve", "Pya"}, "Refund": {"Pay"}}}
	w.rejectsRerun(command, "nothing named Pya that")

	check := command
	check.CheckNames = true
	check.Repeat = []string{"BadShip", "Mail"}
	before := len(w.Log)
	got := *w.mustTell(api.CommandRerun, check).Unrecorded
	if want := []string{"Mail", "Pya", "Refund"}; !slices.Equal(got, want) || len(w.Log) > before {
		t.Errorf("the check returns %v and appends %d events, want %v and none", got, len(w.Log)-before, want)
	}

	command.AllowUnrecorded = true
	w.rerun(command, "runs again. It keeps Pay. It repeats Reserve if the code gets there. It has recorded nothing named Pya")
}

func TestRerun_ContinuesTrace(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	ended := w.last()
	w.mustTell(api.CommandRerun, undoesReserve)
	for _, e := range w.Log[len(w.Log)-2:] {
		if e.CausationID != ended.ID || e.CorrelationID != ended.CorrelationID || e.CorrelationID == "" {
			t.Errorf("%s has the causation ID %q and the correlation ID %q, want %q and %q", e.Type, e.CausationID, e.CorrelationID, ended.ID, ended.CorrelationID)
		}
	}
}

func TestRerun_AfterRestart(t *testing.T) {
	w := failedWorld(t, func(p calls) {
		r := p.(*run)
		if r.begun.Type == "Placed" {
			p.do("Pay", "first")
			r.send(api.ProcessReport{Restarts: &api.ProcessRestart{State: []byte("2")}})
		}
		p.do("Pay", string(r.begun.Data))
		p.do("BadShip", string(r.begun.Data))
	})
	w.rerun(api.ProcessCommand{}, "runs again. It keeps Pay")
	w.work(day)
	w.want("Pay(first) Pay(2) BadShip(2)", "{}")
}

func TestRerun_KeepsMarkersOfItsPath(t *testing.T) {
	marked := func(p calls, name string) bool {
		r := p.(*run)
		r.asked[name]++
		if _, known := r.changes[name]; !known {
			r.changes = r.send(api.ProcessReport{Reaches: &api.ProcessChange{Name: name}}).Changes
		}
		_, isTrue := r.changes[name]
		return isTrue
	}
	w := newWorld(t, func(p calls) {
		p.do("Reserve", nil)
		p.do("Pay", marked(p, "before"))
		p.do("Reserve", nil)
		p.do("BadShip", marked(p, "after"))
	})
	w.strict = true
	w.reportsCompensations = true
	w.isFinal = func(typ string) bool { return typ != "Reserve" }
	w.work(day)
	w.isFixed = true
	w.mustTell(api.CommandRerun, undoesReserve)
	w.work(day)
	w.want("Reserve Pay(true) Reserve UnReserve UnReserve Reserve Reserve BadShip(true)", "{}")
}

// Nothing of the new branch remains in effect, so either version of the code may run the workflow again.
func TestRerun_NamesDroppedMarkers(t *testing.T) {
	w := newWorld(t, func(p calls) {
		if fromNowOn(p, "reserve") {
			p.do("Reserve", nil)
		}
		p.do("BadShip", nil)
	})
	w.strict = true
	w.reportsCompensations = true
	w.work(day)
	w.isFixed = true
	w.rerun(undoesReserve, "runs again. It repeats Reserve if the code gets there. It drops the marker reserve, so older code can take the old branch")
	w.deploy(func(p calls) { p.do("BadShip", nil) })
	w.work(day)
	w.want("Reserve UnReserve BadShip", "{}")
}

func TestRerun_OldWorkerCannotReuseKey(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	w.mustTell(api.CommandRerun, undoesReserve)
	w.ignoresKeyNames = true
	w.work(time.Minute)
	w.want("Reserve Pay UnReserve", "")
	w.ignoresKeyNames = false
	w.work(time.Minute)
	w.want("Reserve Pay UnReserve Reserve BadShip", "{}")
}

func TestRerun_OnlyAfterFailure(t *testing.T) {
	sleeps := func(p calls) { sleep(p, day) }
	w := newWorld(t, sleeps)
	w.cancel()
	w.work(time.Hour)
	w.rejectsRerun(api.ProcessCommand{}, "was cancelled")

	w = newWorld(t, sleeps)
	w.work(time.Hour)
	w.mustTell(api.CommandEnd, api.ProcessCommand{Reason: "stop"})
	w.rejectsRerun(api.ProcessCommand{}, "only a failed workflow")
}

func TestRerun_NeedsItsHistory(t *testing.T) {
	function := func(p calls) {
		p.wait(api.ProcessWait{For: []string{"Approved"}})
		reservePayShip(p)
	}
	removals := map[string]func(*event.Event){
		"erased":  func(e *event.Event) { e.Data, e.Meta, e.Erased = nil, nil, true },
		"deleted": func(e *event.Event) { e.Stream, e.Type = "", "" },
	}
	for how, remove := range removals {
		for _, typ := range []string{"Placed", "Approved", "fulfil.Begun", "Pay"} {
			if how == "deleted" && typ == "Pay" { // only the beginning of a stream can be deleted
				continue
			}
			t.Run(typ+" is "+how, func(t *testing.T) {
				find := func(w *world) *event.Event {
					return &w.Log[slices.IndexFunc(w.Log, func(e event.Event) bool { return e.Type == typ })]
				}
				w := failedWorld(t, function, "Approved")
				remove(find(w))
				w.rejectsRerun(undoesReserve, "erased or deleted")

				w = failedWorld(t, function, "Approved")
				w.mustTell(api.CommandRerun, undoesReserve)
				if tags, err := w.needs().Data(t.Context(), &w.group, find(w)); len(tags) != 1 || err != nil {
					t.Errorf("the workflows that need the event are %v, %v, want the rerun", tags, err)
				}
				remove(find(w))
				w.work(day)
				w.want("Reserve Pay UnReserve", "")
				if len(w.backlog().Parked) == 0 {
					t.Error("the rerun is not parked")
				}
			})
		}
	}
}

func TestRerun_ImportedHistory(t *testing.T) {
	w := failedWorld(t, reservePayShip)
	// After an import, the position at which the workflow began holds the start of another one.
	w.Log[slices.IndexFunc(w.Log, func(e event.Event) bool { return e.Type == "Placed" })].Tags = []string{"order:2"}
	w.rejectsRerun(undoesReserve, "its history was imported")
}
