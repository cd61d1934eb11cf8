package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// workNode returns a node whose leases follow the real time, with a group that selects all events.
func workNode(t *testing.T, d client.GroupDefinition) *memserver.Server {
	t.Helper()
	return withGroup(t, newNode(t), d)
}

// withGroup defines the consumer group "mailer" on s, makes its leases follow time.Now, and returns s.
func withGroup(t *testing.T, s *memserver.Server, d client.GroupDefinition) *memserver.Server {
	t.Helper()
	s.Now = func() int64 { return time.Now().UnixNano() }
	if _, err := newLinkedClient(t, nil, s.ServeHTTP).DefineGroup(clienttest.Context(t), "mailer", d); err != nil {
		t.Fatal(err)
	}
	return s
}

// addOrders appends n events to each stream, in round-robin order.
func addOrders(s *memserver.Server, streams, n int) {
	for i := range n {
		for stream := range streams {
			s.Add(event.Event{Stream: fmt.Sprint("order-", stream), Type: "OrderPlaced", Data: fmt.Appendf(nil, `{"n":%d}`, i)})
		}
	}
}

// shift is a worker that a test can stop.
type shift struct {
	stop func()
	done chan error
}

// startWork starts a worker with its own client. The worker stops when the test ends.
func startWork(t *testing.T, c *client.Client, handle func(context.Context, *client.Delivery) error, o client.WorkOptions) *shift {
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	w := &shift{stop: cancel, done: make(chan error, 1)}
	go func() { w.done <- c.Work(ctx, "mailer", handle, o) }()
	t.Cleanup(func() {
		cancel()
		<-w.done
	})
	return w
}

// end stops the worker and checks how it ended.
func (w *shift) end(t *testing.T) {
	t.Helper()
	w.stop()
	err := <-w.done
	w.done <- err
	if !errors.Is(err, context.Canceled) || err.Error() != context.Canceled.Error() {
		t.Errorf("the worker ended with %v", err)
	}
}

// waitGroup waits until a consumer group's status satisfies a condition.
func waitGroup(t *testing.T, c *client.Client, what string, is func(*client.Group) bool) {
	t.Helper()
	ctx := clienttest.Context(t)
	for {
		g, err := c.Group(ctx, "mailer")
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if is(&g) {
			return
		}
		time.Sleep(5 * time.Millisecond)
		if ctx.Err() != nil {
			t.Fatalf("%s: the group is %+v", what, g)
		}
	}
}

func isIdle(g *client.Group) bool { return g.UnderWay+g.Waiting+g.Parked == 0 }

// Several workers share the events. Each event is acknowledged once, in stream order, by the append of its result. No
// separate acknowledgement is sent.
func TestWork_AcknowledgesWithAppend(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	const streams, each = 7, 12
	addOrders(s, streams, each)
	var watcher *client.Client
	for i := range 3 {
		c := newClient(t, nil, s.URL)
		watcher = c
		startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
			if d.Key != d.Event.Stream {
				t.Errorf("the key of %s is %s", d.Event.Stream, d.Key)
			}
			return answer(ctx, c, d)
		}, client.WorkOptions{Parallel: 1 + 2*i, Failed: func(d *client.Delivery, err error) { t.Errorf("event %d: %v", d.Event.Position, err) }})
	}
	waitGroup(t, watcher, "all is done", isIdle)
	for i := range streams {
		answers := streamOf(s, fmt.Sprint("mail-order-", i))
		if len(answers) != each {
			t.Errorf("stream %d has %d answers", i, len(answers))
		}
		for n, e := range answers {
			if string(e.Data) != fmt.Sprintf(`{"n":%d}`, n) {
				t.Errorf("answer %d of stream %d is to %s", n, i, e.Data)
			}
		}
	}
	if sent := s.Requests("/settle"); len(sent) > 0 {
		t.Errorf("%d requests settle events that are settled", len(sent))
	}
}

