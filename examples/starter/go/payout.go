package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"cairn/client/process"
	"cairn/event"
)

// payouts is a durable workflow, and matches definitions/processes/payout.yaml. After a crash or a sleep, any worker replays
// the function and skips the completed steps.
var payouts = process.Definition{Name: "payout", Key: "payout", Begins: "PayoutRequested", Run: payout, Strict: true}

// payout reserves an amount, and sends it when it is due. If that fails, it returns the amount to the account.
func payout(p *process.Process) error {
	if p.Begun.Erased {
		return process.Failure("the request was erased")
	}
	var request struct {
		Amount float64 // the schema also accepts 20.0 as an integer
		Due    string
	}
	if err := json.Unmarshal(p.Begun.Data, &request); err != nil {
		return process.Failure(err.Error())
	}
	due, err := time.Parse(time.RFC3339, strings.ToUpper(request.Due)) // the schema also accepts a lower-case T and Z
	if err != nil {
		return process.Failure(err.Error())
	}
	account, amount := p.Begun.Stream, int64(request.Amount)

	if _, err := process.Do(p, "AmountReserved", book("FundsWithdrawn", account, amount)); err != nil {
		return err // the guard has rejected the withdrawal
	}
	process.OnFailure(p, "AmountReturned", book("FundsDeposited", account, amount))
	p.Named("due").SleepUntil(due)
	_, err = process.Do(p, "PaymentSent", func(_ context.Context, step *process.Step) (any, error) {
		return nil, sendPayment(account, amount, step.Key)
	})
	return err
}

// book returns a step that appends an event to an account, atomically with the step's result.
func book(eventType, account string, amount int64) func(context.Context, *process.Step) (any, error) {
	return func(_ context.Context, step *process.Step) (any, error) {
		step.Also = []event.Event{{Type: eventType, Stream: account, Data: fmt.Appendf(nil, `{"amount":%d}`, amount)}}
		return nil, nil
	}
}

// sendPayment stands in for a payment provider. A step can run twice, so give a real provider the idempotency key.
func sendPayment(account string, amount int64, key string) error {
	if amount > 1000 {
		return process.Failure("the provider declined the payment")
	}
	fmt.Printf("paid %d from %s with the key %s\n", amount, account, key)
	return nil
}
