package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/feature/process/memory"
)

// bank deduplicates requests by idempotency key, as payment providers do.
type bank struct {
	done    map[string]string // by key
	asked   int
	refuses string // the operation that it always rejects
	busy    int    // number of transient failures left
}

func (b *bank) ask(what string) func(context.Context, *Step) (string, error) {
	return func(_ context.Context, s *Step) (string, error) {
		b.asked++
		if b.busy > 0 {
			b.busy--
			return "", errors.New("busy")
		}
		if what == b.refuses {
			return "", Failure("the card is blocked")
		}
		if b.done == nil {
			b.done = map[string]string{}
		}
		if b.done[s.Key] == "" {
			b.done[s.Key] = what
		}
		return what + "!", nil
	}
}

// did returns the completed operations, sorted.
func (b *bank) did() string {
	var all []string
	for _, what := range b.done {
		all = append(all, what)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (b *bank) fulfil(p *Process) error {
	if _, err := Do(p, "StockReserved", func(_ context.Context, s *Step) (any, error) {
		s.Also = []event.Event{{Stream: "stock", Type: "ItemTaken"}}
		return nil, nil
	}); err != nil {
		return err
	}
	OnFailure(p, "StockReleased", b.ask("release"))
	deposit, err := Do(p, "DepositCharged", b.ask("charge"))
	if err != nil {
		return err
	}
	OnFailure(p, "DepositRefunded", b.ask("refund "+deposit))
	if e := p.WaitFor(15*time.Minute, "PaymentReceived", "OrderCancelled"); e == nil || e.Type == "OrderCancelled" {
		return Failure("not paid")
	}
	_, err = Do(p, "OrderShipped", b.ask("ship"))
	return err
}

func definition(run func(*Process) error) Definition {
	return Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"PaymentReceived", "OrderCancelled"}, Run: run}
}

func newTest(t *testing.T, run func(*Process) error) *Test {
	t.Helper()
	test, err := NewTest(definition(run))
	if err != nil {
		t.Fatal(err)
	}
	return test
}

func want(t *testing.T, test *Test, events string) {
	t.Helper()
	if got := clienttest.EventTypes(test.Events("fulfil-7")); got != events {
		t.Errorf("got  %s\nwant %s", got, events)
	}
}

func TestProcess(t *testing.T) {
	for _, test := range []struct {
		name        string
		bank        bank
		then        func(*Test) error
		story, done string
	}{
		{"paid", bank{}, func(t *Test) error { return t.Append(clienttest.OrderEvent("PaymentReceived")) },
			"Begun StockReserved DepositCharged Waiting Waited OrderShipped Ended", "charge ship"},
		{"not paid", bank{}, func(t *Test) error { return t.Advance(15 * time.Minute) },
			"Begun StockReserved DepositCharged Waiting Waited DepositRefunded StockReleased Ended", "charge refund charge! release"},
		{"paid late", bank{}, func(t *Test) error {
			return errors.Join(t.Advance(15*time.Minute), t.Append(clienttest.OrderEvent("PaymentReceived")))
		},
			"Begun StockReserved DepositCharged Waiting Waited DepositRefunded StockReleased Ended", "charge refund charge! release"},
		{"cancelled, then paid", bank{}, func(t *Test) error {
			return t.Append(clienttest.OrderEvent("OrderCancelled"), clienttest.OrderEvent("PaymentReceived"))
		},
			"Begun StockReserved DepositCharged Waiting Waited DepositRefunded StockReleased Ended", "charge refund charge! release"},
		{"blocked", bank{refuses: "charge"}, func(t *Test) error { return nil },
			"Begun StockReserved Failed StockReleased Ended", "release"},
	} {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, crashes %v", test.name, crashes), func(t *testing.T) {
				bank := test.bank
				orders := newTest(t, bank.fulfil)
				orders.Crash = func(string) bool { return crashes }
				clienttest.NoError(t, orders.Append(clienttest.OrderEvent("OrderPlaced")))
				clienttest.NoError(t, test.then(orders))
				clienttest.NoError(t, orders.Advance(time.Hour))
				want(t, orders, test.story)
				if got := bank.did(); got != test.done {
					t.Errorf("the bank did %s, want %s", got, test.done)
				}
				if twice := bank.asked > len(bank.done)+1; twice != crashes {
					t.Errorf("the bank was asked %d times for %d things", bank.asked, len(bank.done))
				}
				if n := len(orders.Events("stock")); n != 1 {
					t.Errorf("%d events in the stock", n)
				}
			})
		}
	}
}

