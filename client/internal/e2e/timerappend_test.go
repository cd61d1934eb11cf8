package e2e

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/event/cloudevent"
)

func TestAppendWithTimers(t *testing.T) {
	c, ctx := newClient(t, nil, newNode(t).URL), clienttest.Context(t)
	at, late := time.Date(2090, 1, 2, 3, 4, 5, 6, time.UTC), []event.Event{{Stream: "order-1", Type: "Late"}}
	timers := []client.NewTimer{{At: at, Key: `a"b`, Events: late}, {In: time.Hour, Events: late}}
	a := event.Append{Events: []event.Event{{Stream: "order-1", Type: "Placed", ID: "first"}}}
	r, set, err := c.AppendWithTimers(ctx, a, timers...)
	if err != nil || r.Version != 1 || len(set) != 2 || set[0].Timer != `a"b/0` || !set[0].At.Equal(at) {
		t.Fatalf("got %+v, %+v, %v", r, set, err)
	}
	if timer, err := c.Timer(ctx, set[1].Timer); err != nil || timer.State != "waiting" {
		t.Errorf("the timer without a key: %+v, %v", timer, err)
	}
	if r, again, err := c.AppendWithTimers(ctx, a, timers...); err != nil || !r.Duplicate || !slices.Equal(again, set) {
		t.Errorf("a retry: got %+v, %+v, %v; want %+v", r, again, err, set)
	}
	a.Events[0].ID = "second"
	if _, _, err := c.AppendWithTimers(ctx, a, timers...); !client.IsIDReused(err) {
		t.Errorf("a used key: got %v, want id-reused", err)
	}
}

func TestAppendWithTimers_RetriesWhileLeased(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	s.Add(event.Event{Stream: "order-1", Type: "OrderPlaced", Data: []byte("{}")})
	var appends atomic.Int32
	c := newClient(t, nil, clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/append" && appends.Add(1) == 1 {
			clienttest.Problem(w, http.StatusInsufficientStorage, client.CodeDiskFull, "")
			return
		}
		s.ServeHTTP(w, r)
	}))
	results := make(chan error, 2)
	startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
		mail := []event.Event{{Stream: "mail", Type: "MailSent"}}
		_, _, err := c.AppendWithTimers(ctx, event.Append{Events: mail, Settles: []event.Settlement{d.Settlement()}}, client.NewTimer{In: time.Hour, Events: mail})
		results <- err
		return nil
	}, client.WorkOptions{})
	if err := <-results; err != nil || appends.Load() != 2 {
		t.Errorf("got %v after %d attempts, want success after 2", err, appends.Load())
	}
}

func TestAppendWithTimers_EquivalentCloudEventIsRetry(t *testing.T) {
	c, ctx := newClient(t, nil, newNode(t).URL), clienttest.Context(t)
	for i, at := range []string{"2030-01-01T00:00:00Z", "2030-01-01T00:00:00.000+00:00"} {
		e := must(cloudevent.Decode([]byte(`{"specversion":"1.0","source":"shop","id":"1","type":"Placed","data":{},"time":"` + at + `"}`)))
		e.Stream = "order-1"
		timer := client.NewTimer{In: time.Hour, Events: []event.Event{{Stream: "order-1", Type: "Late"}}}
		if r, set, err := c.AppendWithTimers(ctx, event.Append{Events: []event.Event{e}}, timer); err != nil || r.Duplicate != (i == 1) || len(set) != 1 {
			t.Fatalf("attempt %d: got %+v, %+v, %v", i, r, set, err)
		}
	}
}
