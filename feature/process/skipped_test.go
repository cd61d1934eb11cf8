package process_test

import (
	"strings"
	"testing"
	"time"

	"cairn/client/api"
)

const rejected = `{"failure":"rejected"}`

var approval = api.ProcessWait{Name: "approval", For: []string{"Approved"}, Limit: "24h"}

// refund pays only after an approval. refundAtOnce is the version whose threshold requires none.
func refund(p calls) {
	if p.wait(approval) != "true" {
		p.fail("rejected")
	}
	refundAtOnce(p)
}

func refundAtOnce(p calls) { p.do("Refunded", nil) }

// wantRefused checks that the workflow is first retried and then parked, for the given reason.
func (w *world) wantRefused(reason string) {
	w.t.Helper()
	w.work(time.Minute)
	if b := w.backlog(); !b.Delayed {
		w.t.Fatalf("backlog after a minute = %+v, want a retry; effects %v, end %q", b, w.effects, w.ending())
	}
	w.work(2 * time.Hour)
	w.wantParked(reason)
}

func (w *world) wantParked(reason string) {
	w.t.Helper()
	if got := w.backlog().Why; !strings.Contains(got, reason) {
		w.t.Fatalf("parked for %q, want %q", got, reason)
	}
}

func TestSkipped_Rejection(t *testing.T) {
	for name, old := range map[string]func(calls){
		"pays":            refundAtOnce,
		"pays and waits":  func(p calls) { refundAtOnce(p); p.wait(payment) },
		"waits and pays":  func(p calls) { p.wait(payment); refundAtOnce(p) },
		"ends":            func(calls) {},
		"fails":           func(p calls) { p.fail("no funds") },
		"restarts":        restartOnce,
		"throws on null":  func(p calls) { refundAtOnce(p); throw() },
		"pays for ever":   func(p calls) { forever(func() { refundAtOnce(p) }) },
		"sleeps for ever": func(p calls) { refundAtOnce(p); forever(func() { sleep(p, day) }) },
	} {
		for state, consumed := range map[string]bool{"arrived": false, "consumed": true} {
			t.Run(name+"/"+state, func(t *testing.T) {
				w := newWorld(t, func(p calls) { p.wait(approval); panic(crash) })
				w.work(5 * time.Hour)
				w.add("Approved", "false")
				if consumed {
					w.turn(w.Clock)
				}
				w.deploy(old)
				w.wantRefused("Approved")
				w.deploy(refund)
				w.mustTell(api.CommandRetry, api.ProcessCommand{})
				w.work(0)
				w.want("", rejected)
			})
		}
	}
}

func restartOnce(p calls) {
	if r := p.(*run); r.begun.Type == definition.Begins {
		r.send(api.ProcessReport{Restarts: &api.ProcessRestart{}})
	}
}

// forever repeats f more often than a dry run allows. It is bounded, so that a failing test ends.
func forever(f func()) {
	for range 100 {
		f()
	}
}

// Steps that are inserted before the wait look like the payment at first, but need neither an operator nor a delay.
func TestSkipped_InsertedStepsRun(t *testing.T) {
	w := newWorld(t, refund)
	w.work(time.Hour)
	w.deploy(func(p calls) {
		p.do("Authorised", nil)
		p.wait(payment)
		p.do("OnceChecked", nil)
		refund(p)
	})
	w.add("Paid", "1")
	w.add("Approved", "true")
	w.work(0)
	w.want("Authorised OnceChecked Refunded", "{}")
}

// doFinal runs a step that has no compensation.
func doFinal(p calls, typ string) { p.(*run).step(api.ProcessStep{Type: typ}, typ) }

func fromNowOn(p calls, name string) bool {
	r := p.(*run)
	n := r.asked[name]
	r.asked[name]++
	if _, known := r.changes[name]; !known {
		r.changes = r.send(api.ProcessReport{Reaches: &api.ProcessChange{Name: name, N: n}}).Changes
	}
	first, known := r.changes[name]
	return known && n >= first
}

