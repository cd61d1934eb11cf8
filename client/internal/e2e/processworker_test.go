package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
	rules "cairn/feature/process"
	"cairn/httpapi"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/eventually"
)

// newProcessNode returns an in-memory node that uses the real clock, and a client for it.
func newProcessNode(t *testing.T) (*memserver.Server, *client.Client) {
	t.Helper()
	s := memserver.New(t, nil)
	s.Now = func() int64 { return time.Now().UnixNano() }
	return s, newProcessClient(t, s.URL)
}

func newProcessClient(t *testing.T, nodes ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Nodes: nodes, Fixed: true, MinBackoff: time.Millisecond, MaxBackoff: 20 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// startProcessWorker starts a worker. The returned function simulates a crash: it stops the worker without waiting for its steps.
func startProcessWorker(t *testing.T, c *client.Client, d process.Definition) (crash func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- d.Work(ctx, c, client.WorkOptions{Parallel: 10, Grace: -1}) }()
	ended := false
	crash = func() {
		if ended {
			return
		}
		ended = true
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the worker ended with %v", err)
		}
	}
	t.Cleanup(crash)
	form := &api.ProcessDefinition{Key: d.Key, Begins: d.Begins, Hears: d.Hears}
	eventually.True(t, "the group hands out what the processes hear", func() bool {
		g, err := c.Group(t.Context(), d.Name)
		return err == nil && !slices.ContainsFunc(rules.Types(d.Name, form, nil), func(typ string) bool { return !strings.Contains(string(g.Match), typ) })
	})
	return crash
}

func appendOrderEvent(t *testing.T, c *client.Client, order int, typ string) {
	t.Helper()
	if _, err := c.Append(t.Context(), fmt.Sprint("order-", order), []event.Event{{Type: typ, Tags: []string{fmt.Sprint("order:", order)}}}); err != nil {
		t.Fatal(err)
	}
}

