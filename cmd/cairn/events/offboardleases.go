package events

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/access"
)

const (
	leaseWaitTime     = time.Minute // twice the default duration of a lease
	leasePollInterval = 250 * time.Millisecond
)

// lease is one delivery of an event to a worker. A redelivery is another lease, and an extension is not.
type lease struct {
	group    string
	position uint64
	granted  int64 // Unix time in nanoseconds
}

// awaitLeases waits until the leases that are now open on a tenant's events have ended, because their workers may still have
// the erased data and append a copy. It reports whether there were any. The tenant's streams must not be deleted yet, because
// nodes do not report the leases of deleted events.
func awaitLeases(ctx context.Context, c *client.Client, tenant string, progress io.Writer) (waited bool, err error) {
	open, err := tenantLeases(ctx, c, tenant)
	if err != nil || len(open) == 0 {
		return false, err
	}
	fmt.Fprintf(progress, "cairn: waiting up to a minute for workers to finish the tenant's events in %s\n", groupsText(open))

	for deadline := time.Now().Add(leaseWaitTime); len(open) > 0; {
		if time.Now().After(deadline) {
			return true, fmt.Errorf("workers still hold leases on the tenant's events in %s, and may store their data again; "+
				"if those workers are stopped or their tokens revoked, add --ignore-leases", groupsText(open))
		}
		select {
		case <-ctx.Done():
			return true, ctx.Err()
		case <-time.After(leasePollInterval):
		}
		if open, err = stillOpen(ctx, c, open); err != nil {
			return true, err
		}
	}
	return true, nil
}

// tenantLeases returns the open leases on a tenant's events, and on the wake-ups of its workflows. It asks only about events that
// a busy group may have leased.
func tenantLeases(ctx context.Context, c *client.Client, tenant string) (open []lease, err error) {
	var busy []client.Group
	var first, last uint64
	for g, err := range c.Groups(ctx) {
		if err != nil {
			return nil, fmt.Errorf("list the consumer groups: %w", err)
		}
		if g.UnderWay == 0 {
			continue
		}
		if len(busy) == 0 || g.First < first {
			first = g.First
		}
		last = max(last, g.Cursor)
		busy = append(busy, g)
	}
	if len(busy) == 0 {
		return nil, nil
	}

	sources := []eventSeq{c.AllEvents(ctx, event.Filter{StreamPrefix: tenant}, client.ReadOptions{After: max(first, 1) - 1})}
	for _, g := range busy {
		wakes := event.Query{Streams: []string{g.Name}, Items: []event.QueryItem{{Types: []string{g.Name + "." + process.TypeWoken}}}}
		sources = append(sources, only(c.AllOfQuery(ctx, wakes, client.ReadOptions{After: max(g.First, 1) - 1}), func(e *event.Event) bool {
			return slices.ContainsFunc(e.Tags, func(tag string) bool { return access.IsTenantTag(tenant, tag) })
		}))
	}
	for e, err := range merged(sources...) {
		if err != nil {
			return nil, fmt.Errorf("read the tenant's unacknowledged events: %w", err)
		}
		if e.Position > last {
			break
		}
		mayHaveLeased := func(g client.Group) bool {
			isRecent := e.Time >= g.Oldest.UnixNano() // unlike First, Oldest ignores parked events
			return isRecent && g.First <= e.Position && e.Position <= g.Cursor
		}
		if !slices.ContainsFunc(busy, mayHaveLeased) {
			continue
		}
		leases, err := leasesOf(ctx, c, e.Position)
		if err != nil {
			return nil, err
		}
		open = append(open, leases...)
	}
	return open, nil
}

// stillOpen returns those of the leases that have not ended.
func stillOpen(ctx context.Context, c *client.Client, leases []lease) (open []lease, err error) {
	for _, l := range leases {
		current, err := leasesOf(ctx, c, l.position)
		if err != nil {
			return nil, err
		}
		if slices.Contains(current, l) {
			open = append(open, l)
		}
	}
	return open, nil
}

// leasesOf returns the open leases on the event at a position.
func leasesOf(ctx context.Context, c *client.Client, position uint64) (open []lease, err error) {
	handlings, err := c.EventGroupsBrief(ctx, position)
	if err != nil {
		return nil, fmt.Errorf("find the leases on event %d: %w", position, err)
	}
	if handlings.More {
		return nil, fmt.Errorf("find the leases on event %d: the node's search timed out", position)
	}
	for _, h := range handlings.Groups {
		if h.State == api.HandlingUnderWay {
			open = append(open, lease{group: h.Group, position: position, granted: h.Time.UnixNano()})
		}
	}
	return open, nil
}

// groupsText names the consumer groups of leases.
func groupsText(leases []lease) string {
	var names []string
	for _, l := range leases {
		names = append(names, l.group)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return words.Counted(len(names), "consumer group") + " (" + words.Printable(strings.Join(names, ", ")) + ")"
}
