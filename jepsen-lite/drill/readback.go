package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

// catchUpTime is how long an address may lag behind the first one that returned all events.
const catchUpTime = 10 * time.Second

// readBack reads the drill's events from each address, and returns the position of those reads. Other applications keep appending, and an
// unacknowledged append may still commit, so the first address to respond determines that position.
func (d *Drill) readBack(ctx context.Context, patience time.Duration, h *history.History, r *Result) (last uint64, err error) {
	first, last, err := d.readAnywhere(ctx, patience)
	if err != nil {
		return 0, err
	}
	h.Nodes = []history.Node{first}
	for _, address := range d.options.Addresses {
		if address == first.Name {
			continue
		}
		n, _, err := d.readAt(ctx, address, client.ReadOptions{Local: true, MinPosition: last}, catchUpTime)
		if err != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("%s was not compared with the others, because it did not respond at the end: %v", address, err))
			continue
		}
		n.Events = slices.DeleteFunc(n.Events, func(e history.Event) bool { return e.Position > last })
		h.Nodes = append(h.Nodes, n)
	}
	return last, nil
}

// readAnywhere tries the addresses in turn, until one responds with all that was acknowledged.
func (d *Drill) readAnywhere(ctx context.Context, patience time.Duration) (n history.Node, last uint64, err error) {
	deadline := time.Now().Add(patience)
	for round := 0; ; round++ {
		for _, address := range d.options.Addresses {
			if n, last, err = d.readAt(ctx, address, client.ReadOptions{}, -1 /* retryFor */); err == nil {
				return n, last, nil
			}
		}
		if round == 0 {
			d.options.Say(d.recorder.Now(), fmt.Sprintf("no address responds: repair the cluster within %s, or there is no verdict", patience))
		}
		if time.Now().After(deadline) || sleep.For(ctx, 500*time.Millisecond) != nil {
			return n, 0, fmt.Errorf("no address responds: %w", err)
		}
	}
}

// readAt reads the drill's events at one address. retryFor is as in client.Config.
func (d *Drill) readAt(ctx context.Context, address string, o client.ReadOptions, retryFor time.Duration) (n history.Node, last uint64, err error) {
	config := d.options.Client
	config.Nodes = []string{address}
	config.Fixed = true
	config.RetryFor = retryFor
	c, err := client.New(config)
	if err != nil {
		return n, 0, err
	}
	defer c.Close()
	o.After = d.scope.After
	o.Raw = true
	n, last, err = workload.ReadEvents(ctx, c, d.scope.Filter(), o)
	n.Name = address
	d.logs.note(n.LogID)
	return n, last, err
}
