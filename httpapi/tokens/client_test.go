package tokens_test

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// Clients that already send a token keep appending, subscribing, consuming and polling rows while authentication is enabled.
func TestClient_TokensSwitchedOn(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"order"}}`, apitest.IsJSON).Check(t, 201)
	ts.Do("PUT", "/v1/projections/counts", `{"when":{"OrderPlaced":"{'n': 1}"}}`, apitest.IsJSON).Check(t, 202)
	token := ts.Token(t, "shop", event.Rights{Read: []string{"order-*"}, Append: []string{"order-*"}, Work: []string{"mailer"}, Projections: []string{"counts"}})
	c, err := client.New(client.Config{Nodes: []string{ts.URL}, Fixed: true, Token: strings.TrimPrefix(token, "Authorization: Bearer ")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	ctx, done := context.WithCancel(t.Context())
	numbers := make(chan int)
	var running sync.WaitGroup
	defer func() {
		done()
		close(numbers)
		running.Wait()
	}()
	reached := map[string]chan int{} // the number of the latest event that each client has received
	run := func(name string, program func(got func(e string)) error) {
		at := make(chan int, 1)
		reached[name] = at
		running.Go(func() {
			err := program(func(stream string) {
				n, _ := strconv.Atoi(strings.TrimPrefix(stream, "order-"))
				select {
				case before := <-at:
					n = max(n, before)
				default:
				}
				at <- n
			})
			if ctx.Err() == nil {
				t.Errorf("%s has ended: %v", name, err)
				done()
			}
		})
	}
	run("Follow", func(got func(string)) error {
		for e, err := range c.Follow(ctx, client.FollowOptions{Filter: event.Filter{Category: "order"}}) {
			if err != nil {
				return err
			}
			got(e.Stream)
		}
		return nil
	})
	run("Work", func(got func(string)) error {
		return c.Work(ctx, "mailer", func(_ context.Context, d *client.Delivery) error {
			got(d.Event.Stream)
			return nil
		}, client.WorkOptions{})
	})
	run("RowChanges", func(got func(string)) error {
		from := client.Checkpoint{}
		for {
			changes, err := c.RowChanges(ctx, "counts", client.RowChangesOptions{After: from, Wait: time.Minute})
			if err != nil {
				return err
			}
			for _, row := range changes.Rows {
				got(row.Key)
			}
			for row, err := range c.Rows(ctx, "counts", client.RowsOptions{}) {
				if err != nil {
					return err
				}
				got(row.Key)
			}
			from = changes.Checkpoint
		}
	})
	run("AppendStream", func(got func(string)) error {
		appends := func(yield func(event.Append) bool) {
			for n := range numbers {
				if !yield(event.Append{Events: []event.Event{{Stream: "order-" + strconv.Itoa(n), Type: "OrderPlaced"}}}) {
					return
				}
			}
		}
		for r, err := range c.AppendStream(ctx, appends, client.PipelineOptions{}) {
			if err = cmp.Or(err, r.Err); err != nil {
				return err
			}
			for stream := range r.Result.Versions {
				got(stream)
			}
		}
		return errors.New("there are no more appends")
	})

	last := 0
	place := func() {
		t.Helper()
		last += 2
		if _, err := c.Append(ctx, "order-"+strconv.Itoa(last-1), []event.Event{{Type: "OrderPlaced"}}); err != nil {
			t.Fatalf("Append: %v", err)
		}
		select {
		case numbers <- last:
		case <-ctx.Done():
		}
		for name, at := range reached {
			for n := 0; n < last; {
				select {
				case n = <-at:
				case <-ctx.Done():
					t.Fatalf("%s got nothing after order %d", name, n)
				}
			}
		}
	}
	place()
	ts.Require()
	place()
	ts.RequestNode().CheckCallers() // recheck the tokens of open requests now
	place()
	place()
}

// A client uses Decide with a tag query that is limited to the streams its token may read.
func TestClient_DecidesWithNarrowToken(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	token := ts.Token(t, "shop", event.Rights{Read: []string{"order-*"}, Append: []string{"order-*:OrderPlaced"}})
	ts.Require()
	c, err := client.New(client.Config{Nodes: []string{ts.URL}, Fixed: true, RetryFor: -1, Token: strings.TrimPrefix(token, "Authorization: Bearer ")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	tagged := []string{"customer:7"}
	ofCustomer := event.Query{Category: "order", Items: []event.QueryItem{{Tags: tagged}}}
	order := func(n int, meanwhile func()) (client.Decision[int], error) {
		return client.Decide(t.Context(), c, client.Decider[int]{
			Query: ofCustomer,
			Fold: func(seen *int, _ *event.Event) error {
				*seen++
				return nil
			},
			Decide: func(*int) ([]event.Event, error) {
				meanwhile()
				return []event.Event{{Stream: "order-" + strconv.Itoa(n), Type: "OrderPlaced", Tags: tagged}}, nil
			},
		})
	}
	if d, err := order(1, func() {}); err != nil || d.State != 0 || d.Tries != 1 {
		t.Fatalf("%+v, %v", d, err)
	}
	var other sync.Once
	d, err := order(2, func() {
		other.Do(func() {
			ts.Store.AddEvents(event.Event{Stream: "secret-1", Type: "T", Tags: tagged})
			ts.Store.AddEvents(event.Event{Stream: "order-3", Type: "OrderPlaced", Tags: tagged})
		})
	})
	if err != nil || d.State != 2 || d.Tries != 2 {
		t.Errorf("while others append: %+v, %v", d, err)
	}
	for e, err := range c.Follow(t.Context(), client.FollowOptions{Filter: event.Filter{Query: ofCustomer}}) {
		if err != nil || e.Stream != "order-1" {
			t.Errorf("follows %+v, %v", e, err)
		}
		break
	}
	if _, err := c.Events(t.Context(), event.Filter{Query: ofCustomer}, client.ReadOptions{}); err == nil {
		t.Error("a filter with a query that names streams has read others")
	}
}
