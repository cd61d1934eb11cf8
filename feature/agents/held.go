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
// finds them again. They are only listed, because several agents may share a name and must not get the same work.

// maxHeld is the number of earlier deliveries that take_work lists.
const maxHeld = 10

// leaseFinder is the part of a node's API that has no route.
type leaseFinder interface {
	// HeldLeases returns up to limit leases that are still held and whose idempotency keys have a prefix, and the ID of their
	// log. The read is linearizable.
	HeldLeases(ctx context.Context, group, prefix string, limit int) (held []event.Settlement, log string, err error)
}

// lease returns at most one new delivery, and the references of those that the agent's name held before the call.
func (b *toolset) lease(ctx context.Context, a *takeArguments, wait time.Duration) (taken []*client.Delivery, held []string, err error) {
	options := client.LeaseOptions{Worker: a.As, Wait: wait}
	if b.finder != nil {
		prefix := fmt.Sprintf("mcp.%d.%.8x.", b.token, sha256.Sum256([]byte(a.As)))
		leases, log, err := b.finder.HeldLeases(ctx, a.Group, prefix, maxHeld+1)
		if err != nil {
			return nil, nil, fmt.Errorf("look for work that you already hold: %w", err)
		}
		for _, l := range leases {
			earlier := client.Delivery{Group: l.Group, Event: event.Event{Position: l.Position}, Fence: l.Fence, Log: log}
			held = append(held, fmt.Sprintf("position %d, delivery %s", l.Position, reference(&earlier)))
		}
		options.Key = prefix + event.NewID()
	}
	taken, err = b.c.Lease(ctx, a.Group, options)
	return taken, held, err
}

// held lists the deliveries that the agent's name held before the call.
func (a *answer) held(deliveries []string) {
	if len(deliveries) == 0 {
		return
	}
	a.printf("Your name also holds the following work. If no other agent has your name and you never received it, " +
		"give it back with settle_work and retry.")
	for _, d := range deliveries[:min(len(deliveries), maxHeld)] {
		a.printf("- %s", d)
	}
	if len(deliveries) > maxHeld {
		a.printf("It holds more.")
	}
}