// answer appends the result of a delivery, using a different client method for each stream.
func answer(ctx context.Context, c *client.Client, d *client.Delivery) error {
	mail := event.Event{Stream: "mail-" + d.Event.Stream, Type: "MailSent", Data: d.Event.Data}
	settles := []event.Settlement{d.Settlement()}
	switch d.Event.Stream {
	case "order-0":
		_, err := c.AppendMany(ctx, event.Append{Events: []event.Event{mail}, Settles: settles})
		return err
	case "order-1":
		_, err := client.Decide(ctx, c, client.Decider[int]{
			Streams: []string{mail.Stream}, Settles: d,
			Fold:   func(sent *int, _ *event.Event) error { *sent++; return nil },
			Decide: func(*int) ([]event.Event, error) { return []event.Event{mail}, nil },
		})
		return err
	case "order-2":
		one := slices.Values([]event.Append{{Events: []event.Event{mail}, Settles: settles}})
		for out, err := range c.AppendStream(ctx, one, client.PipelineOptions{}) {
			return errors.Join(out.Err, err)
		}
		return errors.New("no outcome")
	case "order-3":
		_, err := c.Append(ctx, mail.Stream, []event.Event{mail}, client.Settles(d), client.IdempotencyKey(fmt.Sprint(d.Event.Position)))
		return err
	}
	_, err := c.Append(ctx, mail.Stream, []event.Event{mail}, client.Settles(d))
	return err
}

// A handler's return value determines whether its event is acknowledged, retried or parked (dead-lettered), and whether later
// events with the same ordering key wait.
func TestWork_HandlerResults(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Attempts: 2})
	c := newClient(t, nil, s.URL)
	var mu sync.Mutex
	var got []string
	failures := 0
	later := 3
	w := startWork(t, c, func(_ context.Context, d *client.Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, fmt.Sprintf("%s %s %d", d.Event.Stream, d.Event.Data, d.Attempt))
		switch {
		case d.Event.Stream == "order-0" && string(d.Event.Data) == `{"n":0}` && later > 0:
			later--
			return fmt.Errorf("wrapped: %w", client.RetryIn(time.Millisecond, "not yet"))
		case d.Event.Stream == "order-1" && string(d.Event.Data) == `{"n":0}`:
			return client.Park("no address")
		}
		return nil
	}, client.WorkOptions{Worker: "ann", Failed: func(*client.Delivery, error) { failures++ }})
	addOrders(s, 3, 2)
	waitGroup(t, c, "one is parked, and another one waits for it", func(g *client.Group) bool { return g.Parked == 1 && g.UnderWay == 0 && g.Waiting <= 1 })
	var parked []client.ParkedEvent
	for p, err := range c.Parked(clienttest.Context(t), "mailer") {
		if err != nil {
			t.Fatal(err)
		}
		parked = append(parked, p)
	}
	if len(parked) != 1 || parked[0].Reason != "no address" || parked[0].Stream != "order-1" || !parked[0].Holds {
		t.Fatalf("parked are %+v", parked)
	}
	if n, err := c.DropParked(clienttest.Context(t), "mailer", parked[0].Position); n != 1 || err != nil {
		t.Fatalf("got %d, %v", n, err)
	}
	waitGroup(t, c, "all is done", isIdle)
	w.end(t)
	for stream, want := range map[string][]string{
		"order-0": {`{"n":0} 1`, `{"n":0} 1`, `{"n":0} 1`, `{"n":0} 1`, `{"n":1} 1`}, // RetryIn does not count as a failed attempt
		"order-1": {`{"n":0} 1`, `{"n":1} 1`},
		"order-2": {`{"n":0} 1`, `{"n":1} 1`},
	} {
		var of []string
		for _, g := range got {
			if rest, ok := strings.CutPrefix(g, stream+" "); ok {
				of = append(of, rest)
			}
		}
		if !slices.Equal(of, want) {
			t.Errorf("%s: got %q, want %q", stream, of, want)
		}
	}
	if failures != 4 {
		t.Errorf("%d failures were reported", failures)
	}
}

