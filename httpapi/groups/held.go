package groups

import (
	"context"
	"strings"

	"cairn/feature/work/dispatch"
	"cairn/httpapi/request"
	"cairn/internal/idempotency"
)

// HeldLeaseKey returns an idempotency key with a prefix whose lease in a consumer group is still held, or "". The read is
// linearizable, because another node may have granted the lease.
func HeldLeaseKey(ctx context.Context, n *request.Node, name, prefix string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	if err := n.AwaitCurrent(ctx); err != nil {
		return "", err
	}
	id, err := dispatch.HeldID(ctx, n.Reads, name, prefix, n.ClusterTime().UnixNano())
	return strings.TrimSuffix(id, idempotency.ID("", 0)), err
}
