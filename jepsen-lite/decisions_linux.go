package main

import (
	"context"

	"cairn/client"
	"cairn/jepsen-lite/decisions"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/workload"
)

// endDecisions prepares the final comparison of the nodes' files after the decisions workload. It restarts the nodes,
// because after so many removals each would pause for minutes before it permits wiping the remaining deletions.
func (e *trial) endDecisions(ctx context.Context, c *client.Client) error {
	if !e.runs(workload.Decisions) {
		return nil
	}
	ctx, cancel := e.others.patience(ctx, eraseTime)
	defer cancel()
	if err := decisions.End(ctx, c); err != nil {
		return err
	}
	for _, n := range e.lab.Nodes() {
		if err := restart(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

func restart(ctx context.Context, n *lab.Node) error {
	if err := n.Stop(stopTime); err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}