func TestSkipped_Compensation(t *testing.T) {
	old := func(p calls) { p.do("Opened", nil); refund(p) }
	authorises := func(p calls) { p.do("Authorised", nil); old(p) }
	for name, test := range map[string]struct {
		fail func(*world)
		end  string
	}{
		"timeout":      {func(w *world) { w.idle(day) }, rejected},
		"rejection":    {func(w *world) { w.idle(5 * time.Hour); w.add("Approved", "false") }, rejected},
		"cancellation": {func(w *world) { w.cancel() }, cancelled},
	} {
		for reason, reports := range map[string]bool{"the step Authorised": false, "the compensation UnAuthorised": true} {
			t.Run(name+"/"+reason, func(t *testing.T) {
				w := newWorld(t, authorises)
				w.reportsCompensations = reports
				w.work(0)
				w.deploy(old)
				test.fail(w)
				w.wantRefused("fails without " + reason)
				w.deploy(authorises)
				w.mustTell(api.CommandRetry, api.ProcessCommand{})
				w.work(0)
				w.want("Authorised Opened UnOpened UnAuthorised", test.end)
			})
		}
	}
}

// These changes lose no event and no compensation, so only a strict workflow requires their declaration. It does so even after a rollback to
// code without the option.
func TestStrict_RequiresDeclaration(t *testing.T) {
	original := func(p calls) { doFinal(p, "Logged"); refund(p) }
	noWait := func(p calls) { doFinal(p, "Logged"); refundAtOnce(p) }
	timeout := func(w *world) { w.idle(day) }
	otherEvent := func(w *world) { w.add("Signed", "1") }
	for name, test := range map[string]struct {
		next              func(calls)
		wake              func(*world)
		removed, inserted []string
		effects, end      string
	}{
		"timed-out wait": {noWait, timeout, []string{"approval"}, nil, "Logged Refunded", "{}"},
		"pending wait":   {noWait, otherEvent, []string{"approval"}, nil, "Logged Refunded", "{}"},
		"early end":      {func(calls) {}, otherEvent, []string{"Logged", "approval"}, nil, "Logged", "{}"},
		"removed step":   {refund, timeout, []string{"Logged"}, nil, "Logged", rejected},
		"inserted step":  {func(p calls) { doFinal(p, "New"); original(p) }, timeout, nil, []string{"New"}, "Logged New", rejected},
		"inserted wait":  {func(p calls) { sleep(p, 2*day); original(p) }, timeout, nil, []string{"sleep"}, "Logged", rejected},
	} {
		for _, declarer := range []string{"not strict", "operator", "code"} {
			if declarer == "code" && test.removed == nil {
				continue
			}
			t.Run(name+"/"+declarer, func(t *testing.T) {
				w := newWorld(t, original)
				w.reportsCompensations = true
				w.strict = declarer != "not strict"
				w.work(0)
				w.strict = false
				w.deploy(test.next)
				test.wake(w)
				switch declarer {
				case "operator":
					w.wantRefused("without the")
					w.mustTell(api.CommandRetry, api.ProcessCommand{Removed: test.removed, Inserted: test.inserted})
				case "code":
					w.removed = test.removed
				}
				w.work(2 * day)
				w.want(test.effects, test.end)
			})
		}
	}
}

// A worker of release 0.8 reports no compensations in advance. It may still skip a step, unless the workflow then fails.
func TestSkipped_StepByEarlierWorker(t *testing.T) {
	w := newWorld(t, func(p calls) { doFinal(p, "Logged"); refund(p) })
	w.reportsCompensations = false
	w.work(0)
	w.deploy(refund)
	w.add("Approved", "true")
	w.work(0)
	w.want("Logged Refunded", "{}")
}

func TestSkipped_TypeOfPendingWait(t *testing.T) {
	w := newWorld(t, func(p calls) { p.wait(api.ProcessWait{For: []string{"Paid", "Signed"}}) })
	w.work(0)
	w.deploy(func(p calls) { p.wait(payment) })
	w.add("Signed", "1")
	w.add("Paid", "1")
	w.wantRefused("without the event Signed")
	w.mustTell(api.CommandRetry, api.ProcessCommand{Removed: []string{"Signed"}})
	w.work(0)
	w.want("", "{}")
}

func TestSkipped_EarlyEndAfterCancellation(t *testing.T) {
	w := newWorld(t, shop)
	w.work(0)
	w.deploy(func(p calls) { p.do("Charged", nil) })
	w.cancel()
	w.wantRefused("ends without the wait Paid")
}

