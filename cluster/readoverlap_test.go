package cluster

import (
	"testing"
	"testing/synctest"
)

func TestBeginRead_NeedsQuorum(t *testing.T) {
	for _, size := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, size, nil)
			defer c.closeAll()
			leader := c.leader()
			c.propose(leader, "before")
			n := c.nodes[leader]
			if err := n.ReadIndex(t.Context()); err != nil {
				t.Fatal(err)
			}
			if c.nodes[(leader+1)%size].BeginRead() != nil {
				t.Error("a follower began a round")
			}
			for _, isolated := range []bool{false, true} {
				synctest.Wait() // BeginRead declines while another read or an Apply is in progress
				c.hub.setCut(nodeID(leader), isolated)
				confirmed := n.BeginRead()
				if confirmed == nil || n.BeginRead() != nil {
					t.Fatal("want exactly one round at a time")
				}
				if got := confirmed(); got == isolated {
					t.Errorf("isolated %t: confirmed %t", isolated, got)
				}
			}
		})
	}
}
