// Package final waits for a cluster's background work at the end of a run, and reads the events, rows and files that
// the checkers compare. Real and simulated runs share it.
package final

import (
	"context"
	"fmt"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

// ReadBack reads all events and rows that one node has, when it has applied the log up to position.
// It reads rows as they are now, and as of a third and of two thirds of the log.
func ReadBack(ctx context.Context, c *client.Client, projections []string, position uint64) (node history.Node, err error) {
	node, _, err = workload.ReadEvents(ctx, c, event.Filter{}, client.ReadOptions{Local: true, MinPosition: position, Raw: true})
	if err != nil {
		return node, fmt.Errorf("read all events: %w", err)
	}
	for _, name := range projections {
		for _, past := range []uint64{0, position / 3, 2 * position / 3} {
			t, err := table(ctx, c, name, position, past)
			if past > 0 && name == "visit-rows" && client.IsNotFound(err) { // rows have ended with their streams, and their data is gone
				continue
			}
			if err != nil {
				return node, fmt.Errorf("read all rows of projection %s: %w", name, err)
			}
			node.Tables = append(node.Tables, t)
		}
	}
	return node, nil
}

// table reads all rows of a projection, as of the position past if that is not 0.
func table(ctx context.Context, c *client.Client, projection string, position, past uint64) (history.Table, error) {
	t := history.Table{Projection: projection, AtPosition: past, Past: past > 0}
	o := client.RowsOptions{StateOptions: client.StateOptions{Local: true, MinPosition: position, AtPosition: past}}
	for row, err := range c.Rows(ctx, projection, o) {
		if err != nil {
			return t, err
		}
		t.Rows = append(t.Rows, workload.Row(&row))
		t.Generation = row.Generation
		if past == 0 {
			t.AtPosition = row.AsOf
		}
	}
	return t, nil
}

// AwaitErased waits until no file of any node has erased payloads.
func AwaitErased(ctx context.Context, c *client.Client) error {
	erasures, err := c.Erasures(ctx)
	if err != nil {
		return err
	}
	for i := len(erasures) - 1; i >= 0; { // when the newest is complete, most others are too
		status, err := c.Erasure(ctx, erasures[i].ID)
		if err == nil && status.Gone {
			i--
			continue
		}
		if sleep.For(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("the payloads of the erasure at position %d are still there: %+v, %w", erasures[i].Position, status.Nodes, context.Cause(ctx))
		}
	}
	return nil
}

// AwaitLive waits until all projections are live and none is being rebuilt, and returns their names.
func AwaitLive(ctx context.Context, c *client.Client) ([]string, error) {
	for {
		list, err := c.Projections(ctx)
		if err != nil {
			return nil, err
		}
		var names []string
		building := ""
		for i := range list {
			p := &list[i]
			names = append(names, p.Name)
			if p.State != client.StateLive || p.Next != nil {
				building = p.Name
			}
		}
		if building == "" {
			return names, nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return names, fmt.Errorf("projection %s is still being built: %w", building, ctx.Err())
		}
	}
}
