package workload

import (
	"context"
	"fmt"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// ReadBack reads all events and rows that one node has, when it has applied the log up to position.
// It reads rows as they are now, and as of a third and of two thirds of the log.
func ReadBack(ctx context.Context, c *client.Client, projections []string, position uint64) (n history.Node, err error) {
	n, _, err = ReadEvents(ctx, c, event.Filter{}, client.ReadOptions{Local: true, MinPosition: position, Raw: true})
	if err != nil {
		return n, fmt.Errorf("read all events: %w", err)
	}
	for _, name := range projections {
		for _, past := range []uint64{0, position / 3, 2 * position / 3} {
			t, err := table(ctx, c, name, position, past)
			if past > 0 && name == "visit-rows" && client.IsNotFound(err) { // rows have ended with their streams, and their data is gone
				continue
			}
			if err != nil {
				return n, fmt.Errorf("read all rows of projection %s: %w", name, err)
			}
			n.Tables = append(n.Tables, t)
		}
	}
	return n, nil
}

// ReadEvents reads all pages of events that match a filter. It also returns the position as of which the last page is.
func ReadEvents(ctx context.Context, c *client.Client, filter event.Filter, o client.ReadOptions) (n history.Node, position uint64, err error) {
	o.Limit = 1000
	page, err := c.Events(ctx, filter, o)
	for ; err == nil; page, err = c.NextPage(ctx, page) {
		for i := range page.Events {
			n.Events = append(n.Events, Seen(&page.Events[i]))
		}
		if n.LogID = page.Log; page.Next == "" {
			return n, page.Position, nil
		}
	}
	return n, 0, err
}

// table reads all rows of a projection, as of the position past if that is not 0.
func table(ctx context.Context, c *client.Client, projection string, position, past uint64) (history.Table, error) {
	t := history.Table{Projection: projection, AtPosition: past, Past: past > 0}
	o := client.RowsOptions{StateOptions: client.StateOptions{Local: true, MinPosition: position, AtPosition: past}}
	for row, err := range c.Rows(ctx, projection, o) {
		if err != nil {
			return t, err
		}
		t.Rows, t.Generation = append(t.Rows, Row(&row)), row.Generation
		if past == 0 {
			t.AtPosition = row.AsOf
		}
	}
	return t, nil
}

// AwaitErased waits until no file of any node has erased payloads.
func AwaitErased(ctx context.Context, c *client.Client) error {
	all, err := c.Erasures(ctx)
	if err != nil {
		return err
	}
	for i := len(all) - 1; i >= 0; { // when the newest is complete, most others are too
		now, err := c.Erasure(ctx, all[i].ID)
		if err == nil && now.Gone {
			i--
			continue
		}
		if sleep.For(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("the payloads of the erasure at position %d are still there: %+v, %w", all[i].Position, now.Nodes, context.Cause(ctx))
		}
	}
	return nil
}