// A failing step is retried with increasing backoff. The attempt count resets for the next step.
func TestProcess_Attempts(t *testing.T) {
	bank := &bank{busy: 3}
	var attempts []int
	test := newTest(t, func(p *Process) error {
		_, err := Do(p, "Charged", bank.ask("charge"))
		clienttest.NoError(t, err)
		_, err = Do(p, "Shipped", func(_ context.Context, s *Step) (int, error) {
			attempts = append(attempts, s.Attempt)
			return s.Attempt, nil
		})
		return err
	})
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "Charged: busy")
	clienttest.ErrorContains(t, test.Advance(time.Second), "busy")
	clienttest.ErrorContains(t, test.Advance(2*time.Second), "busy")
	clienttest.NoError(t, test.Advance(4*time.Second))
	want(t, test, "Begun Charged Shipped Ended")
	if bank.asked != 4 || !slices.Equal(attempts, []int{1}) {
		t.Errorf("the bank was asked %d times; attempts of the next step: %v", bank.asked, attempts)
	}
	bank.busy = 1000
	clienttest.ErrorContains(t, test.Append(event.Event{Type: "OrderPlaced", Tags: []string{"order:8"}}), "busy")
	clienttest.ErrorContains(t, test.Advance(24*time.Hour), "busy")
	if bank.asked != 4+20 {
		t.Errorf("the bank was asked %d times, and then no person", bank.asked)
	}
	bank.busy = 0
	clienttest.NoError(t, test.Retry())
	if got := clienttest.EventTypes(test.Events("fulfil-8")); got != "Begun Charged Shipped Ended" {
		t.Error(got)
	}
}

// Each event since the workflow's start is consumed by one wait, even if it arrived before that wait.
func TestProcess_WaitsGetEachEventOnce(t *testing.T) {
	var got []string
	test := newTest(t, func(p *Process) error {
		got = nil
		for range 3 {
			if e := p.WaitFor(time.Hour, "PaymentReceived"); e != nil {
				got = append(got, string(e.Data))
			}
		}
		p.Sleep(time.Minute)
		if e := p.WaitFor(0, "OrderCancelled"); e == nil {
			return Failure("not cancelled")
		}
		return nil
	})
	paid := func(n int) event.Event {
		e := clienttest.OrderEvent("PaymentReceived")
		e.Data = fmt.Append(nil, n)
		return e
	}
	clienttest.NoError(t, test.Append(paid(0)))
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("OrderCancelled"), paid(1), paid(2)))
	clienttest.NoError(t, test.Advance(59*time.Minute))
	if want(t, test, "Begun Waited Waited Waiting"); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("got %v", got)
	}
	clienttest.NoError(t, test.Advance(2*time.Minute))
	want(t, test, "Begun Waited Waited Waiting Waited Waiting Waited Waited Ended")
	if e := test.Events("fulfil-7"); string(e[len(e)-1].Data) != "{}" {
		t.Errorf("it ended with %s", e[len(e)-1].Data)
	}
}

// note is a step that returns a text.
func note(text string) func(context.Context, *Step) (string, error) {
	return func(context.Context, *Step) (string, error) { return text, nil }
}

