package dcb

import (
	"context"
	"encoding/json"
	"errors"

	"cairn/client"
	"cairn/event"
)

// IssueInvoice issues an order's invoice and returns its number. Numbers start at 1 and are gapless, because a failed
// append consumes no number.
//
// All invoices are in one stream, so the invoice number is the stream version. An expected-version condition ensures
// that the number in the payload matches it. On a conflict, the error contains the current version, so the retry needs
// no read.
//
// A second condition requires that the order has no invoice yet. This makes the call idempotent: a retry, for example
// after a crash, returns the original number.
func IssueInvoice(ctx context.Context, c *client.Client, order string, cents int64) (number uint64, err error) {
	issued, err := c.Head(ctx, "invoices")
	if err != nil {
		return 0, err
	}
	tags := []string{"order:" + order}
	sameOrder := event.Query{Items: []event.QueryItem{{Types: []string{"InvoiceIssued"}, Tags: tags}}}
	for {
		number = issued + 1
		data, err := json.Marshal(map[string]any{"number": number, "order": order, "cents": cents})
		if err != nil {
			return 0, err
		}
		_, err = c.AppendMany(ctx, event.Append{
			Events: []event.Event{{Stream: "invoices", Type: "InvoiceIssued", Tags: tags, Data: data}},
			Conditions: []event.Condition{
				{Kind: event.NoMatch, Query: sameOrder},
				{Kind: event.StreamAtVersion, Stream: "invoices", Version: issued},
			},
		})
		var refused *client.Problem
		if client.IsUnknown(err) || !errors.As(err, &refused) || refused.Code != client.CodeConditionFailed {
			return number, err
		}
		if refused.ConflictingPosition > 0 {
			first, err := c.Event(ctx, refused.ConflictingPosition)
			return first.Version, err
		}
		issued = refused.Actual
	}
}
