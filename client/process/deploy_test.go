package process

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

const day = 24 * time.Hour

// diary records the day on which each step ran, deduplicated by idempotency key.
type diary struct {
	test  *Test
	begun time.Time
	keys  map[string]bool
	did   []string
}

func newDiary(t *testing.T, run func(*diary, *Process) error) *diary {
	d := &diary{keys: map[string]bool{}}
	d.test = newTest(t, func(p *Process) error { return run(d, p) })
	d.begun = d.test.Now()
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("OrderPlaced")))
	return d
}

func (d *diary) deploy(run func(*diary, *Process) error) {
	d.test.replace(func(p *Process) error { return run(d, p) })
}

func (d *diary) step(typ string) func(context.Context, *Step) (int, error) {
	return func(_ context.Context, s *Step) (int, error) {
		if !d.keys[s.Key] {
			d.keys[s.Key] = true
			d.did = append(d.did, fmt.Sprintf("%s@%d", typ, d.test.Now().Sub(d.begun)/day))
		}
		return 1, nil
	}
}

func (d *diary) do(p *Process, typ string) { _, _ = Do(p, typ, d.step(typ)) }

func (d *diary) want(t *testing.T, did string) {
	t.Helper()
	if got := strings.Join(d.did, " "); got != did {
		t.Errorf("got  %s\nwant %s", got, did)
	}
}

// every returns a workflow that runs the given steps and sleeps, in a loop.
func every(days time.Duration, round ...string) func(*diary, *Process) error {
	return func(d *diary, p *Process) error {
		for {
			for _, typ := range round {
				if name, isNew := strings.CutPrefix(typ, "new "); !isNew || p.FromNowOn(name) {
					d.do(p, name)
				}
			}
			p.Sleep(days * day)
		}
	}
}

// after returns a workflow that runs first and then continues with then.
func after(first func(*diary, *Process), then func(*diary, *Process) error) func(*diary, *Process) error {
	return func(d *diary, p *Process) error { first(d, p); return then(d, p) }
}

// A looping workflow runs for 70 days, a deploy changes its code, and it runs for 60 more days.
func TestDeploy_Loop(t *testing.T) {
	const before = "C@0 C@30 C@60 "
	for _, test := range []struct {
		name       string
		next       func(*diary, *Process) error
		did, parks string
	}{
		{"the same", every(30, "C"), "C@90 C@120", ""},
		{"a shorter sleep", every(15, "C"), "C@90 C@105 C@120", ""},
		{"a longer sleep", every(35, "C"), "C@95 C@130", ""},
		{"a step before it", after(func(d *diary, p *Process) { d.do(p, "Welcome") }, every(30, "C")), "Welcome@90 C@90 C@120", ""},
		{"a short sleep before it", after(func(d *diary, p *Process) { p.Sleep(day) }, every(30, "C")), "C@90 C@120", ""},
		{"a long sleep before it", after(func(d *diary, p *Process) { p.Sleep(45 * day) }, every(30, "C")), "C@90 C@120", ""},
		{"a date before it", after(func(d *diary, p *Process) { p.SleepUntil(p.Now().Add(day)) }, every(30, "C")), "C@90 C@120", ""},
		{"a bonus from now on", every(30, "C", "new Bonus"), "C@90 Bonus@90 C@120 Bonus@120", ""},
		{"a bonus first, from now on", every(30, "new Bonus", "C"), "Bonus@90 C@90 Bonus@120 C@120", ""},
		{"a bonus", every(30, "C", "Bonus"), "", "Bonus for rounds of a loop that are past"},
		{"a bonus first", every(30, "Bonus", "C"), "Bonus@90", "Bonus for rounds of a loop that are past"},
		{"a fee of the same type charges nothing twice", after(func(d *diary, p *Process) { d.do(p, "C") }, every(30, "C")), "C@90 C@120", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := newDiary(t, every(30, "C"))
			clienttest.NoError(t, d.test.Advance(70*day))
			d.deploy(test.next)
			if err := d.test.Advance(60 * day); test.parks == "" {
				clienttest.NoError(t, err)
			} else {
				clienttest.ErrorContains(t, err, test.parks)
			}
			d.want(t, strings.TrimSpace(before+test.did))
		})
	}
}