// A stopping worker finishes its running handlers. It immediately releases all other events, including those of a lease in flight.
func TestWork_Stops(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "24h"})
	addOrders(s, 20, 1)
	c := newClient(t, nil, s.URL)
	begun, finish := make(chan string), make(chan bool)
	quick := make(chan bool, 5)
	for range cap(quick) {
		quick <- true // a fast handler makes the worker lease several events per request
	}
	w := startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
		select {
		case <-quick:
			return nil
		default:
		}
		begun <- d.Event.Stream
		<-finish
		return ctx.Err()
	}, client.WorkOptions{})
	last := <-begun
	waitGroup(t, c, "events wait in the worker", func(g *client.Group) bool { return g.UnderWay > 1 })
	w.stop()
	var mu sync.Mutex
	var others []string
	startWork(t, newClient(t, nil, s.URL), func(_ context.Context, d *client.Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		others = append(others, d.Event.Stream)
		return nil
	}, client.WorkOptions{Parallel: 3})
	waitGroup(t, c, "the others are done", func(g *client.Group) bool { return g.Waiting == 0 && g.UnderWay == 1 })
	finish <- true
	w.end(t)
	waitGroup(t, c, "all is done", isIdle)
	mu.Lock()
	defer mu.Unlock()
	if len(others) != 14 || slices.Contains(others, last) {
		t.Errorf("the other worker got %q, and %s was begun", others, last)
	}
}

// lose lets the node handle a route's requests, but breaks the connection instead of responding while want returns true.
func lose(s *memserver.Server, route string, want func(body []byte) bool) {
	s.Replace("POST /v1/groups/mailer/"+route, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		answer := ask(s, r)
		if want(answer.Body.Bytes()) {
			clienttest.Abort()
		}
		send(w, answer)
	})
}

// Responses to each kind of request are lost. No event is handled twice or reported as failed.
func TestWork_LostResponses(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "24h"})
	var mu sync.Mutex
	lost := map[string]int{}
	once := func(route string) func([]byte) bool {
		return func(answer []byte) bool {
			mu.Lock()
			defer mu.Unlock()
			lost[route]++
			return lost[route]%2 == 1 && !bytes.Contains(answer, []byte("[]"))
		}
	}
	lose(s, "lease", once("lease"))
	lose(s, "settle", once("settle"))
	c := newClient(t, nil, s.URL)
	handled := map[uint64]int{}
	startWork(t, c, func(_ context.Context, d *client.Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		handled[d.Event.Position]++
		return nil
	}, client.WorkOptions{Parallel: 2, Failed: func(d *client.Delivery, err error) { t.Errorf("event %d: %v", d.Event.Position, err) }})
	addOrders(s, 3, 10)
	waitGroup(t, c, "all is done", isIdle)
	mu.Lock()
	defer mu.Unlock()
	for position, n := range handled {
		if n != 1 {
			t.Errorf("event %d was handled %d times", position, n)
		}
	}
	if len(handled) != 30 || lost["lease"] == 0 || lost["settle"] == 0 {
		t.Errorf("%d events were handled, and %v answers lost", len(handled), lost)
	}
}

// The worker stops before it receives the response to a lease. Another worker still gets the events.
func TestWork_StopsDuringLease(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "24h"})
	c := newClient(t, nil, s.URL)
	var w *shift
	ready, stopped := make(chan bool), make(chan bool)
	var once sync.Once
	s.Replace("POST /v1/groups/mailer/lease", func(rw http.ResponseWriter, r *http.Request) {
		answer := ask(s, r)
		first := false
		once.Do(func() { first = true })
		if first {
			<-ready
			w.stop()
			<-r.Context().Done()
			close(stopped)
			return
		}
		send(rw, answer)
	})
	addOrders(s, 1, 1)
	w = startWork(t, c, func(context.Context, *client.Delivery) error {
		t.Error("a stopped worker has begun an event")
		return nil
	}, client.WorkOptions{})
	close(ready)
	<-stopped
	w.end(t)
	startWork(t, c, func(context.Context, *client.Delivery) error { return nil }, client.WorkOptions{})
	waitGroup(t, c, "all is done", isIdle)
}