// A workflow that restarts itself discards its recorded steps, but keeps the events that no wait has consumed.
func TestProcess_Restart(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		var n int
		if err := json.Unmarshal(p.Begun.Data, &n); err != nil {
			return err
		}
		for range 3 {
			n, _ = Do(p, "Counted", func(context.Context, *Step) (int, error) { return n + 1, nil })
		}
		paid := p.Wait("PaymentReceived")
		if n < 9 {
			p.Restart(n)
		}
		_, err := Do(p, "Told", note(fmt.Sprint(n, " ", string(paid.Data), " ", string(p.Wait("OrderCancelled").Data))))
		return err
	})
	placed, cancelled := clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("OrderCancelled")
	placed.Data, cancelled.Data = []byte("0"), []byte(`"early"`)
	clienttest.NoError(t, test.Append(placed, cancelled))
	for n := range 3 {
		paid := clienttest.OrderEvent("PaymentReceived")
		paid.Data = fmt.Append(nil, n)
		clienttest.NoError(t, test.Append(paid))
	}
	want(t, test, "Begun Counted Counted Counted Waiting Waited Begun Counted Counted Counted Waiting Waited "+
		"Begun Counted Counted Counted Waiting Waited Waited Told Ended")
	all := test.Events("fulfil-7")
	if got := string(all[len(all)-2].Data); got != `"9 2 \"early\""` {
		t.Errorf("told %s", got)
	}
}

// An at-most-once step with an unknown outcome waits for an operator.
func TestDoOnce(t *testing.T) {
	var fails []error
	booked := 0
	run := func(p *Process) error {
		seat, err := DoOnce(p, "Booked", func(context.Context, *Step) (string, error) {
			if booked++; len(fails) > 0 {
				err := fails[0]
				fails = fails[1:]
				return "", err
			}
			return "14A", nil
		})
		if err == nil {
			_, err = Do(p, "Told", note(seat))
		}
		return err
	}
	test := newTest(t, run)
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	want(t, test, "Begun Started Booked Told Ended")

	fails = []error{client.RetryIn(time.Minute, "busy"), Failure("no seats")}
	test = newTest(t, run)
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "busy")
	clienttest.NoError(t, test.Advance(time.Minute))
	want(t, test, "Begun Started NotDone Started Failed Ended")

	// A worker crashes, and the operator finds that the booking exists.
	booked = 0
	test = newTest(t, run)
	test.Crash = func(step string) bool { return step == "Booked" }
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "nobody knows whether Booked has happened")
	clienttest.ErrorContains(t, test.Retry(), "nobody knows")
	var started struct{ ID string }
	clienttest.NoError(t, json.Unmarshal(test.Events("fulfil-7")[1].Data, &started))
	clienttest.ErrorContains(t, test.Append(event.Event{Stream: "fulfil-7", Type: "Booked", ID: started.ID, Data: []byte(`"15B"`)}), "nobody knows")
	clienttest.NoError(t, test.Retry())
	want(t, test, "Begun Started Booked Told Ended")
	if all := test.Events("fulfil-7"); booked != 1 || string(all[3].Data) != `"15B"` {
		t.Errorf("booked %d times, told %s", booked, all[3].Data)
	}

	// This time, the operator finds that the booking does not exist.
	fails = []error{errors.New("no answer")}
	test = newTest(t, run)
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderPlaced")), "nobody knows whether Booked has happened: no answer")
	clienttest.NoError(t, json.Unmarshal(test.Events("fulfil-7")[1].Data, &started))
	clienttest.ErrorContains(t, test.Append(event.Event{Stream: "fulfil-7", Type: "fulfil.NotDone", Data: fmt.Appendf(nil, `{"id":%q}`, started.ID)}), "nobody knows")
	clienttest.NoError(t, test.Retry())
	want(t, test, "Begun Started NotDone Started Booked Told Ended")
}

// A failed compensation waits for an operator to perform it manually.
func TestOnFailure_Fails(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		OnFailure(p, "Released", note(""))
		OnFailure(p, "Refunded", (&bank{refuses: "refund"}).ask("refund"))
		return Failure("not paid")
	})
	err := test.Append(clienttest.OrderEvent("OrderPlaced"))
	clienttest.ErrorContains(t, err, "Refunded was to undo a step, and failed: the card is blocked")
	var started struct{ ID string }
	clienttest.NoError(t, json.Unmarshal(test.Events("fulfil-7")[1].Data, &started))
	_ = test.Append(event.Event{Stream: "fulfil-7", Type: "Refunded", ID: started.ID})
	clienttest.NoError(t, test.Retry())
	want(t, test, "Begun Started Refunded Released Ended")
}