// Removing a step does not affect the sleeps around it.
func TestDeploy_RemovedStep(t *testing.T) {
	d := newDiary(t, every(30, "C", "Old"))
	clienttest.NoError(t, d.test.Advance(40*day))
	d.deploy(every(30, "C", "new Bonus"))
	clienttest.NoError(t, d.test.Advance(60*day))
	d.want(t, "C@0 Old@0 C@30 Old@30 C@60 Bonus@60 C@90 Bonus@90")
}

// A deploy moves a step behind the sleep, with a call to the marker in each place. A loop switches between two iterations.
func TestDeploy_MarkerInTwoPlaces(t *testing.T) {
	for rounds, want := range map[int]string{1: "C@0", 3: "C@0 C@60 C@90"} {
		d := newDiary(t, every(30, "C"))
		d.deploy(func(d *diary, p *Process) error {
			for range rounds {
				if !p.FromNowOn("later") {
					d.do(p, "C")
				}
				p.Sleep(30 * day)
				if p.FromNowOn("later") {
					d.do(p, "C")
				}
			}
			return nil
		})
		clienttest.NoError(t, d.test.Advance(100*day))
		d.want(t, want)
	}
}

// Both calls come from one line, which FromNowOn would take for a loop.
func TestDeploy_MarkerWithIteration(t *testing.T) {
	for rounds, want := range map[int]string{1: "C@0", 3: "C@0 C@60 C@90"} {
		d := newDiary(t, every(30, "C"))
		d.deploy(func(d *diary, p *Process) error {
			for round := range rounds {
				isLater := func() bool { return p.FromNowOnAt("later", round) }
				if !isLater() {
					d.do(p, "C")
				}
				p.Sleep(30 * day)
				if isLater() {
					d.do(p, "C")
				}
			}
			return nil
		})
		clienttest.NoError(t, d.test.Advance(100*day))
		d.want(t, want)
	}
}

func TestDeploy_MarkerGainsIteration(t *testing.T) {
	d := newDiary(t, every(30, "C"))
	d.deploy(every(30, "C", "new Bonus"))
	clienttest.NoError(t, d.test.Advance(40*day))
	d.deploy(func(d *diary, p *Process) error {
		for month := 0; ; month++ {
			d.do(p, "C")
			if p.FromNowOnAt("Bonus", month) {
				d.do(p, "Bonus")
			}
			p.Sleep(30 * day)
		}
	})
	clienttest.NoError(t, d.test.Advance(30*day))
	d.want(t, "C@0 C@30 Bonus@30 C@60 Bonus@60")
}

// The worker first takes the old branch of a marker that was added too late, which must not count as nondeterminism.
func TestDeploy_ForgottenMarker(t *testing.T) {
	d := newDiary(t, every(30, "C", "Bonus"))
	clienttest.NoError(t, d.test.Advance(40*day))
	d.deploy(every(30, "C", "new Bonus"))
	clienttest.NoError(t, d.test.Advance(30*day))
	d.want(t, "C@0 Bonus@0 C@30 Bonus@30 C@60 Bonus@60")
	if types := clienttest.EventTypes(d.test.Events("fulfil-7")); !strings.Contains(types, "Waiting Reached") {
		t.Errorf("events = %s, want the marker before the pending sleep completes", types)
	}
}

// After a deploy, a workflow is parked (suspended) at a step that looks like a mistake. An operator can approve the step.
func TestDeploy_OperatorApprovesStep(t *testing.T) {
	d := newDiary(t, every(30, "C"))
	d.deploy(after(func(d *diary, p *Process) { d.do(p, "C") }, every(30, "C")))
	clienttest.ErrorContains(t, d.test.Advance(30*day), "give the new step a type of its own")
	all := d.test.Events("fulfil-7")
	_ = d.test.Append(event.Event{Stream: "fulfil-7", Type: "fulfil.NotDone", Data: all[len(all)-1].Data})
	clienttest.NoError(t, d.test.Retry())
	clienttest.NoError(t, d.test.Advance(30*day))
	d.want(t, "C@0 C@30 C@30 C@60")
}

