package client

import (
	"cmp"
	"slices"
	"time"
)

const (
	// measureEvery is the interval at which a client with session reads checks the readiness and distance of each node.
	measureEvery = 5 * time.Second
	// measureSamples is the number of requests per measurement. The fastest counts, because one may have to connect.
	measureSamples = 3
)

// readyNode is a node that has passed its latest readiness check.
type readyNode struct {
	address   string
	roundTrip time.Duration
}

// measureIfDue measures the nodes in the background.
func (c *Client) measureIfDue() {
	if !c.cfg.SessionReads || !c.nodes.measureDue() {
		return
	}
	all := c.nodes.toMeasure()
	if len(all) == 1 {
		return
	}
	for _, node := range all {
		c.probes.Go(func() { c.measure(node) })
	}
}

func (c *Client) measure(node string) {
	limit := min(c.cfg.AttemptTimeout, discoverLimit)
	fastest := limit
	for range measureSamples {
		begun := time.Now()
		if _, err := c.exchange(c.open, node, &call{target: "/readyz", limit: limit}); err != nil {
			c.nodes.noteUnready(node)
			return
		}
		fastest = min(fastest, time.Since(begun))
	}
	c.nodes.noteReady(readyNode{node, fastest}, c.cfg.Fixed)
}

// measureDue returns true to one caller per interval.
func (n *nodes) measureDue() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.measured) < measureEvery {
		return false
	}
	n.measured = time.Now()
	return true
}

// toMeasure returns the members and the configured nodes, and removes all others from the ranking. The address of a
// former member may belong to another service by now.
func (n *nodes) toMeasure() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	current := slices.Concat(n.members, n.seeds)
	slices.Sort(current)
	n.ready = slices.DeleteFunc(n.ready, func(r readyNode) bool { return !slices.Contains(current, r.address) })
	return slices.Compact(current)
}

// noteReady ranks a node by its round-trip time or, if the nodes are fixed, by the configured order.
func (n *nodes) noteReady(node readyNode, fixed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	preferred := ""
	if len(n.ready) > 0 {
		preferred = n.ready[0].address
	}
	rank := func(r readyNode) int64 {
		switch {
		case fixed:
			return int64(slices.Index(n.seeds, r.address))
		case r.address == preferred: // jitter must not move reads between equally distant nodes
			return int64(r.roundTrip * 3 / 4)
		}
		return int64(r.roundTrip)
	}
	n.noteUnreadyLocked(node.address)
	n.ready = append(n.ready, node)
	slices.SortStableFunc(n.ready, func(a, b readyNode) int { return cmp.Compare(rank(a), rank(b)) })
}

// suspectLocked removes a failed node from the ranking, and postpones the next measurement. A node that has just begun to fall
// behind still passes the readiness check, and needs that interval to find out.
func (n *nodes) suspectLocked(node string) {
	if slices.ContainsFunc(n.ready, func(r readyNode) bool { return r.address == node }) {
		n.measured = time.Now()
	}
	n.noteUnreadyLocked(node)
}

func (n *nodes) noteUnready(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.noteUnreadyLocked(node)
}

func (n *nodes) noteUnreadyLocked(node string) {
	n.ready = slices.DeleteFunc(n.ready, func(r readyNode) bool { return r.address == node })
}