// Two application versions run the same workflow instances. On replay, recorded steps are matched by their type.
func TestProcess_ChangedProgram(t *testing.T) {
	test := newTest(t, func(p *Process) error {
		_, _ = Do(p, "Reserved", note("old"))
		_, _ = Do(p, "Dropped", note("old"))
		p.WaitFor(time.Hour, "PaymentReceived")
		p.Wait("OrderCancelled")
		return nil
	})
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("OrderCancelled")))
	clienttest.NoError(t, test.Advance(time.Hour))
	want(t, test, "Begun Reserved Dropped Waiting Waited Waited Ended")

	var heard []string
	test = newTest(t, func(p *Process) error {
		_, _ = Do(p, "Reserved", note("old"))
		_, _ = Do(p, "Dropped", note("old"))
		p.WaitFor(time.Hour, "PaymentReceived")
		p.Wait("PaymentReceived")
		return nil
	})
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("OrderCancelled")))
	clienttest.NoError(t, test.Advance(time.Hour))
	test.replace(func(p *Process) error {
		_, _ = Do(p, "Checked", note("new"))
		reserved, _ := Do(p, "Reserved", note("new"))
		// The first wait would now match the cancellation, which arrived in time, but its timeout is already recorded.
		heard = nil
		for range 2 {
			typ := reserved
			if e := p.WaitFor(time.Hour, "PaymentReceived", "OrderCancelled"); e != nil {
				typ = e.Type
			}
			heard = append(heard, typ)
		}
		return nil
	})
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("PaymentReceived")))
	want(t, test, "Begun Reserved Dropped Waiting Waited Waiting Checked Waited Ended")
	if !slices.Equal(heard, []string{"old", "OrderCancelled"}) {
		t.Errorf("heard %v", heard)
	}
}

// A new version adds or removes a wait's timeout.
func TestProcess_ChangedLimit(t *testing.T) {
	limited := func(p *Process) error { p.WaitFor(time.Hour, "PaymentReceived"); return nil }
	unlimited := func(p *Process) error { p.Wait("PaymentReceived"); return nil }
	test := newTest(t, unlimited)
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	test.replace(limited)
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderCancelled"))) // triggers a replay of the workflow
	want(t, test, "Begun Waiting Waiting")
	clienttest.NoError(t, test.Advance(time.Hour))
	want(t, test, "Begun Waiting Waiting Waited Ended")

	test = newTest(t, limited)
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	test.replace(unlimited)
	clienttest.NoError(t, test.Advance(time.Hour)) // the timer fires
	want(t, test, "Begun Waiting Waiting")
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("PaymentReceived")))
	want(t, test, "Begun Waiting Waiting Waited Ended")

	test = newTest(t, func(p *Process) error { p.WaitFor(time.Hour, "PaymentReceived"); p.Wait("OrderCancelled"); return nil })
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced")))
	clienttest.NoError(t, test.Advance(time.Hour))
	test.replace(unlimited)
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("OrderCancelled")), "was up, and now the program waits without a limit")
}

// During a deploy, an old worker receives a workflow whose wait returned an event type that only the new version subscribes to.
func TestProcess_OldVersion(t *testing.T) {
	hears := func(types ...string) func(*Process) error {
		return func(p *Process) error { p.Wait(types...); p.Wait("PaymentReceived"); return nil }
	}
	test := newTest(t, hears("PaymentReceived", "OrderCancelled"))
	clienttest.NoError(t, test.Append(clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("OrderCancelled")))
	test.replace(hears("PaymentReceived"))
	clienttest.ErrorContains(t, test.Append(clienttest.OrderEvent("PaymentReceived")), "lacks its type")
	test.replace(hears("PaymentReceived", "OrderCancelled"))
	clienttest.NoError(t, test.Advance(time.Second))
	want(t, test, "Begun Waited Waiting Waited Ended")
}

// replace deploys another version of the workflow function.
func (t *Test) replace(run func(*Process) error) {
	if err := t.Deploy(definition(run)); err != nil {
		panic(err)
	}
}

