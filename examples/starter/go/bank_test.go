package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/client/process"
	"cairn/event"
)

// startBank starts a temporary node with the definitions folder, and deposits 100 in Ada's account.
func startBank(t *testing.T) bank {
	t.Helper()
	c, err := connect([]string{cairntest.StartNode(t, "definitions")}, "")
	must(t, err)
	t.Cleanup(c.Close)
	b := bank{c}
	must(t, b.deposit(t.Context(), "ada", "1", []byte(`{"amount":100}`)))
	return b
}

func TestMistakesAreNotStored(t *testing.T) {
	b, ctx := startBank(t), t.Context()
	for want, err := range map[string]error{
		"insufficient funds": b.withdraw(ctx, "ada", "1", []byte(`{"amount":101}`)),
		"schema-violation":   b.requestPayout(ctx, "ada", "1", []byte(`{"amount":20,"due":"31.02.2027"}`)),
		"not pinned":         b.append(ctx, "ada", event.Event{Type: "FundsWithdrwan", Data: []byte(`{"amount":101}`)}),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

func TestListCountsRetriedDepositOnce(t *testing.T) {
	b := startBank(t)
	must(t, b.deposit(t.Context(), "ben", "1", []byte(`{"amount":300}`)))
	must(t, b.deposit(t.Context(), "ben", "1", []byte(`{"amount":300}`)))
	checkList(t, b, balance{"ben", 300}, balance{"ada", 100})
}

func TestWorkerSendsDuePayout(t *testing.T) {
	b := startBank(t)
	must(t, b.requestPayout(t.Context(), "ada", "1", []byte(`{"amount":20,"due":"2020-01-01T00:00:00Z"}`)))
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	worker := make(chan error, 1)
	go func() { worker <- payouts.Work(ctx, b.cairn, client.WorkOptions{}) }()
	defer func() {
		stop()
		t.Log("the worker ended:", <-worker)
	}()
	for e, err := range b.cairn.Follow(ctx, client.FollowOptions{Filter: event.Filter{Stream: "payout-ada_1"}}) {
		must(t, err)
		if e.Type == "PaymentSent" {
			break
		}
	}
	checkList(t, b, balance{"ada", 80})
}

// This test uses a simulated clock, and no node.
func TestDeclinedPayoutIsReturnedWhenDue(t *testing.T) {
	workflow, err := process.NewTest(payouts)
	must(t, err)
	checkLastEvent := func(want string) {
		t.Helper()
		events := workflow.Events("account-ada")
		if got := events[len(events)-1].Type; got != want {
			t.Errorf("the account's last event is %s, want %s", got, want)
		}
	}
	data := fmt.Appendf(nil, `{"amount":5000,"due":%q}`, workflow.Now().Add(24*time.Hour).Format(time.RFC3339))
	must(t, workflow.Append(event.Event{Type: "PayoutRequested", Stream: "account-ada", Tags: []string{"payout:ada_1"}, Data: data}))
	checkLastEvent("FundsWithdrawn")
	must(t, workflow.Advance(24*time.Hour))
	checkLastEvent("FundsDeposited")
}

func checkList(t *testing.T, b bank, want ...balance) {
	t.Helper()
	got, err := b.largestAccounts(t.Context())
	must(t, err)
	if !slices.Equal(got, want) {
		t.Errorf("the list is %v, want %v", got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