// readProcess returns the events of an order's workflow.
func readProcess(t *testing.T, c *client.Client, order int) (all []event.Event) {
	t.Helper()
	for e, err := range c.AllOfStream(t.Context(), fmt.Sprint("fulfil-", order), client.ReadOptions{}) {
		if client.IsNotFound(err) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// awaitProcess waits until the types of the workflow's events match the argument to.
func awaitProcess(t *testing.T, c *client.Client, order int, to string) {
	t.Helper()
	got := ""
	eventually.TrueOr(t, func() bool { got = clienttest.EventTypes(readProcess(t, c, order)); return got == to }, func() string {
		return fmt.Sprintf("order %d\n  got  %s\n  want %s", order, got, to)
	})
}

// However often workers crash, each side effect of an order's workflow happens once.
func TestWork(t *testing.T) {
	s, c := newProcessNode(t)
	ctx := t.Context()
	// The lease is short, so that a crashed worker's events are soon redelivered.
	if _, err := c.DefineGroup(ctx, "fulfil", client.GroupDefinition{Key: "tag:order", Lease: "1s", Match: []byte(`{"types":["OrderPlaced","fulfil.Woken","PaymentReceived","OrderCancelled"]}`)}); err != nil {
		t.Fatal(err)
	}
	const orders = 30
	var done sync.Map // by key
	var steps atomic.Int32
	effect := func(what string) func(context.Context, *process.Step) (string, error) {
		return func(ctx context.Context, s *process.Step) (string, error) {
			done.Store(s.Key, what)
			steps.Add(1)
			return what, ctx.Err()
		}
	}
	orderly := definition(func(p *process.Process) error {
		if _, err := process.Do(p, "DepositCharged", effect("charge")); err != nil {
			return err
		}
		if p.WaitFor(time.Hour, "OrderCancelled", "PaymentReceived").Type == "OrderCancelled" {
			return process.Failure("cancelled")
		}
		_, err := process.Do(p, "OrderShipped", effect("ship"))
		return err
	})
	for i := range orders {
		appendOrderEvent(t, c, i, "OrderPlaced")
		appendOrderEvent(t, c, i, []string{"PaymentReceived", "OrderCancelled"}[i%2])
	}
	startProcessWorker(t, newProcessClient(t, s.URL), orderly)
	for range 5 {
		before := steps.Load()
		crash := startProcessWorker(t, c, orderly)
		eventually.True(t, "another step", func() bool { return steps.Load() > before || before >= orders*3/2 })
		crash()
	}
	counts := map[string]int{}
	for i := range orders {
		awaitProcess(t, c, i, []string{"Begun DepositCharged Waited OrderShipped Ended", "Begun DepositCharged Waited Ended"}[i%2])
	}
	for _, what := range done.Range {
		counts[what.(string)]++
	}
	if counts["charge"] != orders || counts["ship"] != orders/2 {
		t.Errorf("each effect must have one key: %v", counts)
	}
	if timers := slices.Collect(func(yield func(client.Timer) bool) {
		for timer, err := range c.Timers(ctx) {
			if err != nil || !yield(timer) {
				return
			}
		}
	}); len(timers) > 0 {
		t.Errorf("%d timers wait for processes that have ended", len(timers))
	}
}

// A workflow worker adds the event types that it needs to its consumer group, and changes no other setting.
func TestWork_Group(t *testing.T) {
	_, c := newProcessNode(t)
	ctx := t.Context()
	if _, err := c.DefineGroup(ctx, "fulfil", client.GroupDefinition{Key: "tag:order", Lease: "7s", Match: []byte(`{"types":["It's old","OrderPlaced"]}`)}); err != nil {
		t.Fatal(err)
	}
	sleeps := definition(func(p *process.Process) error { p.Wait("PaymentReceived"); return nil })
	sleeps.Hears = append(sleeps.Hears, "It's lost")
	startProcessWorker(t, c, sleeps)
	appendOrderEvent(t, c, 1, "OrderPlaced")
	awaitProcess(t, c, 1, "Begun Waiting")
	if g, err := c.Group(ctx, "fulfil"); err != nil || g.Lease != "7s" || !strings.Contains(string(g.Match), "It's old") {
		t.Errorf("%+v, %v", g, err)
	}
	// The worker rejects a consumer group that filters by more than event types, because it would miss the events that resume
	// workflows.
	g, err := c.DefineGroup(ctx, "all", client.GroupDefinition{Key: "tag:order", Lease: "7s", Match: []byte(`{"category":"order"}`)})
	if err != nil {
		t.Fatal(err)
	}
	all := definition(sleeps.Run)
	all.Name = "order"
	clienttest.ErrorContains(t, all.Work(ctx, c, client.WorkOptions{}), "other events are in such streams already: give the workflows another name")
	all.Name = "all"
	err = all.Work(ctx, c, client.WorkOptions{})
	if want := `cairn group put all --key tag:order --type OrderPlaced --type all.Woken --type PaymentReceived --type OrderCancelled --lease 7s --attempts 20 --on-failure hold`; err == nil || !strings.HasSuffix(err.Error(), "\n"+want) {
		t.Errorf("%s: got %v, want %s", g.Match, err, want)
	}
	other := sleeps
	other.Key = "customer"
	if err := other.Work(ctx, c, client.WorkOptions{}); err == nil || !strings.Contains(err.Error(), "tag:customer") {
		t.Errorf("another key: %v", err)
	}
}

// A worker that may not change the group fails with an error that gives the command for an administrator.
func TestWork_NarrowToken(t *testing.T) {
	s := memserver.New(t, func(o *httpapi.Options) { o.Auth = true })
	s.Now = func() int64 { return time.Now().UnixNano() }
	as := func(token string) *client.Client {
		c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true, Token: token})
		clienttest.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	operator, _ := s.Operator()
	admin := as(operator.Token(time.Now()))
	token, err := admin.CreateToken(t.Context(), client.Token{Name: "fulfil", Rights: event.Rights{Work: []string{"fulfil"}, Read: []string{"fulfil-*"}, Append: []string{"fulfil-*"}}})
	clienttest.NoError(t, err)
	d := definition(func(p *process.Process) error { p.WaitRow("stock", "tea", "true"); return nil })
	d.Hears = append(d.Hears, "It's lost")
	worker := as(token.Secret)
	err = d.Work(t.Context(), worker, client.WorkOptions{})
	clienttest.ErrorContains(t, err, "\n"+`cairn workflow define fulfil --key order --begins OrderPlaced --hears PaymentReceived --hears OrderCancelled --hears 'It'\''s lost'`)
	clienttest.NoError(t, d.Define(t.Context(), admin))
	startProcessWorker(t, worker, d)
	appendOrderEvent(t, admin, 1, "OrderPlaced")
	eventually.True(t, "a person reads that it may not read the row", func() bool {
		for e := range admin.Parked(t.Context(), "fulfil") {
			return strings.Contains(e.Reason, "projection stock")
		}
		return false
	})
}

// Two application versions with different event types start concurrently. Neither removes the other's type from the group.
func TestWork_TwoVersionsAtOnce(t *testing.T) {
	_, c := newProcessNode(t)
	for round := range 20 { // the first round creates the group, and later rounds change it
		var versions sync.WaitGroup
		for _, typ := range []string{"A", "B"} {
			d := definition(nil)
			d.Hears = []string{fmt.Sprint(typ, round)}
			versions.Go(func() {
				if err := d.Define(t.Context(), c); err != nil {
					t.Error(err)
				}
			})
		}
		versions.Wait()
	}
	if g, err := c.Group(t.Context(), "fulfil"); err != nil || strings.Count(string(g.Match), ",") != 41 {
		t.Errorf("%s, %v", g.Match, err)
	}
}

// During a deploy, an old worker returns events that only the new version subscribes to, so that they are redelivered.
func TestWork_Deploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memserver.Open(t, nil)
		s.Now = func() int64 { return time.Now().UnixNano() }
		c := newLinkedClient(t, nil, s.ServeHTTP)
		old := definition(func(p *process.Process) error { p.Wait("PaymentReceived"); return nil })
		stopOld := startProcessWorker(t, c, old)
		appendOrderEvent(t, c, 1, "OrderPlaced")
		awaitProcess(t, c, 1, "Begun Waiting")
		next := definition(func(p *process.Process) error { p.Wait("PaymentReceived", "OrderLost"); return nil })
		next.Hears = append(next.Hears, "OrderLost")
		startProcessWorker(t, c, next)()
		appendOrderEvent(t, c, 1, "OrderLost")
		eventually.True(t, "the old worker gives the event back", func() bool {
			g, err := c.Group(t.Context(), "fulfil")
			return err == nil && len(g.Delays) == 1 && strings.Contains(g.Delays[0].Reason, "doesn't hear OrderLost")
		})
		stopOld()
		startProcessWorker(t, c, next)
		awaitProcess(t, c, 1, "Begun Waiting Waited Ended")
	})
}

