package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// This is the code in client/README.md.

func connect(address string) (*client.Client, error) {
	return client.New(client.Config{
		Nodes:           []string{address},
		Token:           os.Getenv("CAIRN_TOKEN"),
		Schemas:         map[string]uint32{"WalletOpened": 1, "MoneySpent": 1},
		RecordDecisions: true,
	})
}

func openWallet(ctx context.Context, c *client.Client, stream string) (client.Result, error) {
	opened := event.Event{Type: "WalletOpened", Data: []byte(`{"owner":"Özlem","amount":100}`), Tags: []string{"wallet:7"}}
	return c.Append(ctx, stream, []event.Event{opened}, client.ExpectVersion(0))
}

func printWallet(ctx context.Context, c *client.Client, stream string, w io.Writer) error {
	for e, err := range c.AllOfStream(ctx, stream, client.ReadOptions{}) {
		if err != nil {
			return err
		}
		fmt.Fprintln(w, e.Version, e.Type)
	}
	return nil
}

var errTooExpensive = errors.New("the wallet has too little")

func spending(stream string, amount int) client.Decider[int] {
	return client.Decider[int]{
		Streams:      []string{stream},
		FailOnErased: true,
		Fold: func(balance *int, e *event.Event) error {
			var data struct{ Amount int }
			err := json.Unmarshal(e.Data, &data)
			*balance += data.Amount
			return err
		},
		Decide: func(balance *int) ([]event.Event, error) {
			if *balance < amount {
				return nil, errTooExpensive
			}
			return []event.Event{{Type: "MoneySpent", Data: fmt.Appendf(nil, `{"amount":%d}`, -amount)}}, nil
		},
	}
}

func spend(ctx context.Context, c *client.Client, stream string, amount int) (position uint64, err error) {
	made, err := client.Decide(ctx, c, spending(stream, amount))
	return made.MinPosition(), err
}

func findWallets(ctx context.Context, c *client.Client, owner string, position uint64) (client.RowPage, error) {
	return c.RowsPage(ctx, "wallet", client.RowsOptions{
		Where:        "nocase(state.owner).contains(nocase(params.owner))",
		Params:       map[string]string{"owner": owner},
		Limit:        15,
		Count:        true,
		StateOptions: client.StateOptions{MinPosition: position},
	})
}

func watchWallets(ctx context.Context, c *client.Client, file string, handle func(context.Context, []event.Event) error) error {
	wallets := client.SubscribeOptions{Filter: event.Filter{Category: "wallet"}}
	return c.Subscribe(ctx, client.AtLeastOnce(client.CheckpointFile(file), handle), wallets)
}

func issueReceipts(ctx context.Context, c *client.Client) error {
	return c.Work(ctx, "receipts", func(ctx context.Context, d *client.Delivery) error {
		_, err := c.Append(ctx, "receipt-"+d.Event.Stream, []event.Event{{Type: "ReceiptIssued"}}, client.Settles(d))
		return err
	}, client.WorkOptions{Parallel: 8})
}

func welcome(p *process.Process) error {
	_, err := process.Do(p, "WelcomeSent", func(_ context.Context, step *process.Step) (string, error) {
		step.Also = append(step.Also, event.Event{Stream: "outbox", Type: "MailRequested"})
		return "by mail", nil
	})
	if err != nil {
		return err
	}
	_, err = process.Decide(p, "FeeChecked", spending(p.Begun.Stream, 1))
	return err
}

func runWelcome(ctx context.Context, c *client.Client) error {
	d := process.Definition{Name: "welcome", Key: "wallet", Begins: "WalletOpened", Run: welcome, Strict: true}
	return d.Work(ctx, c, client.WorkOptions{})
}

func TestSpending(t *testing.T) {
	opened := event.Event{Type: "WalletOpened", Data: []byte(`{"amount":20}`)}
	cairntest.Given(t, spending("wallet-7", 30), opened).ThenError(errTooExpensive)
}

func TestGuide_IsCompiled(t *testing.T) {
	compiled := string(must(os.ReadFile("guide_test.go")))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(must(os.ReadFile("../../README.md"))), -1)
	if len(blocks) == 0 {
		t.Fatal("got no code from the guide")
	}
	for _, block := range blocks {
		if !strings.Contains(compiled, block[1]) {
			t.Errorf("this code of client/README.md is not in guide_test.go:\n%s", block[1])
		}
	}
}

func TestGuide_Runs(t *testing.T) {
	t.Setenv("CAIRN_TOKEN", "")
	node := newNode(t)
	c := must(connect(node.URL))
	defer c.Close()
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	// These calls stand in for the guide's definitions folder.
	must(c.RegisterSchema(ctx, "WalletOpened", 1, []byte(`{"schema":{"type":"object","required":["owner","amount"]}}`)))
	must(c.RegisterSchema(ctx, "MoneySpent", 1, []byte(`{"schema":{"type":"object","required":["amount"]}}`)))
	must(c.DefineProjection(ctx, "wallet", []byte(`{"match":{"category":"wallet"}}`)))
	must(c.DefineGroup(ctx, "receipts", client.GroupDefinition{Match: []byte(`{"types":["MoneySpent"]}`), Start: "beginning"}))
	for _, work := range []func(context.Context, *client.Client) error{issueReceipts, runWelcome} {
		workers.Go(func() {
			if err := work(ctx, c); !errors.Is(err, context.Canceled) {
				t.Errorf("a worker returned %v, want a cancellation", err)
			}
		})
	}
	eventually.True(t, "the workflow is defined", func() bool {
		_, err := c.Group(ctx, "welcome")
		return err == nil
	})
	must(openWallet(ctx, c, "wallet-7"))
	position := must(spend(ctx, c, "wallet-7", 30))
	eventually.True(t, "the purchase and the fee have receipts", func() bool { return len(streamOf(node, "receipt-wallet-7")) == 2 })
	for _, e := range streamOf(node, "wallet-7")[1:] { // one was decided by a workflow step
		if want := `{"decided_on":{"streams":["wallet-7"]}}`; string(e.Meta) != want {
			t.Errorf("got the metadata %s, want %s", e.Meta, want)
		}
	}
	var printed strings.Builder
	err := printWallet(ctx, c, "wallet-7", &printed)
	if want := "1 WalletOpened\n2 MoneySpent\n3 MoneySpent\n"; err != nil || printed.String() != want {
		t.Errorf("got %q, %v; want %q", &printed, err, want)
	}
	if got := must(findWallets(ctx, c, "öz", position)).Count; got != 1 {
		t.Errorf("found %d wallets, want 1", got)
	}
	errSeen := errors.New("seen")
	err = watchWallets(ctx, c, filepath.Join(t.TempDir(), "checkpoint"), func(context.Context, []event.Event) error { return errSeen })
	if !errors.Is(err, errSeen) {
		t.Errorf("the subscription returned %v, want the handler's error", err)
	}
}
