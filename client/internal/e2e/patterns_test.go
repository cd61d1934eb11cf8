package e2e_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// This is the code in the pages of the manual that patternPages lists. TestPatterns checks that each piece of code on those
// pages is in this file, where it is compiled.

var patternPages = []string{"decisions.md", "subscriptions.md", "consumer-groups.md", "timers.md", "corrections.md", "unpinned.md"}

type account struct{ Balance int }

func (a *account) add(e *event.Event) error {
	var moved struct{ Amount int }
	if err := json.Unmarshal(e.Data, &moved); err != nil {
		return err
	}
	switch e.Type {
	case "FundsDeposited":
		a.Balance += moved.Amount
	case "FundsWithdrawn":
		a.Balance -= moved.Amount
	}
	return nil
}

var errNoFunds = errors.New("insufficient funds")

func withdraw(ctx context.Context, c *client.Client, stream string, amount int) error {
	_, err := client.Decide(ctx, c, client.Decider[account]{
		Streams:      []string{stream},
		Fold:         (*account).add,
		FailOnErased: true,
		Decide: func(a *account) ([]event.Event, error) {
			if a.Balance < amount {
				return nil, errNoFunds
			}
			return []event.Event{{Type: "FundsWithdrawn", Data: fmt.Appendf(nil, `{"amount":%d}`, amount)}}, nil
		},
	})
	return err
}

func await(ctx context.Context, c *client.Client, order string, placed event.Event) error {
	paid := event.Query{Items: []event.QueryItem{{Types: []string{"PaymentReceived"}, Tags: []string{"order:" + order}}}}
	_, err := c.AppendAt(ctx, time.Unix(0, placed.Time).Add(15*time.Minute), event.Append{
		Key:        "timeout-" + order, // deduplicates retries
		Events:     []event.Event{{Stream: "order-" + order, Type: "OrderCancelled", Tags: []string{"order:" + order}}},
		Conditions: []event.Condition{{Kind: event.NoMatch, Query: paid, After: placed.Position}},
	})
	return err
}

func placeHold(status *string) (client.Writes, error) {
	if *status != "" {
		return client.Writes{}, nil
	}
	expiry := client.NewTimer{In: 15 * time.Minute, Events: []event.Event{{Type: "HoldExpired"}}, Unless: []event.Event{{Type: "HoldPaid"}}}
	return client.Writes{Events: []event.Event{{Type: "HoldPlaced"}}, Timers: []client.NewTimer{expiry}}, nil
}

func TestPatterns_PlaceHold(t *testing.T) {
	hold := client.Decider[string]{Streams: []string{"hold-7"}, DecideWithTimers: placeHold, Fold: func(status *string, e *event.Event) error {
		*status = e.Type
		return nil
	}}
	placed := event.Event{Type: "HoldPlaced"}
	expiry := client.NewTimer{
		In: 15 * time.Minute, Events: []event.Event{{Stream: "hold-7", Type: "HoldExpired"}},
		Unless: []event.Event{{Stream: "hold-7", Type: "HoldPaid"}},
	}
	cairntest.Given(t, hold).ThenWrites(client.Writes{Events: []event.Event{placed}, Timers: []client.NewTimer{expiry}})
	cairntest.Given(t, hold, placed).ThenEvents()
}

func defineMailer(ctx context.Context, c *client.Client) error {
	placed := client.GroupDefinition{Match: []byte(`{"types":["OrderPlaced"]}`)}
	_, err := c.DefineGroup(ctx, "mailer", placed)
	return err
}

func confirm(ctx context.Context, c *client.Client) error {
	return c.Work(ctx, "mailer", func(ctx context.Context, d *client.Delivery) error {
		_, err := c.Append(ctx, "mail-"+d.Event.Stream, []event.Event{{Type: "ConfirmationRequested"}}, client.Settles(d))
		return err
	}, client.WorkOptions{Parallel: 8, InheritTags: true})
}

func balances(ctx context.Context, c *client.Client, db *sql.DB) error {
	at := client.SQLCheckpoint{DB: db, Name: "balances"}
	return c.Subscribe(ctx, client.ExactlyOnce(at, func(ctx context.Context, tx *sql.Tx, events []event.Event) error {
		for i := range events {
			if events[i].Erased {
				continue
			}
			if err := add(ctx, tx, &events[i]); err != nil {
				return err
			}
		}
		return nil
	}), client.SubscribeOptions{MaxEvents: 500, MaxWait: 20 * time.Millisecond})
}

func add(ctx context.Context, tx *sql.Tx, e *event.Event) error {
	_, err := tx.ExecContext(ctx, "UPDATE accounts SET events = events + 1 WHERE account = ?", e.Stream)
	return err
}

func forget(ctx context.Context, tx *sql.Tx, e *event.Event) error {
	if !event.IsErasure(e) {
		return nil
	}
	erased, err := event.DecodeErasure(e)
	for i := 0; err == nil && i < len(erased.Positions); i++ {
		_, err = tx.ExecContext(ctx, "DELETE FROM names WHERE position = ?", erased.Positions[i])
	}
	return err
}

func reverse(ctx context.Context, c *client.Client, e *event.Event) error {
	cancelled := event.Event{Type: "OrderCancelled", ID: client.ReactionID(e, "reverse", 0), Compensates: e.ID}
	_, err := c.Append(ctx, e.Stream, []event.Event{cancelled})
	return err
}

