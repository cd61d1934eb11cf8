package e2e

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// A panic or runtime.Goexit in a handler counts as one failed attempt. The worker continues with other events.
func TestWork_Panic(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Attempts: 1})
	addOrders(s, 4, 1)
	c := newClient(t, nil, s.URL)
	failed := 0
	w := startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
		var addresses map[string]string
		switch d.Event.Stream {
		case "order-0":
			//lint:ignore SA5000 the handler is to panic as real ones do
			addresses["Ann"] = "Oslo"
		case "order-1":
			panic(client.RetryIn(0, "no decision"))
		case "order-2":
			runtime.Goexit()
		}
		return answer(ctx, c, d)
	}, client.WorkOptions{Failed: func(*client.Delivery, error) { failed++ }})
	waitGroup(t, c, "three are parked", func(g *client.Group) bool { return g.Parked == 3 && g.UnderWay+g.Waiting == 0 })
	w.end(t)
	if got := len(streamOf(s, "mail-order-3")); got != 1 || failed != 3 {
		t.Errorf("the good order has %d answers and Failed was called %d times, want 1 and 3", got, failed)
	}
	want := [][]string{{"panic at ", "panic_test.go:", "nil map"}, {"panic at ", "no decision"}, {"runtime.Goexit"}}
	for parked, err := range c.Parked(clienttest.Context(t), "mailer") {
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(want[0], func(part string) bool { return !strings.Contains(parked.Reason, part) }) {
			t.Errorf("the reason is %q, want one with %q", parked.Reason, want[0])
		}
		want = want[1:]
	}
}

func TestWork_LogsErrors(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`), Attempts: 1, Lease: "1h"})
	addOrders(s, 2, 1)
	lines := make(chan string, 100)
	c := newClient(t, func(c *client.Config) { c.Logger = warnings(func(line string) { lines <- line }).logger() }, s.URL)
	w := startWork(t, c, func(_ context.Context, d *client.Delivery) error {
		if d.Event.Stream == "order-0" {
			return client.RetryIn(time.Hour, "no stock")
		}
		return errors.New("no address")
	}, client.WorkOptions{})
	waitGroup(t, c, "both are handled", func(g *client.Group) bool { return g.Parked == 1 && g.Delayed == 1 })
	w.end(t)
	logged := ""
	for range len(lines) {
		logged += <-lines
	}
	if !strings.Contains(logged, `attempt=1 error="no address"`) || strings.Contains(logged, "no stock") {
		t.Errorf("logged %q, want the error but not the requested retry", logged)
	}
}

func TestAppendStream_Panic(t *testing.T) {
	c := newClient(t, nil, newNode(t).URL)
	lines := func(yield func(event.Append) bool) {
		yield(event.Append{Events: []event.Event{{Stream: "order-1", Type: "OrderPlaced"}}})
		panic("no more orders")
	}
	var got []error
	for outcome, err := range c.AppendStream(clienttest.Context(t), lines, client.PipelineOptions{}) {
		if outcome.Err != nil {
			t.Error(outcome.Err)
		}
		got = append(got, err)
	}
	if len(got) != 2 || got[0] != nil || got[1] == nil || !strings.Contains(got[1].Error(), "no more orders") {
		t.Errorf("got %v, want an outcome and then the panic", got)
	}
}

func TestSubscribe_Panic(t *testing.T) {
	c := newClient(t, func(cfg *client.Config) { cfg.RetryFor = 1 }, deadNode(t))
	err := c.Subscribe(clienttest.Context(t), &ledger{}, client.SubscribeOptions{Interrupted: func(error) { panic("no logger") }})
	if err == nil || !strings.Contains(err.Error(), "no logger") {
		t.Errorf("got %v, want the panic", err)
	}
}
