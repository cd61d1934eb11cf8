package process_test

import (
	"testing"
	"time"
)

// payBy returns a function that pays by card or by bank, and then ships once the payment is confirmed.
func payBy(usesCard func(calls) bool) func(calls) {
	return func(p calls) {
		p.do("Opened", nil)
		if usesCard(p) {
			p.do("Card", nil)
		} else {
			p.do("Bank", nil)
		}
		p.wait(payment)
		p.do("Shipped", nil)
	}
}

var (
	byBank   = payBy(func(calls) bool { return false })
	byCard   = payBy(func(calls) bool { return true })
	byMarker = payBy(func(p calls) bool { return fromNowOn(p, "card") })
)

// forBothModes runs test for a strict and for an ordinary workflow.
func forBothModes(t *testing.T, name string, function func(calls), test func(*world)) {
	for mode, strict := range map[string]bool{"strict": true, "not strict": false} {
		t.Run(name+"/"+mode, func(t *testing.T) {
			w := newWorld(t, function)
			w.strict = strict
			w.reportsCompensations = true
			test(w)
		})
	}
}

// One release makes a change without a marker, and the next one adds it.
func TestMarker_Forgotten(t *testing.T) {
	changes := func(isNew func(calls, string) bool) map[string]func(calls) {
		finish := func(p calls) { p.wait(payment); p.fail("rejected") }
		when := func(p calls, name string) {
			if isNew(p, name) {
				p.do(name, nil)
			}
		}
		return map[string]func(calls){
			"A UnA":                   func(p calls) { when(p, "A"); finish(p) },
			"A Kept B UnB UnKept UnA": func(p calls) { when(p, "A"); p.do("Kept", nil); when(p, "B"); finish(p) },
			"Outer Inner UnInner UnOuter": func(p calls) {
				if isNew(p, "outer") {
					p.do("Outer", nil)
					when(p, "Inner")
				}
				finish(p)
			},
			"New UnNew": func(p calls) {
				if isNew(p, "new") {
					p.do("New", nil)
				} else {
					p.do("Old", nil)
				}
				finish(p)
			},
			"": func(p calls) {
				if isNew(p, "limit") {
					finish(p)
				}
				p.do("Refunded", nil)
			},
		}
	}
	marked := changes(fromNowOn)
	for effects, unmarked := range changes(func(calls, string) bool { return true }) {
		forBothModes(t, effects, unmarked, func(w *world) {
			w.work(0)
			w.deploy(marked[effects])
			w.add("Paid", "1")
			w.work(0)
			w.want(effects, rejected)
		})
	}
}

// The code from before the marker has recorded that branch, so it may still continue.
func TestMarker_ForgottenAndRolledBack(t *testing.T) {
	forBothModes(t, "", byCard, func(w *world) {
		w.work(0)
		w.deploy(byMarker)
		w.add("Signed", "1")
		w.work(0)
		w.deploy(byCard)
		w.add("Paid", "1")
		w.work(0)
		w.want("Opened Card Shipped", "{}")
	})
}

// Once a workflow has continued in a marker's old branch, a history that happens to fit the new branch does not change that.
func TestMarker_StaysFalse(t *testing.T) {
	sell := func(p calls, checksAll bool) {
		isSale := fromNowOn(p, "sale")
		p.wait(payment)
		p.do("Quoted", isSale)
		if isSale || checksAll {
			p.wait(approval)
		}
		p.do("Charged", isSale)
	}
	w := newWorld(t, func(p calls) { p.wait(payment) })
	w.strict = true
	w.reportsCompensations = true
	w.work(0)
	w.deploy(func(p calls) { sell(p, true) })
	w.add("Paid", "1")
	w.work(0)
	w.deploy(func(p calls) { sell(p, false) })
	w.add("Approved", "true")
	w.wantRefused("without the wait approval")
}

// Without strict replay, a step in the old branch may be meant for the workflows that have passed that point.
func TestMarker_StepForOlderWorkflows(t *testing.T) {
	w := newWorld(t, byBank)
	w.reportsCompensations = true
	w.work(0)
	w.deploy(func(p calls) {
		if !fromNowOn(p, "migrated") {
			p.do("Migrated", nil)
		}
		byBank(p)
	})
	w.add("Paid", "1")
	w.work(0)
	w.want("Opened Bank Migrated Shipped", "{}")
}

// Without strict replay, a deploy may remove a step, whatever the new branch of an unrelated marker does.
func TestMarker_ExplainsNothing(t *testing.T) {
	for _, newBranch := range []func(calls){func(p calls) { p.do("Bonus", nil) }, func(calls) { throw() }} {
		w := newWorld(t, byBank)
		w.reportsCompensations = true
		w.work(0)
		w.deploy(func(p calls) {
			if fromNowOn(p, "bonus") {
				newBranch(p)
			}
			p.do("Opened", nil)
			p.wait(payment)
			p.do("Shipped", nil)
		})
		w.add("Paid", "1")
		w.work(time.Hour)
		w.want("Opened Bank Shipped", "{}")
	}
}

// Code that lacks a recorded marker and its step may be a rollback. Without strict replay, it may also have dropped them deliberately.
func TestMarker_MissingFromCode(t *testing.T) {
	withoutPayment := func(p calls) { p.do("Opened", nil); p.wait(payment); p.do("Shipped", nil) }
	forBothModes(t, "", byMarker, func(w *world) {
		w.work(0)
		w.deploy(withoutPayment)
		w.add("Paid", "1")
		if w.strict {
			w.wantRefused("the marker card")
			return
		}
		w.work(0)
		w.want("Opened Card Shipped", "{}")
	})
}

// A step that is inserted well before a marker needs no dry run, so the function may depend on its result.
func TestMarker_InsertionBeforeIt(t *testing.T) {
	w := newWorld(t, byMarker)
	w.reportsCompensations = true
	w.work(0)
	w.deploy(func(p calls) {
		if p.do("Checked", nil); len(w.effects) < 3 {
			throw()
		}
		byMarker(p)
	})
	w.add("Signed", "1")
	w.work(0)
	w.want("Opened Card Checked", "")
}
