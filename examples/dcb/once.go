package dcb

import (
	"context"
	"errors"
	"strings"

	"github.com/google/uuid"

	"cairn/client"
	"cairn/event"
)

// RecordOnce stores a record under an idempotency token chosen by the sender, for example in a web form, and returns
// the record's name. A repeated request with the same token stores nothing and returns the original name.
//
// Event IDs deduplicate only within a stream, and here every attempt creates a new stream. The append therefore has the
// condition that no stream contains an event with this token. It needs no prior read.
func RecordOnce(ctx context.Context, c *client.Client, token string, data []byte) (record string, repeated bool, err error) {
	tag := "token:" + token
	record = uuid.NewString()
	_, err = c.AppendMany(ctx, event.Append{
		Events: []event.Event{{Stream: "record-" + record, Type: "Recorded", Tags: []string{tag}, Data: data}},
		Conditions: []event.Condition{{
			Kind:  event.NoMatch,
			Query: event.Query{Items: []event.QueryItem{{Types: []string{"Recorded"}, Tags: []string{tag}}}},
		}},
	})
	var refused *client.Problem
	if client.IsUnknown(err) || !errors.As(err, &refused) || refused.Code != client.CodeConditionFailed {
		return record, false, err
	}
	// The error contains the position of the original record.
	first, err := c.Event(ctx, refused.ConflictingPosition)
	if err != nil {
		return "", true, err
	}
	return strings.TrimPrefix(first.Stream, "record-"), true, nil
}