// The worker extends the lease while a slow handler runs, so the event is not redelivered.
func TestWork_Extends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withGroup(t, memserver.Open(t, nil), client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "4s"})
		addOrders(s, 1, 2)
		c := newLinkedClient(t, nil, s.ServeHTTP)
		attempts := make(chan int, 10)
		for range 2 {
			startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
				attempts <- d.Attempt
				for before := len(s.Requests("/settle")); len(s.Requests("/settle")) < before+4; { // the worker extends the lease after each third of its duration
					time.Sleep(5 * time.Millisecond)
					if err := context.Cause(ctx); err != nil {
						return err
					}
				}
				return nil
			}, client.WorkOptions{Failed: func(d *client.Delivery, err error) { t.Errorf("event %d: %v", d.Event.Position, err) }})
		}
		waitGroup(t, c, "all is done", isIdle)
		close(attempts)
		for n := range attempts {
			if n != 1 {
				t.Errorf("an event was handed out for the %d. time", n)
			}
		}
	})
}

// A worker that fails to extend its lease learns that another worker has the event, and its results are rejected.
func TestWork_LeaseLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withGroup(t, memserver.Open(t, nil), client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "1s"})
		addOrders(s, 1, 1)
		slow, fast := newLinkedClient(t, nil, s.ServeHTTP), newLinkedClient(t, nil, s.ServeHTTP)
		s.Replace("POST /v1/groups/mailer/settle", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			if bytes.Contains(body, []byte(`"slow"`)) && len(streamOf(s, "mail")) == 0 {
				clienttest.Problem(w, http.StatusServiceUnavailable, api.CodeOverloaded, "")
				return
			}
			s.API.ServeHTTP(w, r)
		})
		begun := make(chan bool)
		told := make(chan error, 2)
		startWork(t, slow, func(ctx context.Context, d *client.Delivery) error {
			begun <- true
			<-ctx.Done()
			told <- context.Cause(ctx)
			_, err := slow.Append(context.WithoutCancel(ctx), "mail", []event.Event{{Type: "MailSent"}}, client.Settles(d))
			return err
		}, client.WorkOptions{Worker: "slow", Failed: func(_ *client.Delivery, err error) { told <- err }})
		<-begun
		startWork(t, fast, func(ctx context.Context, d *client.Delivery) error {
			_, err := fast.Append(ctx, "mail", []event.Event{{Type: "MailSent"}}, client.Settles(d))
			return err
		}, client.WorkOptions{Worker: "fast"})
		for range 2 {
			if err := <-told; !client.IsLeaseLost(err) && !client.IsAlreadySettled(err) {
				t.Errorf("got %v", err)
			}
		}
		if sent := streamOf(s, "mail"); len(sent) != 1 {
			t.Errorf("%d mails were sent", len(sent))
		}
	})
}

// After a restore, the cluster pauses deliveries. Once they resume, the worker continues, and again receives the events that it
// acknowledged after the backup.
func TestWork_Restored(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	addOrders(s, 1, 2)
	_, backup := s.Machine.Applied()
	c := newClient(t, nil, s.URL)
	got := make(chan uint64, 100)
	w := startWork(t, c, func(_ context.Context, d *client.Delivery) error {
		got <- d.Event.Position
		return nil
	}, client.WorkOptions{})
	want := func(positions ...uint64) {
		t.Helper()
		for _, position := range positions {
			if at := <-got; at != position {
				t.Fatalf("got the event at %d, want %d", at, position)
			}
		}
	}
	want(backup-1, backup)
	waitGroup(t, c, "all is done", isIdle)
	s.Restore(otherLog, backup)
	waitGroup(t, c, "the group rests", func(g *client.Group) bool { return g.Held })
	if err := c.ResumeWork(clienttest.Context(t)); err != nil {
		t.Fatal(err)
	}
	want(backup-1, backup)
	waitGroup(t, c, "all is done again", isIdle)
	w.end(t) // stop the worker first, because it would wait for the new node
}