// Workflow time follows the test's clock. A duration computed from a clock keeps its first value on replay.
func TestNow(t *testing.T) {
	for name, sleep := range map[string]func(*diary, *Process, time.Time){
		"a date":     func(_ *diary, p *Process, until time.Time) { p.SleepUntil(until) },
		"a duration": func(d *diary, p *Process, until time.Time) { p.Sleep(until.Sub(d.test.Now()) + time.Microsecond) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDiary(t, func(d *diary, p *Process) error {
				for {
					d.do(p, "C")
					sleep(d, p, p.Now().Add(30*day))
				}
			})
			for range 10 {
				clienttest.NoError(t, d.test.Advance(10*day))
				clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived"))) // forces a replay during the sleep
			}
			d.want(t, "C@0 C@30 C@60 C@90")
			if n := len(d.test.Events("fulfil-7")); n != 12 {
				t.Errorf("%d events: %s", n, clienttest.EventTypes(d.test.Events("fulfil-7")))
			}
		})
	}
}

// A new workflow version fails before it has replayed all recorded steps. Treating that as an ordinary failure would leave a
// recorded charge without its refund.
func TestDeploy_EarlierFailure(t *testing.T) {
	shop := func(d *diary, p *Process) error {
		d.do(p, "Charged")
		OnFailure(p, "Refunded", d.step("Refunded"))
		p.Wait("PaymentReceived")
		return nil
	}
	d := newDiary(t, shop)
	d.deploy(func(*diary, *Process) error { return Failure("out of stock") })
	clienttest.ErrorContains(t, d.test.Append(clienttest.OrderEvent("OrderCancelled")), "fails before Charged, which the workflow has done")
	d.deploy(func(d *diary, p *Process) error { // the same applies if an inserted wait times out
		if p.WaitFor(time.Hour, "OrderPlaced") == nil {
			return Failure("not confirmed")
		}
		return shop(d, p)
	})
	clienttest.NoError(t, d.test.Retry())
	clienttest.ErrorContains(t, d.test.Advance(time.Hour), "fails before Charged")
	d.deploy(shop)
	clienttest.NoError(t, d.test.Retry())
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived")))
	want(t, d.test, "Begun Charged Waiting Waiting Waited Waiting Waited Ended")
}

// A workflow that has started compensating does not resume normal execution after a deploy.
func TestDeploy_DuringCompensation(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		OnFailure(p, "Released", (&bank{busy: 1}).ask("release"))
		OnFailure(p, "Refunded", note(""))
		return Failure("not paid")
	})
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "busy")
	test.replace(func(p *Process) error { _, err := Do(p, "Shipped", note("")); return err })
	clienttest.ErrorContains(t, test.Retry(), "has done Refunded to undo a step")
}

// If a deploy removes a wait from a workflow, another wait does not inherit its timeout.
func TestDeploy_RemovedWait(t *testing.T) {
	for _, invoices := range []bool{false, true} {
		shop := func(twice bool) func(*diary, *Process) error {
			return func(d *diary, p *Process) error {
				if twice {
					p.WaitFor(time.Hour, "PaymentReceived")
				}
				if invoices {
					d.do(p, "Invoiced")
				}
				if p.WaitFor(3*day, "PaymentReceived") == nil {
					return Failure("not paid")
				}
				d.do(p, "Shipped")
				return nil
			}
		}
		d := newDiary(t, shop(true))
		clienttest.NoError(t, d.test.Advance(day))
		d.deploy(shop(false))
		clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived")))
		if !slices.Contains(d.did, "Shipped@1") {
			t.Errorf("with invoices %v: %s", invoices, clienttest.EventTypes(d.test.Events("fulfil-7")))
		}
	}
}