func waitFor(p calls, types ...string) string { return p.wait(api.ProcessWait{For: types}) }

func TestStrict_RequiresMarker(t *testing.T) {
	sell := func(p calls, isSale bool) { p.do("Quoted", isSale); p.wait(payment); p.do("Charged", isSale) }
	sale := func(p calls) { sell(p, fromNowOn(p, "sale")) }
	for _, reports := range []bool{false, true} {
		w := newWorld(t, sale)
		w.strict = true
		w.reportsCompensations = true
		w.work(0)
		w.strict = false
		w.reportsCompensations = reports
		w.deploy(func(p calls) { sell(p, false) })
		w.add("Paid", "1")
		w.wantRefused("without the marker sale")
		w.deploy(func(p calls) { sell(p, true) })
		w.mustTell(api.CommandRetry, api.ProcessCommand{Removed: []string{"sale"}})
		w.work(0)
		w.want("Quoted(true) Charged(true)", "{}")
	}
}

func TestStrict_MarkerOfEarlierClient(t *testing.T) {
	w := newWorld(t, func(p calls) { p.wait(payment); p.do("Charged", fromNowOn(p, "sale")) })
	w.strict = true
	w.work(0)
	w.strict = false
	w.add("Paid", "1")
	w.work(0)
	w.want("Charged(true)", "{}")
}

func TestMarker_AfterStartedStep(t *testing.T) {
	for _, strict := range []bool{false, true} {
		w := newWorld(t, func(p calls) { p.do("OnceBank", nil) })
		w.strict = strict
		w.reportsCompensations = true
		w.afterEffect = at("OnceBank", func() { panic(crash) })
		w.turn(w.Clock)
		w.deploy(func(p calls) {
			if fromNowOn(p, "card") {
				p.do("Card", nil)
			} else {
				p.do("OnceBank", nil)
			}
		})
		w.work(0)
		w.mustTell(api.CommandRetry, api.ProcessCommand{Result: []byte("null")})
		w.work(0)
		w.want("OnceBank", "{}")
	}
}

func TestSkipped_LaterWaitSharesType(t *testing.T) {
	for _, test := range []struct{ answer, types, effects, end string }{
		{"Approved", "Signed", "", ""},
		{"Approved", "Paid Signed", "", ""},
		{"Signed", "Paid Signed", "", ""},
		{"Approved", "Approved", "New", "{}"},
		{"Approved", "Paid Signed Approved", "New", "{}"},
	} {
		w := newWorld(t, func(p calls) { waitFor(p, "Approved", "Signed") })
		w.work(0)
		w.deploy(func(p calls) { p.do("New", nil); waitFor(p, strings.Fields(test.types)...) })
		w.add(test.answer, "false")
		w.work(0)
		w.want(test.effects, test.end)
	}
}

// throw exits the function like an exception.
func throw() { panic(leaving{How: api.LeaveRetry, Reason: "TypeError"}) }

func TestSkipped_InsertedWaitSuspends(t *testing.T) {
	for _, onPlaceholder := range []func(calls){func(calls) {}, func(p calls) { p.fail("unsigned") }, func(calls) { throw() }} {
		w := newWorld(t, refund)
		w.work(0)
		w.deploy(func(p calls) {
			if waitFor(p, "Signed") != "true" {
				onPlaceholder(p)
			}
			refund(p)
		})
		w.add("Approved", "true")
		w.work(2 * time.Hour)
		w.add("Signed", "true")
		w.work(0)
		w.want("Refunded", "{}")
	}
}

func TestSkipped_AnswerToAbandonedWait(t *testing.T) {
	ship := func(p calls) { p.do("Shipped", nil); p.wait(payment); p.do("Invoiced", nil) }
	w := newWorld(t, func(p calls) { p.wait(approval); ship(p) })
	w.work(0)
	w.deploy(ship)
	for _, typ := range []string{"Signed", "Approved", "Paid"} {
		w.add(typ, "true")
		w.work(0)
	}
	w.want("Shipped Invoiced", "{}")
}

