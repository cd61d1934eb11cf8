package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

var errNoFunds = errors.New("no funds")

type funds struct{ balance, events int }

func (f *funds) add(e *event.Event) error {
	var amount int
	if err := json.Unmarshal(e.Data, &amount); err != nil {
		return err
	}
	if e.Type == "Withdrawn" {
		amount = -amount
	}
	f.balance += amount
	f.events++
	return nil
}

func moved(stream, typ string, amount int) event.Event {
	return event.Event{Stream: stream, Type: typ, Data: fmt.Append(nil, amount)}
}

// withdraw withdraws 10 from an account if it has that much.
func withdraw(stream string) client.Decider[funds] {
	return client.Decider[funds]{
		Streams: []string{stream},
		Fold:    (*funds).add,
		Decide: func(f *funds) ([]event.Event, error) {
			if f.balance < 10 {
				return nil, errNoFunds
			}
			return []event.Event{moved("", "Withdrawn", 10)}, nil
		},
	}
}

// Concurrent withdrawals never withdraw more than the account has.
func TestDecide_Contention(t *testing.T) {
	for name, query := range map[string]bool{"stream": false, "query": true} {
		t.Run(name, func(t *testing.T) {
			f := newNode(t)
			deposit := moved("account-1", "Deposited", 395)
			deposit.Tags = []string{"account:1"}
			f.Add(deposit)
			d := withdraw("account-1")
			if query {
				d.Streams, d.Query.Items = nil, []event.QueryItem{{Tags: []string{"account:1"}}}
				decide := d.Decide
				d.Decide = func(s *funds) ([]event.Event, error) {
					events, err := decide(s)
					for i := range events {
						events[i].Stream, events[i].Tags = "account-1", []string{"account:1"}
					}
					return events, err
				}
			}
			d.Tries = 200
			c := newClient(t, nil, f.URL)
			var done, refused atomic.Int32
			var wg sync.WaitGroup
			for range 64 {
				wg.Go(func() {
					_, err := client.Decide(clienttest.Context(t), c, d)
					switch {
					case err == nil:
						done.Add(1)
					case errors.Is(err, errNoFunds):
						refused.Add(1)
					default:
						t.Error(err)
					}
				})
			}
			wg.Wait()
			balance := 0
			for _, e := range streamOf(f, "account-1") {
				var amount int
				_ = json.Unmarshal(e.Data, &amount)
				if e.Type == "Withdrawn" {
					amount = -amount
				}
				if balance += amount; balance < 0 {
					t.Fatalf("the account has %d at version %d", balance, e.Version)
				}
			}
			if done.Load() != 39 || refused.Load() != 25 || balance != 5 {
				t.Errorf("%d withdrawn, %d refused, balance %d", done.Load(), refused.Load(), balance)
			}
		})
	}
}

