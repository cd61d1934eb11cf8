package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"cairn/client/process"
	"cairn/event"
)

// shop holds the settings of the order workflow.
type shop struct {
	bank string // address
	wait time.Duration
}

// orders defines the workflow: the event that starts it and the events that it can wait for.
func (s *shop) orders() process.Definition {
	return process.Definition{
		Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"PaymentReceived", "OrderCancelled"}, Run: s.fulfil,
		Strict: true,
	}
}

// fulfil is the workflow for one order.
func (s *shop) fulfil(p *process.Process) error {
	var order struct{ Total int }
	if err := json.Unmarshal(p.Begun.Data, &order); err != nil {
		return process.Failure(err.Error())
	}
	if _, err := process.Do(p, "StockReserved", stock("ItemTaken", p.Begun.Tags)); err != nil {
		return err
	}
	process.OnFailure(p, "StockReleased", stock("ItemReturned", p.Begun.Tags))

	deposit, err := process.Do(p, "DepositCharged", s.ask("charge", order.Total/10))
	if err != nil {
		return err // the card is blocked
	}
	process.OnFailure(p, "DepositRefunded", s.ask("refund "+deposit, order.Total/10))

	switch paid := p.Named("payment").WaitFor(s.wait, "PaymentReceived", "OrderCancelled"); {
	case paid == nil:
		return process.Failure("not paid in time")
	case paid.Type == "OrderCancelled":
		return process.Failure("cancelled")
	}
	_, err = process.Do(p, "OrderShipped", s.ask("ship", 1))
	return err
}

// stock returns a step that appends an event to the stock stream, atomically with the step's own event.
func stock(typ string, tags []string) func(context.Context, *process.Step) (any, error) {
	return func(_ context.Context, step *process.Step) (any, error) {
		step.Also = []event.Event{{Stream: "stock", Type: typ, Tags: tags}}
		return nil, nil
	}
}

// ask returns a step that calls the bank and returns the receipt. The step's idempotency key makes retries safe.
func (s *shop) ask(what string, amount int) func(context.Context, *process.Step) (string, error) {
	return func(ctx context.Context, step *process.Step) (string, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.bank, strings.NewReader(fmt.Sprint(what, " ", amount)))
		if err != nil {
			return "", err
		}
		r.Header.Set("Idempotency-Key", step.Key)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return "", err
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		switch {
		case err != nil:
			return "", err
		case answer.StatusCode == http.StatusPaymentRequired:
			return "", process.Failure(body) // permanent failure: do not retry
		case answer.StatusCode != http.StatusOK:
			return "", errors.New("the bank answers " + answer.Status)
		}
		return string(body), nil
	}
}
