package main

import (
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// counters accumulates metrics across restarts, which reset them to zero.
type counters struct {
	sum  map[string]float64
	last map[*process]map[string]float64
}

func newCounters() *counters {
	return &counters{map[string]float64{}, map[*process]map[string]float64{}}
}

// look adds each node's counter increases since the last call.
func (c *counters) look(nodes []*process) {
	for _, p := range nodes {
		now := p.metrics()
		for name, v := range now {
			if before := c.last[p][name]; v > before {
				c.sum[name] += v - before
			}
		}
		c.last[p] = now
	}
}

// ended resets the baseline of a node that has exited.
func (c *counters) ended(p *process) { delete(c.last, p) }

// The leader is killed repeatedly under load, and then all three nodes together. No acknowledged event may be lost, duplicated or
// moved.
func TestProcess_KillLeaderUnderLoad(t *testing.T) {
	t.Parallel()
	rounds := sample.Size(3, 10)
	c := newCluster(t, 3, small...)
	c.up()
	seen := newCounters()
	l := startLoad(t, c, 16, 4*time.Millisecond)
	for range rounds {
		l.progress(200)
		seen.look(c.nodes)
		leader := c.leader()
		leader.kill()
		seen.ended(leader)
		l.progress(100)
		leader.start()
		leader.waitReady()
	}
	eventually.True(t, "a node has taken a snapshot", func() bool { // quick failovers leave too few appends for one
		l.progress(200)
		seen.look(c.nodes)
		return seen.sum["cairn_raft_snapshots_total"] > 0
	})
	for _, p := range c.nodes {
		p.kill()
		seen.ended(p)
	}
	c.up()
	l.progress(200)
	l.stop()
	seen.look(c.nodes)
	l.checkNodes()
	for _, p := range c.nodes {
		p.stop()
	}
	n := sameLogs(t, c.nodes)
	for _, name := range []string{"cairn_log_rolls_total", "cairn_savepoints_total", "cairn_raft_snapshots_total"} {
		t.Logf("%s: %.0f", name, seen.sum[name])
		if seen.sum[name] == 0 {
			t.Errorf("%s is zero: this run did not test what it is for", name)
		}
	}
	t.Logf("%d segments are the same on all nodes", n)
}