// Replaying later steps and waits does not prove that an answer is irrelevant, because the function may not have evaluated it yet.
func TestSkipped_AnswerEvaluatedLater(t *testing.T) {
	sign := func(p calls) { doFinal(p, "Asked"); waitFor(p, "Signed") }
	w := newWorld(t, func(p calls) {
		answer := p.wait(approval)
		if sign(p); answer == "true" {
			refundAtOnce(p)
		}
	})
	w.add("Approved", "false")
	w.work(0)
	w.deploy(func(p calls) { sign(p); refundAtOnce(p) })
	w.add("Signed", "true")
	w.wantRefused("without the wait approval")
}

// A wait with a single possible result has decided nothing, so a deploy may delete it once the workflow has continued.
func TestSkipped_PastSignal(t *testing.T) {
	ship := func(p calls) { p.do("Packed", nil); p.wait(payment); p.do("Shipped", nil) }
	signal := api.ProcessWait{For: []string{"Signed"}}
	for name, test := range map[string]struct {
		wait        api.ProcessWait
		data        string
		then        func(calls)
		strict, end bool
	}{
		"signal":        {signal, "{}", ship, false, true},
		"strict":        {signal, "{}", ship, true, false},
		"payload":       {signal, `{"ok":false}`, ship, false, false},
		"timeout":       {api.ProcessWait{For: []string{"Signed"}, Limit: "1h"}, "{}", ship, false, false},
		"two types":     {api.ProcessWait{For: []string{"Signed", "Approved"}}, "{}", ship, false, false},
		"no later step": {signal, "{}", func(p calls) { p.wait(payment); p.do("Shipped", nil) }, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p calls) { p.wait(test.wait); test.then(p) })
			w.strict = test.strict
			w.add("Signed", test.data)
			w.work(0)
			w.deploy(test.then)
			w.add("Paid", "1")
			if !test.end {
				w.wantRefused("without the wait Signed")
				return
			}
			w.work(0)
			w.want("Packed Shipped", "{}")
		})
	}
}

func TestSkipped_CancelWithOldCode(t *testing.T) {
	for _, test := range []struct{ strict, reports bool }{{true, true}, {false, true}, {false, false}} {
		w := newWorld(t, func(p calls) { p.do("Opened", nil); fromNowOn(p, "check"); refund(p) })
		w.strict = test.strict
		w.reportsCompensations = test.reports
		w.work(0)
		w.deploy(func(p calls) { p.do("Opened", nil); refundAtOnce(p) })
		w.add("Approved", "false")
		w.work(time.Minute)
		w.cancel()
		w.work(0)
		if test.reports {
			w.want("Opened UnOpened", cancelled)
		} else if why := w.backlog().Why; !strings.Contains(why, "the wait approval") || strings.Contains(why, "--not-done") {
			t.Errorf("parked for %q, want the skipped wait and no advice to run the step", why)
		}
	}
}

func TestDryRun_Throws(t *testing.T) {
	for _, lapses := range []bool{false, true} {
		w := newWorld(t, refund)
		w.work(0)
		w.deploy(func(p calls) {
			if p.do("Checked", nil); len(w.effects) == 0 {
				throw()
			}
			refund(p)
		})
		w.add("Approved", "true")
		if w.work(0); lapses {
			w.wantRefused("threw an error in a dry run")
		}
		w.mustTell(api.CommandRetry, api.ProcessCommand{Inserted: []string{"Checked"}})
		w.work(0)
		w.want("Checked Refunded", "{}")
	}
}

func TestSkipped_RetriesAndMisspeltRemoval(t *testing.T) {
	w := newWorld(t, refund)
	w.work(0)
	replays := 0
	w.deploy(func(p calls) { replays++; refundAtOnce(p) })
	w.add("Approved", "true")
	if w.wantRefused("approval"); replays < 100 || replays > 150 {
		t.Errorf("%d replays before parking, want 100 to 150", replays)
	}
	if _, err := w.tell(api.CommandRetry, api.ProcessCommand{Removed: []string{"typo"}}); err == nil {
		t.Error("a removal that matches nothing was accepted")
	}
	answer := w.mustTell(api.CommandRetry, api.ProcessCommand{Removed: []string{"typo", "approval"}})
	if !strings.HasSuffix(answer.Done, "nothing named typo") {
		t.Errorf("response = %q, want the unmatched name", answer.Done)
	}
}