// A wait keeps its deadline and ID if another wait is inserted before it.
func TestDeploy_AddedWait(t *testing.T) {
	confirms := func(_ *diary, p *Process) { p.Wait("OrderCancelled") }
	shop := func(d *diary, p *Process) error {
		d.do(p, "Charged")
		p.WaitFor(3*day, "PaymentReceived")
		d.do(p, "Closed")
		return nil
	}
	d := newDiary(t, shop)
	d.deploy(after(confirms, shop))
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("OrderPlaced")))
	clienttest.NoError(t, d.test.Advance(2*day))
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("OrderCancelled")))
	clienttest.NoError(t, d.test.Advance(9*day))
	d.want(t, "Charged@0 Closed@3")
}

// A cancellation takes precedence over an earlier event, and still applies after a deploy inserts a sleep.
func TestCancel(t *testing.T) {
	cancel := clienttest.OrderEvent("fulfil.Woken")
	cancel.Stream, cancel.Data = "fulfil", []byte(`{"cancel":"she has called"}`)
	shop := func(d *diary, p *Process) error {
		if p.Begun.Type == "OrderPlaced" {
			p.Wait("PaymentReceived")
			p.Restart(1)
		}
		d.do(p, "Charged")
		OnFailure(p, "Refunded", d.step("Refunded"))
		p.Sleep(day)
		d.do(p, "Shipped")
		return nil
	}
	d := newDiary(t, shop)
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived"), cancel))
	d.want(t, "")
	if all := d.test.Events("fulfil-7"); string(all[len(all)-1].Data) != `{"failure":"she has called"}` {
		t.Errorf("it ended with %s", all[len(all)-1].Data)
	}

	d = newDiary(t, shop)
	clienttest.NoError(t, d.test.Append(clienttest.OrderEvent("PaymentReceived")))
	clienttest.NoError(t, d.test.Advance(time.Hour))
	d.deploy(after(func(_ *diary, p *Process) { p.Sleep(time.Minute) }, shop))
	clienttest.NoError(t, d.test.Append(cancel))
	d.want(t, "Charged@0 Refunded@0")
}

// If a deploy has removed a step, its compensation is unknown. A cancellation then parks the workflow instead of being ignored.
func TestCancel_RemovedStep(t *testing.T) {
	for _, typ := range []string{"PaymentReceived", "OrderCancelled"} { // the current wait, and a new one
		d := newDiary(t, func(d *diary, p *Process) error { d.do(p, "Old"); p.Wait("PaymentReceived"); return nil })
		clienttest.NoError(t, d.test.Advance(day))
		d.deploy(func(d *diary, p *Process) error { p.Wait(typ); d.do(p, "Shipped"); return nil })
		cancel := clienttest.OrderEvent("fulfil.Woken")
		cancel.Stream, cancel.Data = "fulfil", []byte(`{"cancel":"she has called"}`)
		clienttest.ErrorContains(t, d.test.Append(cancel), "fails before Old")
		clienttest.ErrorContains(t, d.test.Append(clienttest.OrderEvent(typ)), "fails before Old")
		d.want(t, "Old@0")
	}
}

func TestWaitRow(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		_, err := Do(p, "Seen", note(string(p.WaitRow("stock", "tea", "state.left > 0"))+string(p.WaitRowFor(time.Hour, "stock", "rum", "true"))))
		return err
	})
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	clienttest.NoError(t, test.SetRow("stock", "tea", 3))
	clienttest.NoError(t, test.SetRow("stock", "tea", nil)) // does not change the wait's recorded result
	clienttest.NoError(t, test.Advance(time.Hour))
	want(t, test, "Begun Waiting Waited Waiting Waited Seen Ended")
	if got := string(test.Events("fulfil-7")[5].Data); got != `"3"` {
		t.Errorf("it saw %s", got)
	}
}

