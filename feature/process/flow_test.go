package process_test

import (
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
)

const cancelled = `{"failure":"cancelled"}`

// shop is a workflow that charges a customer, waits up to a day for the payment, and ships.
func shop(p calls) {
	p.do("Charged", nil)
	p.wait(api.ProcessWait{For: []string{"Paid"}, Limit: "24h"})
	p.do("Shipped", nil)
	p.do("Mailed", nil)
}

// at returns a hook that calls f in steps of the given type.
func at(step string, f func()) func(key, typ string) {
	return func(_, typ string) {
		if typ == step {
			f()
		}
	}
}

func TestCancel_TakesPrecedence(t *testing.T) {
	for name, before := range map[string]func(*world){
		"while it sleeps":           func(*world) {},
		"after its time has passed": func(w *world) { w.idle(2 * day) },
		"after its event has come":  func(w *world) { w.add("Paid", "1") },
		"while a step retries": func(w *world) {
			w.beforeEffect = at("Shipped", func() { panic(busy) })
			w.work(2 * day)
			w.beforeEffect = at("", nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, shop)
			w.work(0)
			before(w)
			w.must(w.Add(event.Event{Stream: "fulfil", Type: "fulfil.Woken", Tags: []string{tag}, Data: []byte(`{"cancel":"cancelled"}`)}))
			w.work(day)
			w.want("Charged UnCharged", cancelled)
		})
	}
}

func TestCancel_InStep(t *testing.T) {
	for step, want := range map[string][2]string{
		"Shipped": {"Charged Shipped UnShipped UnCharged", cancelled},
		"Mailed":  {"Charged Shipped Mailed", "{}"},
	} {
		w := newWorld(t, shop)
		w.afterEffect = at(step, func() {
			if answer := w.cancel(); answer.State != api.ProcessRunning || !strings.Contains(answer.Done, "ends as usual") {
				t.Errorf("%+v", answer)
			}
		})
		w.work(2 * day)
		w.want(want[0], want[1])
	}
}

// A workflow is cancelled after its worker crashed in a step. An operator must supply the step's outcome, because repeating it
// could cause its effect, and skipping it could omit its compensation.
func TestCancel_AfterCrash(t *testing.T) {
	for want, says := range map[string]api.ProcessCommand{"Charged UnCharged": {Result: []byte("1")}, "Charged": {NotDone: true}} {
		w := newWorld(t, shop)
		w.afterEffect = at("Charged", func() { panic(crash) })
		w.turn(w.Clock)
		w.cancel()
		if w.work(day); !strings.Contains(w.backlog().Why, "nobody knows whether Charged has happened") {
			t.Fatalf("%+v", w.backlog())
		}
		w.mustTell(api.CommandRetry, says)
		w.work(0)
		w.want(want, cancelled)
	}
}

func TestCancel_BeforeRestart(t *testing.T) {
	w := newWorld(t, func(p calls) {
		p.do("Charged", nil)
		p.(*run).send(api.ProcessReport{Restarts: &api.ProcessRestart{}})
	})
	w.afterEffect = at("Charged", func() { w.cancel() })
	w.work(0)
	w.want("Charged UnCharged", cancelled)
}

func TestCancel_InsertedStep(t *testing.T) {
	w := newWorld(t, shop)
	w.work(0)
	w.deploy(func(p calls) { p.do("Greeted", nil); shop(p) })
	w.cancel()
	if w.work(0); !strings.Contains(w.backlog().Why, "is cancelled, and a new version of the program does Greeted") {
		t.Fatalf("%+v", w.backlog())
	}
	w.mustTell(api.CommandRetry, api.ProcessCommand{NotDone: true})
	w.work(0)
	w.want("Charged Greeted UnCharged UnGreeted", cancelled)
}

// A deploy inserts an operation before the point at which the workflow reads the time. The replay must read the same time,
// because all its dates derive from it.
func TestInserted_PreservesWorkflowTime(t *testing.T) {
	monthly := func(p calls) {
		start := p.now()
		for month := range 12 {
			p.do("Charged", nil)
			sleepUntil(p, start.AddDate(0, month+1, 0))
		}
	}
	for name, added := range map[string]func(calls){
		"a step":               func(p calls) { p.do("Greeted", nil) },
		"a wait that is over":  func(p calls) { p.wait(api.ProcessWait{For: []string{"Signed"}}) },
		"a sleep that is over": func(p calls) { sleep(p, time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p calls) { p.do("Opened", nil); monthly(p) })
			w.add("Signed", "1")
			w.work(160 * day)
			w.deploy(func(p calls) { p.do("Opened", nil); added(p); monthly(p) })
			w.work(206 * day)
			if n := strings.Count(strings.Join(w.effects, " "), "Charged"); n != 12 || w.ending() != "{}" {
				t.Errorf("%d charges in the year, and the end %q: %v", n, w.ending(), w.Problems())
			}
		})
	}
}

// A step that a deploy has inserted does not advance the workflow's clock. A sleep after it must still last its full duration.
func TestInserted_SleepAfterStep(t *testing.T) {
	rest := func(p calls) { p.do("Opened", nil); p.wait(api.ProcessWait{For: []string{"Paid"}}) }
	w := newWorld(t, rest)
	w.work(10 * day)
	w.deploy(func(p calls) { p.do("Warned", nil); sleep(p, 3*day); p.do("Blocked", nil); rest(p) })
	w.add("Signed", "1")
	w.work(2 * day)
	w.want("Opened Warned", "")
	w.work(day)
	w.want("Opened Warned Blocked", "")
}