// The worker reports both the loss and the recovery of its connection.
func TestWork_Reconnects(t *testing.T) {
	s := workNode(t, client.GroupDefinition{})
	var gone atomic.Bool
	gone.Store(true)
	s.Replace("POST /v1/groups/{name}/lease", func(w http.ResponseWriter, r *http.Request) {
		if gone.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		s.API.ServeHTTP(w, r)
	})
	told := make(chan string, 100)
	w := startWork(t, newClient(t, func(cfg *client.Config) { cfg.RetryFor = time.Millisecond }, s.URL), func(context.Context, *client.Delivery) error { return nil },
		client.WorkOptions{Interrupted: func(error) { told <- "gone" }, Reconnected: func() { told <- "back" }})
	if got := <-told; got != "gone" {
		t.Errorf("got %s", got)
	}
	gone.Store(false)
	s.Add(event.Event{Stream: "a", Type: "T"})
	for got := "gone"; got != "back"; {
		got = <-told
	}
	w.end(t)
	if len(told) > 0 {
		t.Errorf("got %s", <-told)
	}
}

// Work returns an error if the cluster rejects its requests.
func TestWork_Rejected(t *testing.T) {
	s := workNode(t, client.GroupDefinition{})
	c := newClient(t, nil, s.URL)
	w := startWork(t, c, func(context.Context, *client.Delivery) error { return nil }, client.WorkOptions{})
	if err := c.DeleteGroup(clienttest.Context(t), "mailer"); err != nil {
		t.Fatal(err)
	}
	err := <-w.done
	w.done <- err
	if !client.IsNotFound(err) {
		t.Errorf("got %v", err)
	}
}

// After a restore, fencing tokens can repeat. A result for a delivery from the old log is rejected.
func TestSettles_Restored(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "24h"})
	addOrders(s, 1, 2)
	_, backup := s.Machine.Applied()
	c, ctx := newClient(t, nil, s.URL), clienttest.Context(t)
	old, err := c.Lease(ctx, "mailer", client.LeaseOptions{})
	if err != nil || len(old) != 1 {
		t.Fatalf("got %v, %v", old, err)
	}
	s.Restore(otherLog, backup)
	addOrders(s, 2, 5)
	for _, err := range c.AllEvents(ctx, event.Filter{}, client.ReadOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Append(ctx, "mail", []event.Event{{Type: "MailSent"}}, client.Settles(old[0])); !client.IsLogChanged(err) {
		t.Errorf("got %v", err)
	}
}

// The client does not retry moving a consumer group's position (a seek), because events delivered since the first attempt would
// be processed twice.
func TestSeek_LostResponse(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	var asked atomic.Int32
	lose(s, "seek", func([]byte) bool { return asked.Add(1) == 1 })
	err := newClient(t, nil, s.URL).SeekGroup(clienttest.Context(t), "mailer", client.Checkpoint{})
	if err == nil || !strings.Contains(err.Error(), "check its status") || asked.Load() != 1 {
		t.Errorf("%v, asked %d times", err, asked.Load())
	}
}

// Tests the low-level calls that Work uses.
func TestLease(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Lease: "24h"})
	addOrders(s, 2, 2)
	c, ctx := newClient(t, nil, s.URL), clienttest.Context(t)
	lease := func(o client.LeaseOptions) []*client.Delivery {
		t.Helper()
		all, err := c.Lease(ctx, "mailer", o)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	first := lease(client.LeaseOptions{Max: 3, Run: 2, Key: "k", Worker: "ann"})
	again := lease(client.LeaseOptions{Max: 3, Run: 2, Key: "k", Worker: "ann"})
	if len(first) != 3 || len(again) != 3 || first[2].Fence != again[2].Fence || first[0].Event.Position != again[0].Event.Position {
		t.Fatalf("got %+v and %+v", first, again)
	}
	if left := time.Until(first[0].Expires); left < 23*time.Hour || left > 24*time.Hour || first[0].Log != memserver.LogID {
		t.Errorf("got %+v", first[0])
	}
	if err := c.Extend(ctx, first[0]); err != nil {
		t.Error(err)
	}
	if err := c.Settle(ctx, first[0], nil); err != nil {
		t.Error(err)
	}
	if err := c.Settle(ctx, first[0], nil); !client.IsAlreadySettled(err) || client.IsLeaseLost(err) {
		t.Errorf("got %v", err)
	}
	if err := c.Settle(ctx, first[1], client.RetryIn(0, "")); err != nil {
		t.Error(err)
	}
	if err := c.Extend(ctx, first[1]); !client.IsLeaseLost(err) {
		t.Errorf("got %v", err)
	}
	_, err := c.Append(ctx, "mail", []event.Event{{Type: "MailSent"}}, client.Settles(first[1]))
	if !client.IsLeaseLost(err) || len(streamOf(s, "mail")) > 0 {
		t.Errorf("got %v", err)
	}
	if rest := lease(client.LeaseOptions{Max: 10}); len(rest) != 1 || rest[0].Event.Position != first[1].Event.Position {
		t.Errorf("got %+v", rest)
	}
}

