package e2e

import (
	"errors"
	"net/http"
	"slices"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
)

func TestDelete(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	c := newClient(t, nil, f.URL)
	for range 4 {
		f.Add(event.Event{Stream: "thread-7", Type: "Said"})
	}
	plan, err := c.PlanDeletion(ctx, "thread-7", client.DeleteOptions{Before: 3})
	if err != nil || plan.Events != 2 || plan.Version != 4 {
		t.Errorf("plan %+v, %v", plan, err)
	}
	if d, err := c.Delete(ctx, "thread-7", client.DeleteOptions{Before: 3, Version: plan.Version}); err != nil || d != (client.Deletion{Stream: "thread-7", Events: 2, First: 3}) {
		t.Errorf("deleted %+v, %v", d, err)
	}
	if _, err = c.ReadStream(ctx, "thread-7", client.ReadOptions{From: 2}); !client.IsDeleted(err) {
		t.Errorf("a read from version 2: %v", err)
	}
	var p *client.Problem
	if !errors.As(err, &p) || p.Stream != "thread-7" || p.FirstVersion != 3 {
		t.Errorf("%+v", p)
	}
	if _, err := c.Delete(ctx, "thread-7", client.DeleteOptions{Version: 3}); !client.IsConflict(err) {
		t.Errorf("a deletion at another version: %v", err)
	}
	if d, err := c.Delete(ctx, "thread-7", client.DeleteOptions{}); err != nil || d != (client.Deletion{Stream: "thread-7", Events: 2}) {
		t.Errorf("deleted %+v, %v", d, err)
	}
	if version, err := c.Head(ctx, "thread-7"); err != nil || version != 0 {
		t.Errorf("version %d, %v", version, err)
	}
	if _, err := c.Delete(ctx, "thread-8", client.DeleteOptions{}); !client.IsNotFound(err) {
		t.Errorf("a stream that never was: %v", err)
	}
}

// The response to a deletion is lost, and another client recreates the stream. The retry must not delete the new events.
func TestDelete_Retry(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	f.Add(event.Event{Stream: "thread-7", Type: "Said"})
	f.Replace("DELETE /v1/streams/{stream}", func(w http.ResponseWriter, r *http.Request) {
		answer := ask(f, r)
		if len(f.Requests("DELETE ")) == 1 {
			f.Add(event.Event{Stream: "thread-7", Type: "Said"})
			clienttest.Abort()
		}
		send(w, answer)
	})
	d, err := newClient(t, nil, f.URL).Delete(ctx, "thread-7", client.DeleteOptions{})
	if want := (client.Deletion{Stream: "thread-7", First: 2}); err != nil || d != want {
		t.Errorf("got %+v, want %+v, %v", d, want, err)
	}
}

// If a stream is deleted between two pages, the iteration fails instead of ending early.
func TestDelete_BetweenPages(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	c := newClient(t, nil, f.URL)
	for range testhook.PageSize + 1 {
		f.Add(event.Event{Stream: "thread-7", Type: "Said"})
	}
	read := 0
	var last error
	for _, err := range c.AllOfStream(ctx, "thread-7", client.ReadOptions{}) {
		if last = err; err == nil {
			read++
		}
		if read == 1 {
			if _, err := c.Delete(ctx, "thread-7", client.DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !client.IsDeleted(last) || read != testhook.PageSize {
		t.Errorf("%d events, then %v", read, last)
	}
}

// A retried append does not restore deleted events, and reports that they were deleted.
func TestAppend_Deleted(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	c := newClient(t, nil, f.URL)
	said := []event.Event{{Type: "Said", ID: "1"}}
	if _, err := c.Append(ctx, "thread-7", said); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Delete(ctx, "thread-7", client.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, options := range map[string][]client.AppendOption{"shared": nil, "alone": {client.Missing()}} {
		if r, err := c.Append(ctx, "thread-7", said, options...); err != nil || !r.Duplicate || !r.Deleted {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
	if events := streamOf(f, "thread-7"); len(events) > 0 {
		t.Errorf("there are %+v", events)
	}
}

// If a stream is deleted during a decision, Decide restarts from an empty state.
func TestDecide_Deleted(t *testing.T) {
	for _, continued := range []bool{false, true} {
		f, ctx := newNode(t), clienttest.Context(t)
		c := newClient(t, nil, f.URL)
		f.Add(moved("account-1", "Deposited", 30))
		var balances []int
		d := withdraw("account-1")
		d.Decide = func(s *funds) ([]event.Event, error) {
			if balances = append(balances, s.balance); len(balances) == 1 {
				if _, err := c.Delete(ctx, "account-1", client.DeleteOptions{}); err != nil {
					return nil, err
				}
				if continued {
					f.Add(moved("account-1", "Deposited", 7))
				}
			}
			return []event.Event{moved("", "Deposited", 1)}, nil
		}
		made, err := client.Decide(ctx, c, d)
		want := []int{30, 0}
		if continued {
			want[1] = 7
		}
		if err != nil || !slices.Equal(balances, want) || made.Result.Version != uint64(2+want[1]/7) {
			t.Errorf("decided with %v, want %v: %+v, %v", balances, want, made.Result, err)
		}
	}
}
