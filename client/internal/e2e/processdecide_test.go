package e2e

import (
	"context"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
)

func TestWork_PaymentOvertakesDecidingStep(t *testing.T) {
	_, c := newProcessNode(t)
	startProcessWorker(t, c, definition(func(p *process.Process) error {
		_, err := process.Decide(p, "Checked", client.Decider[string]{
			Streams: []string{p.Begun.Stream},
			Fold: func(last *string, e *event.Event) error {
				*last = e.Type
				return nil
			},
			Decide: func(last *string) (_ []event.Event, err error) {
				if *last != "OrderPlaced" {
					return nil, nil
				}
				if p.Begun.Stream == "order-1" {
					_, err = c.Append(context.Background(), "order-1", []event.Event{{Type: "Paid"}})
				}
				return []event.Event{{Type: "Expired"}}, err
			},
		})
		return err
	}))
	for order := range 2 {
		appendOrderEvent(t, c, order, "OrderPlaced")
		awaitProcess(t, c, order, "Begun Checked Ended")
	}
	for stream, want := range map[string]string{"order-0": "OrderPlaced Expired", "order-1": "OrderPlaced Paid"} {
		page, err := c.ReadStream(t.Context(), stream, client.ReadOptions{})
		if got := clienttest.EventTypes(page.Events); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", stream, got, err, want)
		}
	}
}
