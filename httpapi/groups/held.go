package groups

import (
	"context"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/httpapi/request"
)

// HeldLeases returns up to limit leases of a consumer group that are still held, and whose idempotency keys have a prefix. It
// also returns the ID of their log. The read is linearizable, because another node may have granted a lease.
func HeldLeases(ctx context.Context, n *request.Node, name, prefix string, limit int) (held []event.Settlement, log string, err error) {
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	if err := n.AwaitCurrent(ctx); err != nil {
		return nil, "", err
	}
	held, err = dispatch.Held(ctx, n.Reads, name, prefix, n.ClusterTime().UnixNano(), limit)
	return held, n.Reads.LogID(), err
}