// After a conflict, Decide reads only the new events, all as of one position. It folds each event
// once, in the order of the log.
func TestDecide_ReadsOnlyNewEvents(t *testing.T) {
	f := newNode(t)
	var reads []string
	short := func(w http.ResponseWriter, r *http.Request) { // limits each page to two events
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var query struct{ After uint64 }
		_ = json.Unmarshal(body, &query)
		q := r.URL.Query()
		reads = append(reads, cmp.Or(r.PathValue("stream"), "query")+" "+cmp.Or(q.Get("from"), q.Get("after"), fmt.Sprint(query.After)))
		q.Set("limit", "2")
		r.URL.RawQuery = q.Encode()
		f.API.ServeHTTP(w, r)
	}
	f.Replace("GET /v1/streams/{stream}/events", short)
	f.Replace("POST /v1/query", short)
	tagged := func(stream string, n int) event.Event {
		e := moved(stream, "Deposited", n)
		e.Tags = []string{"x"}
		return e
	}
	f.Add(tagged("a", 1), tagged("b", 2), moved("c", "Deposited", 3), tagged("a", 4), tagged("a", 5), tagged("b", 6))
	var seen []uint64
	tries := 0
	made, err := client.Decide(clienttest.Context(t), newClient(t, nil, f.URL), client.Decider[funds]{
		Streams: []string{"a", "missing", "c"},
		Query:   event.Query{Items: []event.QueryItem{{Tags: []string{"x"}}}},
		Begin:   func() funds { return funds{balance: 100} },
		Fold: func(s *funds, e *event.Event) error {
			seen = append(seen, e.Position)
			return s.add(e)
		},
		Decide: func(s *funds) ([]event.Event, error) {
			switch tries++; tries {
			case 1:
				f.Add(tagged("b", 7), moved("d", "Deposited", 99)) // the first event matches the decider's query
			case 2:
				f.Add(moved("c", "Deposited", 8), tagged("a", 9)) // changes both the decider's streams and its query
			case 3:
				f.Add(moved("missing", "Deposited", 10))
			}
			return []event.Event{moved("", "Withdrawn", 1), moved("d", "Deposited", 1)}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []uint64{2, 3, 4, 5, 6, 7, 8, 10, 11, 12}; !slices.Equal(seen, want) {
		t.Errorf("folded %v, want %v", seen, want)
	}
	if made.Tries != 4 || made.Position != 12 || made.State.balance != 155 || made.Result.First != 13 || made.Events[0].Stream != "a" {
		t.Errorf("got %+v", made)
	}
	want := []string{
		"a 1", "a 3", "missing 1", "c 1", "query 0", "query 3", "query 6",
		"a 4", "missing 1", "c 2", "query 7",
		"a 4", "missing 1", "c 2", "query 9",
		"a 5", "missing 1", "c 3", "query 11",
	}
	if !slices.Equal(reads, want) {
		t.Errorf("read %q, want %q", reads, want)
	}
}

// Decide reads all its streams and queries as of one position. Events appended meanwhile are applied in the next attempt, so the
// state sees all events in log order.
func TestDecide_SamePosition(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "Deposited", 1), moved("b", "Deposited", 2))
	f.Replace("GET /v1/streams/a/events", func(w http.ResponseWriter, r *http.Request) {
		answer := ask(f, r)
		if r.FormValue("from") == "1" {
			f.Add(moved("a", "Deposited", 3), moved("b", "Deposited", 4))
		}
		send(w, answer)
	})
	var seen []uint64
	made, err := client.Decide(clienttest.Context(t), newClient(t, nil, f.URL), client.Decider[funds]{
		Streams: []string{"a", "b"},
		Fold: func(s *funds, e *event.Event) error {
			seen = append(seen, e.Position)
			return s.add(e)
		},
		Decide: func(*funds) ([]event.Event, error) { return []event.Event{moved("", "Withdrawn", 1)}, nil },
	})
	if err != nil || made.Tries != 2 || made.State.balance != 10 || !slices.Equal(seen, clienttest.Positions(2, 5)) {
		t.Errorf("got %+v, %v, folded %v", made, err, seen)
	}
}

// If the outcome of an append is unknown, Decide repeats the same append instead of deciding again.
func TestDecide_UnknownOutcome(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "Deposited", 10))
	var sent []string
	lost := func() bool { return len(sent) < 4 }
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		sent = append(sent, string(body))
		answer := ask(f, r)
		if lost() {
			clienttest.Abort()
		}
		send(w, answer)
	})
	c := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, f.URL) // one attempt for each call
	made, err := client.Decide(clienttest.Context(t), c, withdraw("a"))
	if err != nil || made.Tries != 1 || !made.Result.Duplicate || len(streamOf(f, "a")) != 2 {
		t.Errorf("got %+v, %v, %d events", made, err, len(streamOf(f, "a")))
	}
	if len(sent) != 4 || !reflect.DeepEqual(slices.Compact(sent), []string{sent[0]}) {
		t.Errorf("sent %q", sent)
	}

	ctx, cancel := context.WithCancel(clienttest.Context(t))
	defer cancel()
	lost = func() bool {
		cancel()
		return true
	}
	f.Add(moved("b", "Deposited", 10))
	if _, err := client.Decide(ctx, c, withdraw("b")); !client.IsUnknown(err) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

