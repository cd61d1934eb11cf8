package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"cairn/client"
	"cairn/event"
)

// Withdraw from an account only if it has not changed since it was read.
func Example() {
	ctx := context.Background()
	c, err := client.New(client.Config{Nodes: []string{"http://127.0.0.1:7010"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	defer c.Close()

	for {
		page, err := c.ReadStream(ctx, "account-42", client.ReadOptions{})
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return
		}
		// … check with page.Events that the account has enough …
		withdrawal := []event.Event{{Type: "FundsWithdrawn", Data: []byte(`{"amount":30}`)}}
		result, err := c.Append(ctx, "account-42", withdrawal, client.ExpectVersion(page.Version))
		if client.IsConflict(err) {
			continue // another client appended first, so read again
		}
		fmt.Println(result.Version, err)
		return
	}
}

// Print all existing deposits, and then each new one.
func ExampleClient_Follow() {
	ctx := context.Background()
	c, err := client.New(client.Config{Nodes: []string{"http://127.0.0.1:7010"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	defer c.Close()

	deposits := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"FundsDeposited"}}}}}
	for e, err := range c.Follow(ctx, client.FollowOptions{Filter: deposits}) {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return
		}
		if !e.Erased {
			fmt.Println(e.Position, e.Stream, string(e.Data))
		}
	}
}

func ExampleDecide() {
	ctx := context.Background()
	c, err := client.New(client.Config{Nodes: []string{"http://127.0.0.1:7010"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	defer c.Close()

	type account struct{ balance int }
	made, err := client.Decide(ctx, c, client.Decider[account]{
		Streams:      []string{"account-42"},
		FailOnErased: true, // without all amounts the balance is not known
		Fold: func(a *account, e *event.Event) error {
			var data struct{ Amount int }
			if err := json.Unmarshal(e.Data, &data); err != nil {
				return err
			}
			if e.Type == "FundsWithdrawn" {
				data.Amount = -data.Amount
			}
			a.balance += data.Amount
			return nil
		},
		Decide: func(a *account) ([]event.Event, error) {
			if a.balance < 30 {
				return nil, errors.New("no funds")
			}
			return []event.Event{{Type: "FundsWithdrawn", Data: []byte(`{"amount":30}`)}}, nil
		},
	})
	fmt.Println(made.Result.Version, err)
}

// Print each deposit once, even if the program restarts in between.
func ExampleClient_Subscribe() {
	ctx := context.Background()
	c, err := client.New(client.Config{Nodes: []string{"http://127.0.0.1:7010"}})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	defer c.Close()

	print := func(_ context.Context, events []event.Event) error {
		for i := range events {
			if !events[i].Erased {
				fmt.Println(events[i].Stream, string(events[i].Data))
			}
		}
		return nil
	}
	deposits := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"FundsDeposited"}}}}}
	err = c.Subscribe(ctx, client.AtLeastOnce(client.CheckpointFile("deposits.checkpoint"), print), client.SubscribeOptions{Filter: deposits})
	fmt.Fprintln(os.Stderr, err)
}
