package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster/clustertest"
	"cairn/internal/space"
)

// A leader or follower with a full disk rejects entries without exiting, and the others continue. Each append is accepted exactly
// once, and the node catches up when it has space again.
func TestDiskFull_RejectsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := make([]*impairedLog, 3)
		c := newMemCluster(t, 3, func(i int, cfg *Config) {
			logs[i] = &impairedLog{Log: cfg.Stores.Log.(clustertest.Log)}
			cfg.Stores.Log = logs[i]
			cfg.Room = func() space.Room { return space.Room{Reserve: 1} } // no free space
		})
		defer c.closeAll()
		var want []string
		propose := func(node int) {
			want = append(want, fmt.Sprint(len(want)+1))
			c.propose(node, want[len(want)-1])
		}
		propose(c.leader())
		for round := range 6 {
			full := (c.leader() + round) % 3 // sometimes this is the leader
			before := logs[full].refused.Load()
			logs[full].full.Store(true)
			for node := range 3 {
				propose(node)
			}
			time.Sleep(time.Second)
			if logs[full].refused.Load() == before {
				t.Errorf("round %d: node %d refused nothing", round, full)
			}
			logs[full].full.Store(false)
			for node, n := range c.nodes {
				if err := n.ReadIndex(t.Context()); err != nil {
					t.Fatalf("round %d: node %d: %v", round, node, err)
				}
				if got := c.machines[node].events(); !slices.Equal(got, want) {
					t.Fatalf("round %d: node %d has %v, want %v", round, node, got, want)
				}
			}
		}
		for node, f := range c.fatals {
			if len(f) > 0 {
				t.Errorf("node %d has ended: %v", node, <-f)
			}
		}
	})
}
