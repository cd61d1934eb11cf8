package request

import (
	"context"
	"time"

	"cairn/fsm/access"
)

// AwaitCurrent is a linearizable read barrier: it waits until this node has applied every write acknowledged before the
// call. It then revalidates the caller in ctx, because the token may have been checked against stale state.
func (n *Node) AwaitCurrent(ctx context.Context) error {
	defer timesOf(ctx).note(confirming, time.Now())
	if err := n.Cluster.ReadIndex(ctx); err != nil {
		return err
	}
	return n.checkStillValid(access.Of(ctx))
}

// Confirmed runs check against local state, which may be stale. If check fails, Confirmed waits for a read barrier and
// returns the result of a second run. Only a failing check therefore costs a round trip to the leader.
func (n *Node) Confirmed(ctx context.Context, check func() error) error {
	if check() == nil {
		return nil
	}
	if err := n.AwaitCurrent(ctx); err != nil {
		return err
	}
	return check()
}