func TestPatterns_DecideFailsOnErased(t *testing.T) {
	node := memserver.New(t, nil)
	c, err := client.New(client.Config{Nodes: []string{node.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	hundred := []byte(`{"amount":100}`)
	events := []event.Event{{Type: "FundsDeposited", Data: hundred}, {Type: "FundsWithdrawn", Data: hundred, Tags: []string{"gone"}}}
	if _, err := c.Append(t.Context(), "account-7", events); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Erase(t.Context(), client.ErasureRequest{Tag: "gone", Reason: "asked for"}); err != nil {
		t.Fatal(err)
	}
	err = withdraw(t.Context(), c, "account-7", 100)
	if got, ok := errors.AsType[*client.ErasedError](err); !ok || *got != (client.ErasedError{Stream: "account-7", Version: 2, Position: 3}) {
		t.Errorf("the money was withdrawn again: %v", err)
	}
	var erased []bool // without FailOnErased, Fold receives the erased event
	_, err = client.Decide(t.Context(), c, client.Decider[int]{
		Streams: []string{"account-7"},
		Fold:    func(_ *int, e *event.Event) error { erased = append(erased, e.Erased); return nil },
		Decide:  func(*int) ([]event.Event, error) { return nil, nil },
	})
	if err != nil || fmt.Sprint(erased) != "[false true]" {
		t.Errorf("Fold got %v, %v", erased, err)
	}
}

func TestPatterns_DoItLater(t *testing.T) {
	c, err := client.New(client.Config{Nodes: []string{memserver.New(t, nil).URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	placed := event.Event{Time: time.Now().UnixNano()}
	for range 2 {
		if err := await(t.Context(), c, "7", placed); err != nil {
			t.Fatal(err)
		}
	}
	n := 0
	for timer, err := range c.Timers(t.Context()) {
		if err != nil || time.Until(timer.At) > 15*time.Minute {
			t.Errorf("%+v, %v", timer, err)
		}
		n++
	}
	if n != 1 {
		t.Errorf("%d timers wait", n)
	}
}

// Two workers that are stopped and started again confirm each order once.
func TestPatterns_ShareTheWork(t *testing.T) {
	s := memserver.New(t, nil)
	s.Now = func() int64 { return time.Now().UnixNano() }
	c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const orders = 50
	confirmed := func() (n int) {
		for _, e := range s.All() {
			if e.Type == "ConfirmationRequested" {
				n++
			}
		}
		return n
	}
	for round := range 2 {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		if err := defineMailer(ctx, c); err != nil {
			t.Fatal(err)
		}
		var workers sync.WaitGroup
		for range 2 {
			workers.Go(func() {
				if err := confirm(ctx, c); !errors.Is(err, context.Canceled) {
					t.Errorf("got %v", err)
				}
			})
		}
		for len(s.Requests("/lease")) < 2*(round+1) {
			time.Sleep(time.Millisecond)
		}
		for i := range orders {
			s.Add(event.Event{Stream: fmt.Sprintf("order-%d-%d", round, i), Type: "OrderPlaced"})
		}
		for confirmed() < orders/2 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		for round == 1 && confirmed() < 2*orders && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		stop()
		workers.Wait()
	}
	if n := confirmed(); n != 2*orders {
		t.Errorf("%d orders were confirmed", n)
	}
}

func TestPatterns_Reverse(t *testing.T) {
	c, err := client.New(client.Config{Nodes: []string{memserver.New(t, nil).URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	order := func() []event.Event {
		page, err := c.ReadStream(t.Context(), "order-7", client.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return page.Events
	}
	if _, err := c.Append(t.Context(), "order-7", []event.Event{{Type: "OrderPlaced"}}); err != nil {
		t.Fatal(err)
	}
	placed := order()[0]
	for range 2 {
		if err := reverse(t.Context(), c, &placed); err != nil {
			t.Fatal(err)
		}
	}
	if events := order(); len(events) != 2 || events[1].Compensates != placed.ID {
		t.Errorf("got %+v", events)
	}
}

func TestPatterns(t *testing.T) {
	_, _, _ = withdraw, balances, forget
	here, err := os.ReadFile("patterns_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	for _, page := range patternPages {
		content, err := os.ReadFile("../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, content...)
	}
	forgetting, err := os.ReadFile("../../../examples/readmodel/README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, forgetting, _ = bytes.Cut(forgetting, []byte("\n## Forget what was erased\n"))
	text = append(text, forgetting...)
	blocks := 0
	for i, part := range strings.Split(string(text), "```go\n") {
		if i == 0 {
			continue
		}
		code, _, _ := strings.Cut(part, "```")
		if blocks++; !strings.Contains(string(here), code) {
			t.Errorf("this code of the manual is not compiled:\n%s", code)
		}
	}
	if blocks < 8 {
		t.Errorf("%d pieces of code were found in the manual", blocks)
	}
	// The Python and TypeScript tests run their examples directly from the page.
	for language, file := range map[string]string{
		"python": "../../../clients/python/tests/test_patterns.py",
		"ts":     "../../../clients/typescript/test/patterns.test.ts",
	} {
		tested, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, code, _ := strings.Cut(string(forgetting), "```"+language+"\n")
		if code, _, found := strings.Cut(code, "```"); !found || !strings.Contains(string(tested), code) {
			t.Errorf("this code of examples/readmodel/README.md is not in %s:\n%s", file, code)
		}
	}
}