func TestProcess_Goroutines(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		begun, second := make(chan bool), make(chan bool)
		var both sync.WaitGroup
		both.Go(func() {
			_, _ = Do(p, "Flight", func(context.Context, *Step) (int, error) { close(begun); <-second; return 1, nil })
		})
		both.Go(func() {
			defer close(second)
			<-begun
			_, _ = Do(p, "Hotel", note(""))
		})
		both.Wait()
		return nil
	})
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "came to Hotel before the last step or wait had ended")
	want(t, test, "Begun Flight")
}

// The delivery of an event that a wait has already consumed does not replay the workflow function again.
func TestProcess_ManyEvents(t *testing.T) {
	runs := 0
	test := newTest(t, func(p *Process) error {
		for runs++; ; {
			p.Wait("PaymentReceived")
		}
	})
	clienttest.NoError(t, test.Append(append([]event.Event{clienttest.OrderEvent("OrderPlaced")}, slices.Repeat([]event.Event{clienttest.OrderEvent("PaymentReceived")}, 300)...)...))
	if all := test.Events("fulfil-7"); len(all) != 302 || runs != 100 { // the test worker crashes after each of the first outcomes
		t.Errorf("%d events in %d runs", len(all), runs)
	}
}

// After any deploy, a workflow is either parked or meets these invariants: steps and idempotency keys map one to one, an
// order that was paid in time is not refunded, and no order is refunded early.
func TestDeploy_Random(t *testing.T) {
	ended := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		version := func() func(*diary, *Process) error {
			types, extra := []string{"PaymentReceived", "OrderCancelled"}[:1+rng.IntN(2)], rng.Perm(6)[:rng.IntN(4)]
			rng.Shuffle(len(types), func(i, j int) { types[i], types[j] = types[j], types[i] })
			return func(d *diary, p *Process) error {
				some := func(from int) {
					for _, n := range extra {
						if n/2 == from {
							d.do(p, fmt.Sprint("Extra", n))
							if n%2 == 0 {
								p.Sleep(time.Duration(n+1) * time.Hour)
							}
						}
					}
				}
				some(0)
				d.do(p, "Charged")
				OnFailure(p, "Refunded", d.step("Refunded"))
				some(1)
				if p.WaitFor(3*day, types...) == nil {
					return Failure("not paid")
				}
				some(2)
				p.Sleep(2 * day)
				d.do(p, "Shipped")
				return nil
			}
		}
		d := newDiary(t, version())
		paid, err := rng.IntN(3) > 0, error(nil)
		for hour, pays := 0, rng.IntN(70); hour < 12*24; hour++ {
			if rng.IntN(30) == 0 {
				d.deploy(version())
			}
			if paid && hour == pays {
				_ = d.test.Append(clienttest.OrderEvent("PaymentReceived"))
			}
			if rng.IntN(20) == 0 {
				_ = d.test.Append(clienttest.OrderEvent("OrderPlaced")) // triggers a run
			}
			err = d.test.Advance(time.Hour)
		}
		did := strings.Join(d.did, " ")
		count := func(typ string) int { return strings.Count(did, typ) }
		isOver := strings.HasSuffix(clienttest.EventTypes(d.test.Events("fulfil-7")), "Ended")
		switch {
		case count("Charged") != 1 || paid && count("Refunded") > 0 || !paid && count("Shipped") > 0,
			slices.ContainsFunc([]string{"Refunded@0", "Refunded@1", "Refunded@2", "Shipped@0", "Shipped@1"}, func(early string) bool { return slices.Contains(d.did, early) }),
			isOver && count("Refunded")+count("Shipped") != 1,
			!isOver && err == nil:
			t.Fatalf("seed %d, paid %v: %s\n%s\n%v", seed, paid, did, clienttest.EventTypes(d.test.Events("fulfil-7")), err)
		case isOver:
			ended++
		}
	}
	if ended < 270 {
		t.Errorf("only %d of 300 ended without a person", ended)
	}
}