func TestProcess_Mistakes(t *testing.T) {
	two := clienttest.OrderEvent("PaymentReceived")
	two.Tags = append(two.Tags, "order:8")
	waits := func(p *Process) error { p.Wait("PaymentReceived"); return nil }
	for _, test := range []struct {
		name string
		run  func(p *Process) error
		then event.Event
		want string
	}{
		{"chance", func(p *Process) error {
			_, err := Do(p, fmt.Sprint("Step ", rand.Int()), note(""))
			return err
		}, event.Event{}, "on chance"},
		{"a step is missing", func(p *Process) error {
			if len(p.past) == 0 {
				_, err := Do(p, "First", note(""))
				return err
			}
			return nil
		}, event.Event{}, "comes to its end, and came to First"},
		{"a result that is too large", func(p *Process) error {
			_, err := Do(p, "Read", note(strings.Repeat("x", event.MaxData)))
			return err
		}, event.Event{}, "Read was done, and its result can't be stored: too-large: events[1].data: 1048578 is over the limit"},
		{"a result without a JSON form", func(p *Process) error {
			_, err := Do(p, "Read", func(context.Context, *Step) (any, error) { return func() {}, nil })
			return err
		}, event.Event{}, "Read was done, and its result can't be stored: json: unsupported type"},
		{"the same of a step that must not be repeated", func(p *Process) error {
			_, err := DoOnce(p, "Read", note(strings.Repeat("x", event.MaxData)))
			return err
		}, event.Event{}, "type cairn workflow retry fulfil order:7 with a --result that can be stored: the step isn't done again"},
		{"a type that it doesn't hear", func(p *Process) error { p.Wait("PaymentRecieved"); return nil }, event.Event{}, "PaymentRecieved, which is not among the types that fulfil hears"},
		{"a type of this package", func(p *Process) error { _, err := Do(p, "fulfil.Ended", note("")); return err }, event.Event{}, "belong to workflows"},
		{"two tags", waits, two, "tags order:7 and order:8"},
		{"no tag", waits, event.Event{Type: "OrderPlaced"}, "no tag that begins with order:"},
		{"a step fails the test", func(p *Process) error {
			_, err := Do(p, "Tried", func(context.Context, *Step) (string, error) { runtime.Goexit(); return "", nil })
			return err
		}, event.Event{}, "Goexit"},
	} {
		t.Run(test.name, func(t *testing.T) {
			orders := newTest(t, test.run)
			err := orders.Append(clienttest.OrderEvent("OrderPlaced"))
			if test.then.Type != "" {
				clienttest.NoError(t, err)
				err = orders.Append(test.then)
			}
			clienttest.ErrorContains(t, err, test.want)
		})
	}
	if _, err := NewTest(Definition{Name: "a-b"}); err == nil || strings.Count(err.Error(), "\n") != 3 {
		t.Errorf("a definition with faults: %v", err)
	}
}

// A replay that takes different steps than the previous run of the same code is detected, wherever that run stopped.
func TestProcess_DetectsNondeterminism(t *testing.T) {
	for _, test := range []struct {
		name string
		run  func(p *Process, before bool) error
		want string
	}{
		{"another step after an error", func(p *Process, before bool) error {
			_, err := Do(p, map[bool]string{true: "Charged", false: "Refunded"}[before], func(context.Context, *Step) (string, error) { return "", errors.New("busy") })
			return err
		}, "comes to Refunded, and came to Charged"},
		{"steps in another order", func(p *Process, before bool) error {
			for _, typ := range map[bool][]string{true: {"A", "B"}, false: {"B", "A"}}[before] {
				_, _ = Do(p, typ, note(""))
			}
			p.Wait("PaymentReceived")
			return nil
		}, "comes to B, and came to A"},
		{"a missing step", func(p *Process, before bool) error {
			if before {
				_, _ = Do(p, "A", note(""))
			}
			p.Wait("PaymentReceived")
			return nil
		}, "comes to wait/PaymentReceived, and came to A"},
	} {
		t.Run(test.name, func(t *testing.T) {
			before := true
			orders := newTest(t, func(p *Process) error { return test.run(p, before) })
			_ = orders.Append(clienttest.OrderEvent("OrderPlaced"))
			before = false
			_ = orders.Append(clienttest.OrderEvent("PaymentReceived"))
			for range 2 { // also after an operator's retry
				clienttest.ErrorContains(t, orders.Retry(), test.want)
			}
			before = true
			orders.replace(func(p *Process) error { p.Wait("PaymentReceived"); return nil }) // after a deploy, different steps are allowed
			clienttest.NoError(t, orders.Retry())
		})
	}

	// A worker that has forgotten the steps of the previous run still detects that the workflow waits for another event type.
	typ := "PaymentReceived"
	orders := newTest(t, func(p *Process) error { p.Wait(typ); return nil })
	clienttest.NoError(t, orders.Append(clienttest.OrderEvent("OrderPlaced")))
	typ = "OrderCancelled"
	clear(orders.worker.callSequences.of)
	clienttest.ErrorContains(t, orders.Append(clienttest.OrderEvent("OrderCancelled")), `doesn't come to the wait for ["PaymentReceived"] again`)
}

