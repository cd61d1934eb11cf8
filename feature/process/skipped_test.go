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
	if got := w.backlog().Why; !strings.Contains(got, reason) {
		w.t.Fatalf("parked for %q, want %q", got, reason)
	}
}

func TestSkipped_Rejection(t *testing.T) {
	for name, old := range map[string]func(calls){
		"pays":            refundAtOnce,
		"pays and waits":  func(p calls) { refundAtOnce(p); p.wait(payment) },
		"ends":            func(calls) {},
		"fails":           func(p calls) { p.fail("no funds") },
		"restarts":        restartOnce,
		"throws on null":  func(p calls) { refundAtOnce(p); panic(leaving{How: api.LeaveRetry, Reason: "TypeError"}) },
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
	_, applies := p.(*run).send(api.ProcessReport{Reaches: &api.ProcessChange{Name: name}}).Changes[name]
	return applies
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

// New code stores a version marker and crashes. Old code continues, and new code must then follow its path.
func TestStrict_MarkerOvertakenByOldCode(t *testing.T) {
	next := func(p calls) {
		if fromNowOn(p, "check") {
			panic(crash)
		}
		refund(p)
	}
	w := newWorld(t, next)
	w.strict = true
	w.turn(w.Clock)
	w.deploy(refund)
	w.work(0)
	w.deploy(next)
	w.add("Approved", "true")
	w.turn(w.Clock)
	w.want("Refunded", "{}")
}