// When a worker releases events, it reports whether a handler has started them. With an older node that rejects this field,
// the events are still released.
func TestWork_ReleasesUnstartedEvents(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	var refused, accepted atomic.Int32
	s.Replace("POST /v1/groups/mailer/settle", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(`"begun":false`)) {
			refused.Add(1)
			clienttest.Problem(w, 400, client.CodeInvalidRequest, "")
			return
		}
		accepted.Add(1)
		s.API.ServeHTTP(w, r)
	})
	addOrders(s, 1, 2)
	c := newClient(t, nil, s.URL)
	all, err := c.Lease(clienttest.Context(t), "mailer", client.LeaseOptions{Max: 2, Run: 2})
	if err != nil || len(all) != 2 || all[0].Redelivered {
		t.Fatalf("got %d events, %v", len(all), err)
	}
	if err := c.Settle(clienttest.Context(t), all[0], testhook.ErrGiveBack); err != nil || refused.Load() != 1 || accepted.Load() != 1 {
		t.Errorf("got %v after %d and %d requests", err, refused.Load(), accepted.Load())
	}
	waitGroup(t, c, "both wait", func(g *client.Group) bool { return g.Waiting == 2 && g.UnderWay == 0 })
}

// A worker's result may repeat an event with a client-supplied ID that is already stored without a causation ID.
func TestSettles_KnownIDs(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	addOrders(s, 2, 1)
	c := newClient(t, nil, s.URL)
	ctx := clienttest.Context(t)
	all, err := c.Lease(ctx, "mailer", client.LeaseOptions{Max: 2})
	if err != nil || len(all) != 2 {
		t.Fatalf("got %d events, %v", len(all), err)
	}
	withID, byKey := []event.Event{{Type: "Sent", ID: "mail 1"}}, []event.Event{{Type: "Sent"}}
	for _, events := range [][]event.Event{withID, byKey} {
		if _, err := c.Append(ctx, "mail", events, client.IdempotencyKey("key")); err != nil {
			t.Fatal(err)
		}
	}
	if r, err := c.Append(ctx, "mail", withID, client.Settles(all[0])); err != nil || !r.Duplicate {
		t.Errorf("an id: got %+v, %v", r, err)
	}
	if r, err := c.Append(ctx, "mail", byKey, client.IdempotencyKey("key"), client.Settles(all[1])); err != nil || !r.Duplicate {
		t.Errorf("a key: got %+v, %v", r, err)
	}
}

// The client batches the results of several handlers into one request. If one is rejected, the others are unaffected.
func TestWork_ResultsAreIndependent(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Attempts: 1})
	s.Replace("POST /v1/groups/mailer/settle", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte("unbearable")) {
			clienttest.Problem(w, 400, client.CodeInvalidRequest, "")
			return
		}
		s.API.ServeHTTP(w, r)
	})
	addOrders(s, 7, 1)
	c := newClient(t, nil, s.URL)
	var together sync.WaitGroup // so that the results are sent together
	together.Add(7)
	w := startWork(t, c, func(_ context.Context, d *client.Delivery) error {
		together.Done()
		together.Wait()
		if d.Event.Stream == "order-3" {
			return errors.New("unbearable")
		}
		return nil
	}, client.WorkOptions{Parallel: 7})
	waitGroup(t, c, "six are done", func(g *client.Group) bool { return g.Waiting == 0 && g.UnderWay == 1 })
	w.end(t)
}
