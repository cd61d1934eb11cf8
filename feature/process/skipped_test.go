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
		"restarts":        func(p calls) { p.(*run).send(api.ProcessReport{Restarts: &api.ProcessRestart{}}) },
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

func forever(f func()) {
	for {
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
