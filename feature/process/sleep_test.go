package process_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
)

var (
	payment = api.ProcessWait{For: []string{"Paid"}}
	stock   = api.ProcessWait{Row: &api.ProcessRow{Projection: "stock", Key: "tea"}}
)

// A deploy removes the last recorded step while no worker runs. The following wait has ended by the time a worker
// returns, and the sleep after it must still last for a full day.
func TestSleep_AfterRemovedStep(t *testing.T) {
	const outage = 3 * day
	for name, rest := range map[string]func(calls){
		"event":            func(p calls) { p.wait(payment); sleep(p, day) },
		"two events":       func(p calls) { p.wait(payment); p.wait(api.ProcessWait{For: []string{"Signed"}}); sleep(p, day) },
		"step, then event": func(p calls) { p.do("New", nil); p.wait(api.ProcessWait{For: []string{"Signed"}}); sleep(p, day) },
		"row":              func(p calls) { p.wait(stock); sleep(p, day) },
		"deadline": func(p calls) {
			p.wait(api.ProcessWait{For: []string{"Approved"}, Limit: p.now().Add(outage).Format(time.RFC3339Nano)})
			sleep(p, day)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p calls) { p.do("Charged", nil); p.do("Checked", nil); panic(crash) })
			w.add("Signed", "1")
			w.turn(w.Clock)
			w.want("Charged Checked", "")
			w.idle(outage)
			w.add("Paid", "1")
			w.must(w.SetRow("stock", "tea", []byte("1")))
			w.deploy(func(p calls) { p.do("Charged", nil); rest(p) })
			if w.work(day - time.Second); w.ending() != "" {
				t.Fatal("the sleep ended early")
			}
			if w.work(2 * time.Second); w.ending() != "{}" {
				t.Fatalf("the sleep did not end: %v", w.Problems())
			}
		})
	}
}

// A wait that a deploy has inserted must not advance the workflow's clock, or the replay could take another branch than the
// recorded one.
func TestWait_InsertedPreservesTime(t *testing.T) {
	w := newWorld(t, func(p calls) { p.do("Discount", nil); panic(crash) })
	w.turn(w.Clock)
	w.idle(3 * day)
	w.add("Paid", "1")
	w.deploy(func(p calls) {
		start := p.now()
		if p.wait(payment); p.now().Sub(start) < day {
			p.do("Discount", nil)
		} else {
			p.do("FullPrice", nil)
		}
	})
	w.work(day)
	w.want("Discount", "{}")
}

// Workers with different versions of a workflow alternate, crash and pause. None may shorten the sleep after the payment.
func TestSleep_MixedVersions(t *testing.T) {
	for seed := *modelSeed; seed < *modelSeed+*modelRuns; seed++ {
		rng := rand.New(rand.NewPCG(seed, 0))
		extra := func(p calls, typ string) {
			if rng.IntN(2) == 0 {
				p.do(typ, nil)
			}
			if rng.IntN(4) == 0 {
				panic(crash)
			}
		}
		w := newWorld(t, func(p calls) {
			extra(p, "Greeted")
			p.do("Charged", nil)
			extra(p, "Checked")
			p.wait(payment)
			extra(p, "Thanked")
			if seed%2 == 0 {
				sleep(p, day)
			} else {
				sleepUntil(p, p.now().Add(day))
			}
			extra(p, "Packed")
			p.do("Shipped", nil)
		})
		var paid, shipped time.Time
		w.afterEffect = func(_, typ string) {
			if typ == "Shipped" {
				shipped = w.Clock
			}
		}
		for round := 0; round < 200 && shipped.IsZero(); round++ {
			w.idle(time.Duration(rng.IntN(20)) * time.Hour)
			if paid.IsZero() && rng.IntN(3) == 0 {
				paid = w.Clock
				w.add("Paid", "1")
			}
			w.deploy(w.function)
			w.turn(w.Clock)
		}
		if paid.IsZero() || shipped.Sub(paid) < day {
			var story strings.Builder
			for _, e := range w.Log {
				fmt.Fprintf(&story, "%d %s %s %s\n", e.Position, e.Type, e.Data, e.Meta)
			}
			t.Fatalf("-model-seed %d: paid at %v, shipped at %v: %v\n%s", seed, paid, shipped, w.Problems(), &story)
		}
	}
}

// The payment arrives on day 3 while no worker runs. On day 5, a worker starts with a new workflow version that adds a wait for
// that payment.
func TestSleep_WorkerReturnsAfterEvent(t *testing.T) {
	for name, c := range map[string]struct {
		delay func(p calls, start time.Time)
		ends  time.Duration
	}{
		"duration":      {func(p calls, _ time.Time) { sleep(p, 14*day) }, 17 * day},
		"computed date": {func(p calls, _ time.Time) { sleepUntil(p, p.now().Add(14*day)) }, 17 * day},
		"two dates":     {func(p calls, _ time.Time) { sleepUntil(p, p.now().Add(day)); sleepUntil(p, p.now().Add(13*day)) }, 17 * day},
		"timeout": {func(p calls, _ time.Time) {
			p.wait(api.ProcessWait{For: []string{"Signed"}, Limit: p.now().Add(14 * day).Format(time.RFC3339Nano)})
		}, 17 * day},
		"date computed before a step":   {func(p calls, _ time.Time) { end := p.now().Add(14 * day); p.do("New", nil); sleepUntil(p, end) }, 17 * day},
		"date computed after a step":    {func(p calls, _ time.Time) { p.do("New", nil); sleepUntil(p, p.now().Add(14*day)) }, 19 * day},
		"date computed before the wait": {func(p calls, start time.Time) { sleepUntil(p, start.Add(14*day)) }, 14 * day},
		"unrelated date":                {func(p calls, start time.Time) { p.now(); sleepUntil(p, start.Add(14*day+time.Second/3)) }, 14 * day},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p calls) { p.do("Charged", nil); panic(crash) })
			w.turn(w.Clock)
			w.idle(3 * day)
			w.add("Paid", "1")
			w.idle(2 * day)
			w.deploy(func(p calls) {
				start := p.now()
				p.wait(payment)
				c.delay(p, start)
				p.do("Charged", nil)
			})
			if w.work(c.ends - 5*day - time.Second); w.ending() != "" {
				t.Fatal("the sleep ended early")
			}
			if w.work(2 * time.Second); w.ending() != "{}" {
				t.Fatalf("the sleep did not end: %v", w.Problems())
			}
		})
	}
}
