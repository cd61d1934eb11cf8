package client

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"strings"
)

// ProcessStatus is the status of an unfinished workflow instance.
type ProcessStatus struct {
	State  string // "parked", "retrying", "sleeping" (in any wait) or "running"
	Reason string // why the instance is parked or retrying
	Paused bool   // its consumer group delivers no events until it is resumed
}

// ProcessStatus returns the status of the workflow instance that tag identifies, such as "order:7". The workflow's
// projection does not show failures, so this also scans the parked and delayed events of its consumer group.
//
// The error satisfies [IsNotFound] if the instance has ended or has not recorded anything yet.
func (c *Client) ProcessStatus(ctx context.Context, name, tag string) (ProcessStatus, error) {
	g, err := c.Group(ctx, name)
	if err != nil {
		return ProcessStatus{}, err
	}
	prefix, paused := strings.TrimPrefix(g.Key, "tag:")+":", g.Paused || g.Held
	id, ok := strings.CutPrefix(tag, prefix)
	if !ok {
		return ProcessStatus{}, fmt.Errorf("workflows of %s have tags such as %s7, not %q", name, prefix, tag)
	}
	for e, err := range c.Parked(ctx, name) {
		if err != nil {
			return ProcessStatus{}, err
		}
		if e.Key == tag {
			return ProcessStatus{State: "parked", Reason: e.Reason, Paused: paused}, nil
		}
	}
	for e, err := range c.Delayed(ctx, name) {
		if err != nil {
			return ProcessStatus{}, err
		}
		if e.Key == tag {
			return ProcessStatus{State: "retrying", Reason: e.Reason, Paused: paused}, nil
		}
	}
	row, err := c.Row(ctx, name, name+"-"+id, StateOptions{})
	if err != nil {
		return ProcessStatus{}, err
	}
	var state map[string]any
	if err := json.Unmarshal(row.State, &state); err != nil {
		return ProcessStatus{}, fmt.Errorf("decode the row of workflow %s: %w", tag, err)
	}
	if state["waiting"] != nil {
		return ProcessStatus{State: "sleeping", Paused: paused}, nil
	}
	return ProcessStatus{State: "running", Paused: paused}, nil
}