// A workflow's waits time out by the cluster's clock, even if the worker's clock is behind.
func TestWork_SlowClock(t *testing.T) {
	s, c := newProcessNode(t)
	ahead := func() time.Time { return time.Now().Add(20 * time.Minute) }
	s.Now = func() int64 { return ahead().UnixNano() }
	startProcessWorker(t, c, definition(func(p *process.Process) error { p.WaitFor(15*time.Minute, "PaymentReceived"); return nil }))
	begun := ahead()
	appendOrderEvent(t, c, 1, "OrderPlaced")
	awaitProcess(t, c, 1, "Begun Waiting")
	for timer, err := range c.Timers(t.Context()) {
		if err != nil || timer.At.Before(begun.Add(15*time.Minute)) {
			t.Errorf("the time is up at %v, %v", timer.At, err)
		}
	}
}

// An operator ends a workflow while its worker is running a step.
func TestWork_EndedByOperator(t *testing.T) {
	_, c := newProcessNode(t)
	begun, ended := make(chan bool), make(chan bool)
	var steps atomic.Int32
	startProcessWorker(t, c, definition(func(p *process.Process) error {
		_, err := process.Do(p, "Tried", func(context.Context, *process.Step) (any, error) {
			if steps.Add(1) == 1 {
				close(begun)
				<-ended
			}
			return nil, nil
		})
		return err
	}))
	appendOrderEvent(t, c, 1, "OrderPlaced")
	<-begun
	if _, err := c.Append(t.Context(), "fulfil-1", []event.Event{{Type: "fulfil.Ended", Data: []byte(`{"failure":"Ann has ended it"}`)}}); err != nil {
		t.Fatal(err)
	}
	close(ended)
	eventually.True(t, "the group has nothing to do", func() bool {
		g, err := c.Group(t.Context(), "fulfil")
		return err == nil && g.First == 0
	})
	if awaitProcess(t, c, 1, "Ended"); steps.Load() != 1 {
		t.Errorf("the step was done %d times", steps.Load())
	}
}

