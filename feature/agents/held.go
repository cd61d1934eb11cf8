package agents

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"cairn/client"
	"cairn/event"
)

// An MCP client repeats an HTTP request whose response was lost, and nothing identifies the repetition. A lost delivery would
// block its ordering key for maxLease. The idempotency keys of an agent's leases therefore share a prefix, by which any node
// finds them again.

// leaseFinder is the part of a node's API that has no route.
type leaseFinder interface {
	// HeldLeaseKey returns an idempotency key with a prefix whose lease is still held, or "". The read is linearizable.
	HeldLeaseKey(ctx context.Context, group, prefix string) (string, error)
}

// lease returns at most one delivery, and reports whether the agent held it before the call.
func (b *toolset) lease(ctx context.Context, a *takeArguments, wait time.Duration) (all []*client.Delivery, wasHeld bool, err error) {
	prefix := fmt.Sprintf("mcp.%d.%.8x.", b.token, sha256.Sum256([]byte(a.As)))
	if b.finder != nil && !a.Another {
		key, err := b.finder.HeldLeaseKey(ctx, a.Group, prefix)
		if err != nil {
			return nil, false, fmt.Errorf("look for work that you already hold: %w", err)
		}
		if key != "" {
			all, err = b.c.Lease(ctx, a.Group, client.LeaseOptions{Worker: a.As, Key: key})
			if err != nil || len(all) > 0 { // the lease may have ended in the meantime
				return all, true, err
			}
		}
	}
	options := client.LeaseOptions{Worker: a.As, Wait: wait}
	if b.finder != nil {
		options.Key = prefix + event.NewID()
	}
	all, err = b.c.Lease(ctx, a.Group, options)
	return all, false, err
}