func TestRow_WaitFollowsLogOrder(t *testing.T) {
	set := func(w *world, state []byte) { w.must(w.SetRow("invoices", "7", state)) }
	for name, test := range map[string]struct {
		away func(*world)
		want string
	}{
		"in time":      {func(w *world) { set(w, []byte("1")); w.idle(day) }, "Saw(1)"},
		"for a moment": {func(w *world) { set(w, []byte("1")); set(w, nil) }, "Saw(1)"},
		"too late":     {func(w *world) { w.idle(day); set(w, []byte("1")) }, "Saw()"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p calls) {
				p.do("Saw", p.wait(api.ProcessWait{Row: &api.ProcessRow{Projection: "invoices", Key: "7"}, Limit: "1h"}))
			})
			set(w, []byte("0")) // the row changes before the wait begins
			set(w, nil)
			w.work(0)
			test.away(w)
			w.work(day)
			w.want(test.want, "{}")
		})
	}
}

// The workflow is on day 10 of a 30-day trial, followed by a charge and a month's sleep. After a deploy, names keep the
// sleeps from being confused.
func TestNamedSleeps(t *testing.T) {
	program := func(lines ...string) func(calls) {
		return func(p calls) {
			for _, line := range lines {
				if name, limit, isSleep := strings.Cut(line, ":"); isSleep {
					p.wait(api.ProcessWait{Name: name, Limit: limit})
				} else {
					p.do(line, p.(*run).Clock.YearDay()-1)
				}
			}
		}
	}
	for name, test := range map[string]struct {
		next []string
		want string
	}{
		"a shorter one":          {[]string{"trial:14d", "Charged", "month:30d", "Renewed"}, "Charged(30) Renewed(60)"},
		"a longer one":           {[]string{"trial:40d", "Charged", "month:30d", "Renewed"}, "Charged(30) Renewed(60)"},
		"a shorter one is added": {[]string{"tips:14d", "Tips", "trial:30d", "Charged", "month:30d", "Renewed"}, "Tips(14) Charged(30) Renewed(60)"},
		"an odd one is added":    {[]string{"tips:336h0.5s", "Tips", "trial:30d", "Charged", "month:30d", "Renewed"}, "Tips(24) Charged(30) Renewed(60)"},
		"the names are removed":  {[]string{":30d", "Charged", ":30d", "Renewed"}, "Charged(30) Renewed(60)"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, program("trial:30d", "Charged", "month:30d", "Renewed"))
			w.work(10 * day)
			w.deploy(program(test.next...))
			w.add("Signed", "1")
			w.work(100 * day)
			w.want(test.want, "{}")
		})
	}
}

// A wait that a deploy has inserted does not take the event recorded for a wait with another name.
func TestNamedWaits(t *testing.T) {
	paid := func(p calls, name string) { p.do(name, p.wait(api.ProcessWait{For: []string{"Paid"}, Name: name})) }
	rest := func(p calls) { paid(p, "Price"); p.wait(api.ProcessWait{For: []string{"Signed"}}) }
	w := newWorld(t, rest)
	w.add("Paid", "90")
	w.work(0)
	w.deploy(func(p calls) { paid(p, "Fee"); rest(p) })
	w.add("Paid", "5")
	w.add("Signed", "1")
	w.work(0)
	w.want("Price(90) Fee(5)", "{}")
}

// Moving the consumer group's position does not wake a workflow whose awaited event has not arrived.
func TestSeek_DoesNotWakeIdleWorkflow(t *testing.T) {
	w := newWorld(t, shop)
	w.work(0)
	w.add("Signed", "1")
	before := len(w.Log)
	if w.seek(); len(w.Log) != before {
		t.Errorf("it was woken")
	}
}

// An event is parked (dead-lettered) because workers kept crashing in a step. An operator's retry resets its attempt count, but
// the step's outcome must still count as unknown.
func TestCancel_AfterLastAttempt(t *testing.T) {
	w := newWorld(t, shop)
	w.afterEffect = at("Charged", func() { panic(crash) })
	w.turn(w.Clock)
	w.Expire()
	w.cancel()
	w.mustTell(api.CommandRetry, api.ProcessCommand{})
	if w.work(day); !strings.Contains(w.backlog().Why, "nobody knows whether Charged has happened") {
		t.Errorf("%+v, and the end %s", w.backlog(), w.ending())
	}
}

// A worker crashes while compensating a cancelled workflow, and a deploy then adds a step. An operator supplies that step's
// result, so that compensation can finish without running it.
func TestCancel_InsertedStepAfterCompensation(t *testing.T) {
	w := newWorld(t, func(p calls) { p.do("Opened", nil); shop(p) })
	w.work(0)
	w.cancel()
	w.beforeEffect = at("UnOpened", func() { panic(crash) })
	w.turn(w.Clock)
	w.beforeEffect = at("", nil)
	w.deploy(func(p calls) { p.do("Opened", nil); p.do("Charged", nil); p.do("Checked", nil); sleep(p, day) })
	w.work(0)
	w.mustTell(api.CommandRetry, api.ProcessCommand{Result: []byte("null")})
	w.work(0)
	w.want("Opened Charged UnCharged UnChecked UnOpened", cancelled)
}

// A workflow waits for a condition on a projection row that cannot be evaluated. The wait times out before an operator repairs
// the row.
func TestRow_RepairedAfterTimeout(t *testing.T) {
	w := newWorld(t, func(p calls) {
		p.do("Saw", p.wait(api.ProcessWait{Row: &api.ProcessRow{Projection: "invoices", Key: "7"}, Limit: "1h"}))
	})
	w.work(0)
	w.must(w.SetRow("invoices", "7", []byte(`"broken"`)))
	if w.work(day); len(w.backlog().Parked) == 0 {
		t.Fatal("no person is asked")
	}
	w.must(w.SetRow("invoices", "7", nil))
	w.mustTell(api.CommandRetry, api.ProcessCommand{})
	w.work(day)
	w.want("Saw()", "{}")
}