// A step may delete or erase its workflow's start event. The current run already has the event, and completes.
func TestWork_StepRemovesStartEvent(t *testing.T) {
	for name, remove := range map[string]func(context.Context, *client.Client) error{
		"deletes": func(ctx context.Context, c *client.Client) error {
			_, err := c.Delete(ctx, "order-1", client.DeleteOptions{})
			return err
		},
		"erases": func(ctx context.Context, c *client.Client) error {
			_, err := c.Erase(ctx, client.ErasureRequest{Tag: "order:1", Reason: "asked for"})
			return err
		},
	} {
		for steps, before := range []string{"", "Asked "} {
			t.Run(name+" "+before, func(t *testing.T) {
				_, c := newProcessNode(t)
				startProcessWorker(t, c, definition(func(p *process.Process) error {
					for range steps {
						_, _ = process.Do(p, "Asked", emptyStep)
					}
					_, _ = process.Do(p, "Removed", func(ctx context.Context, _ *process.Step) (any, error) { return nil, remove(ctx, c) })
					_, err := process.Do(p, "Told", emptyStep)
					return err
				}))
				appendOrderEvent(t, c, 1, "OrderPlaced")
				awaitProcess(t, c, 1, "Begun "+before+"Removed Told Ended")
				all := readProcess(t, c, 1)
				placed := event.Event{Stream: "order-1", ID: all[0].CausationID}
				if got := all[len(all)-2].ID; got != client.ReactionID(&placed, "fulfil/Told", 0) {
					t.Errorf("the last step has the id %s, which is not its key", got)
				}
			})
		}
	}
}

// A worker cannot learn about an event that its consumer group has not delivered by sending a workflow report for it.
func TestReport_UndeliveredEvent(t *testing.T) {
	_, c := newProcessNode(t)
	appendOrderEvent(t, c, 1, "OrderPlaced")
	clienttest.NoError(t, definition(nil).Define(t.Context(), c))
	reply, err := c.ReportProcess(t.Context(), &client.Delivery{Group: "fulfil"}, &api.ProcessReport{Begins: "OrderPlaced", Position: 2, Fence: 3, Opens: true})
	if err != nil || reply.Begun != nil || reply.Leave == nil || reply.Leave.How != api.LeaveSettled {
		t.Errorf("%+v, %v", reply, err)
	}
}

// A step that finishes after its worker was stopped must still record its result. Otherwise a cancellation would skip its compensation.
func TestWork_StepEndsAfterStop(t *testing.T) {
	_, c := newProcessNode(t)
	begun := make(chan bool)
	stop := startProcessWorker(t, c, process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		_, err := process.Do(p, "Charged", func(ctx context.Context, _ *process.Step) (int, error) { close(begun); <-ctx.Done(); return 1, nil })
		return err
	}})
	appendOrderEvent(t, c, 7, "OrderPlaced")
	<-begun
	stop()
	awaitProcess(t, c, 7, "Begun Charged")
}

// definition returns the order fulfillment workflow with run as its function.
func definition(run func(*process.Process) error) process.Definition {
	return process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"PaymentReceived", "OrderCancelled"}, Run: run}
}

// emptyStep is a step that succeeds without side effects.
func emptyStep(context.Context, *process.Step) (string, error) { return "", nil }

// If the connection fails while a step's result is reported, the worker must resend the report and not rerun the step,
// even after the client has exhausted its own retries.
func TestWork_ReportOutcomeUnknown(t *testing.T) {
	for name, recorded := range map[string]bool{"request lost": false, "response lost": true} {
		t.Run(name, func(t *testing.T) {
			s, c := newProcessNode(t)
			var runs atomic.Int32
			var dropped atomic.Bool
			s.Replace("POST /v1/processes/fulfil/report", func(w http.ResponseWriter, r *http.Request) {
				if runs.Load() > 0 && !dropped.Swap(true) {
					if recorded {
						ask(s, r)
					}
					clienttest.Abort()
				}
				s.API.ServeHTTP(w, r)
			})
			noRetries := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, s.URL)
			startProcessWorker(t, noRetries, definition(func(p *process.Process) error {
				_, err := process.Do(p, "Charged", func(context.Context, *process.Step) (int32, error) { return runs.Add(1), nil })
				return err
			}))
			appendOrderEvent(t, c, 1, "OrderPlaced")
			awaitProcess(t, c, 1, "Begun Charged Ended")
			if runs.Load() != 1 || !dropped.Load() {
				t.Errorf("the step ran %d times, want 1; connection dropped: %t", runs.Load(), dropped.Load())
			}
		})
	}
}