// If an append has an unknown outcome and its retry is rejected, the first attempt may still succeed. Decide therefore tries
// again.
func TestDecide_UnknownThenRejected(t *testing.T) {
	for code, status := range map[string]int{client.CodeNoLeader: 503, client.CodeGuardFailed: 409} {
		f := newNode(t)
		f.Add(moved("a", "Deposited", 10))
		calls := 0
		f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
			switch calls++; calls {
			case 1:
				ask(f, r)
				clienttest.Abort()
			case 2:
				clienttest.Problem(w, status, code, "")
			default:
				f.API.ServeHTTP(w, r)
			}
		})
		c := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, f.URL)
		made, err := client.Decide(clienttest.Context(t), c, withdraw("a"))
		if err != nil || !made.Result.Duplicate || calls != 3 {
			t.Errorf("%s: got %+v, %v", code, made, err)
		}
	}
}

func TestDecide_TerminalOutcomes(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "Deposited", 10), event.Event{Stream: "bad", Type: "Deposited", Data: []byte(`"x"`)})
	c := newClient(t, nil, f.URL)

	made, err := client.Decide(clienttest.Context(t), c, client.Decider[funds]{Streams: []string{"a"}, Fold: (*funds).add,
		Decide: func(*funds) ([]event.Event, error) { return nil, nil }})
	if err != nil || made.Result.Last != 0 || made.State.balance != 10 || made.Tries != 1 || len(streamOf(f, "a")) != 1 {
		t.Errorf("nothing to do: %+v, %v", made, err)
	}
	if _, err := client.Decide(clienttest.Context(t), c, withdraw("missing")); err != errNoFunds {
		t.Errorf("got %v, want the unchanged error of Decide", err)
	}
	if _, err := client.Decide(clienttest.Context(t), c, withdraw("bad")); err == nil || len(streamOf(f, "bad")) != 1 {
		t.Errorf("an event that can't be folded: %v", err)
	}
	guard := []byte(`{"when":{"*":"{}"},"guards":{"Withdrawn":[{"rule":"event.data < 10"}]}}`)
	if _, err := c.DefineProjection(clienttest.Context(t), "guard", guard); err != nil {
		t.Fatal(err)
	}
	if made, err := client.Decide(clienttest.Context(t), c, withdraw("a")); codeOf(err) != client.CodeGuardFailed || made.Tries != 1 {
		t.Errorf("a guard: %+v, %v", made, err)
	}
	if err := c.DeleteProjection(clienttest.Context(t), "guard"); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Decide(clienttest.Context(t), c, client.Decider[funds]{}); err == nil {
		t.Error("nothing to read: no error")
	}

	d := withdraw("a")
	decide := d.Decide
	d.Tries = 3
	d.Decide = func(s *funds) ([]event.Event, error) {
		f.Add(moved("a", "Deposited", 10))
		return decide(s)
	}
	made, err = client.Decide(clienttest.Context(t), c, d)
	if !client.IsConflict(err) || made.Tries != 3 || !strings.Contains(err.Error(), "during each of 3 tries") {
		t.Errorf("got %+v, %v, want a conflict", made, err)
	}

	ctx, cancel := context.WithCancel(clienttest.Context(t))
	d.Tries = 0
	d.Decide = func(s *funds) ([]event.Event, error) {
		f.Add(moved("a", "Deposited", 10))
		cancel()
		return decide(s)
	}
	if _, err := client.Decide(ctx, c, d); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a cancellation", err)
	}
}

// Decide fails if the cluster's log is replaced with one that lacks events that Decide has already read.
func TestDecide_LogChanged(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "Deposited", 10))
	d := withdraw("a")
	d.Decide = func(*funds) ([]event.Event, error) {
		f.Add(moved("a", "Deposited", 10))
		f.Restore(otherLog, 1)
		return []event.Event{moved("", "Withdrawn", 10)}, nil
	}
	if _, err := client.Decide(clienttest.Context(t), newClient(t, nil, f.URL), d); !client.IsLogChanged(err) {
		t.Errorf("got %v", err)
	}
}
