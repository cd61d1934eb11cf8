package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestAppendAt(t *testing.T) {
	s := newNode(t)
	c := newClient(t, nil, s.URL)
	ctx := clienttest.Context(t)
	at := time.Date(2999, 1, 2, 3, 4, 5, 6, time.UTC)
	a := event.Append{Key: "k", Events: []event.Event{{Stream: "order-1", Type: "Late", Data: []byte(`{"n":1}`)}}}
	first, err := c.AppendAt(ctx, time.Now().Add(time.Hour), a)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := c.AppendAt(ctx, first.At, a); err != nil || again != first {
		t.Errorf("called again: %+v, want %+v", again, first)
	}
	a.Key = ""
	later := first.At.AddDate(1, 0, 0)
	if _, err := c.AppendAt(ctx, later, a); err != nil {
		t.Fatal(err)
	}
	var waiting []client.Timer
	for timer, err := range c.Timers(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		waiting = append(waiting, timer)
	}
	if len(waiting) != 2 || waiting[0].ID != first.Timer || !waiting[1].At.Equal(later) || !strings.Contains(string(waiting[0].Events[0]), `"Late"`) {
		t.Errorf("waiting: %+v", waiting)
	}
	if timer, err := c.CancelTimer(ctx, first.Timer); err != nil || timer.State != "cancelled" {
		t.Errorf("cancel: %+v, %v", timer, err)
	}
	if timer, err := c.Timer(ctx, first.Timer); err != nil || timer.State != "cancelled" {
		t.Errorf("a cancelled timer: %+v, %v", timer, err)
	}
	var p *client.Problem
	if _, err := c.AppendAt(ctx, at, event.Append{Events: a.Events}); !errors.As(err, &p) || p.Code != client.CodeInvalidRequest {
		t.Errorf("in 900 years: %v", err)
	}
}

// A scheduled append must reject invalid UTF-8, as an immediate one does, instead of storing U+FFFD in its place.
func TestAppendAt_InvalidUTF8(t *testing.T) {
	s := newNode(t)
	c := newClient(t, nil, s.URL)
	a := event.Append{Events: []event.Event{{Stream: "order-\xff", Type: "Late"}}}
	_, err := c.AppendAt(t.Context(), time.Now().Add(time.Hour), a)
	clienttest.ErrorContains(t, err, "invalid UTF-8")
	_, err = c.AppendIn(t.Context(), time.Hour, a)
	clienttest.ErrorContains(t, err, "invalid UTF-8")
	if sent := s.Requests("/v1/append"); len(sent) > 0 {
		t.Errorf("sent %q, want no request", sent)
	}
}