// After a restore, steps whose records were lost run again, and may return different results.
func TestProcess_Restored(t *testing.T) {
	bank := &bank{}
	orders := newTest(t, func(p *Process) error {
		if _, err := Do(p, "Charged", bank.ask("charge")); err != nil {
			return err
		}
		p.Wait("PaymentReceived")
		return nil
	})
	clienttest.NoError(t, orders.Append(clienttest.OrderEvent("OrderPlaced")))
	want(t, orders, "Begun Charged Waiting")
	placed := orders.cluster.Log[0]
	orders.cluster = memory.New("fulfil", orders.worker.def.form())
	clienttest.NoError(t, orders.cluster.Add(placed))
	bank.refuses = "charge"
	for range 2 { // the worker crashes once
		_ = orders.worker.handle(t.Context(), &client.Delivery{Event: placed, Group: "fulfil", Key: "order:7", Attempt: 1, Fence: 2, Log: "restored"})
	}
	want(t, orders, "Begun Failed Ended")
}

func TestPathCache_IsBounded(t *testing.T) {
	w := &callSequences{of: map[instanceID][]string{}}
	for i := range 2 * maxCallSequences {
		w.keep(instanceID{position: uint64(i)}, []string{"A"})
	}
	last := instanceID{position: 2*maxCallSequences - 1}
	if len(w.of) != maxCallSequences || len(w.find(last)) != 1 {
		t.Errorf("it knows %d call sequences, and of the last process %v", len(w.of), w.find(last))
	}
	if w.keep(last, nil); w.find(last) != nil {
		t.Error("it knows a process that has ended")
	}
}

// A workflow whose data was erased or deleted cannot be replayed, so it is parked for an operator.
func TestProcess_ErasedAndDeleted(t *testing.T) {
	run := func(p *Process) error {
		_, _ = Do(p, "Asked", note("Ann"))
		p.Wait("PaymentReceived")
		p.Wait("PaymentReceived")
		return nil
	}
	for _, test := range []struct {
		typ    string
		change func(e *event.Event)
		want   string
	}{
		{"Asked", func(e *event.Event) { e.Erased = true }, "were erased"},
		{"OrderPlaced", func(e *event.Event) { e.Erased = true }, "were erased"},
		{"PaymentReceived", func(e *event.Event) { e.Erased = true }, "were erased"},
		{"OrderPlaced", func(e *event.Event) { e.Type = "" }, "was deleted"},
		{"PaymentReceived", func(e *event.Event) { e.Type = "" }, "was deleted"},
		{"fulfil.Begun", func(e *event.Event) { e.Stream = "" }, "the beginning of stream fulfil-7 was deleted"},
	} {
		t.Run(test.typ+" "+test.want, func(t *testing.T) {
			orders := newTest(t, run)
			clienttest.NoError(t, orders.Append(clienttest.OrderEvent("OrderPlaced"), clienttest.OrderEvent("PaymentReceived")))
			want(t, orders, "Begun Asked Waited Waiting")
			at := slices.IndexFunc(orders.cluster.Log, func(e event.Event) bool { return e.Type == test.typ })
			test.change(&orders.cluster.Log[at])
			orders.cluster.Forget()
			clienttest.ErrorContains(t, orders.Append(clienttest.OrderEvent("PaymentReceived")), test.want)
		})
	}
}
