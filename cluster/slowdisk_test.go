package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// slowLog is a log store whose writes take a while.
type slowLog struct {
	clustertest.Log
	write time.Duration
}

func (l *slowLog) StoreLogs(logs []*raft.Log) error {
	time.Sleep(l.write)
	return l.Log.StoreLogs(logs)
}

// slowStable is a stable store whose writes take as long.
type slowStable struct {
	raft.StableStore
	write time.Duration
}

func (s slowStable) Set(key, value []byte) error {
	time.Sleep(s.write)
	return s.StableStore.Set(key, value)
}

func (s slowStable) SetUint64(key []byte, value uint64) error {
	time.Sleep(s.write)
	return s.StableStore.SetUint64(key, value)
}

// A cluster whose disks are slow has a leader, and keeps it.
func TestSlowDisk(t *testing.T) {
	for _, write := range []time.Duration{50, 100, 150, 200} {
		write *= time.Millisecond
		t.Run(write.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMemCluster(t, 3, func(_ int, cfg *Config) {
					cfg.Stores.Log = &slowLog{cfg.Stores.Log.(clustertest.Log), write}
					cfg.Stores.Stable = slowStable{cfg.Stores.Stable, write}
				})
				defer c.closeAll()
				l := c.leader()
				term := c.nodes[l].raft.CurrentTerm()
				for i := range 10 {
					c.propose(l, fmt.Sprint(i))
				}
				if now := c.nodes[l].raft.CurrentTerm(); now != term || !c.nodes[l].leadership.load().accepts() {
					t.Errorf("the leader of term %d lost leadership; now it is term %d", term, now)
				}
				for i, n := range c.nodes { // the next election may be on fast disks
					if got := n.raft.ReloadableConfig().ElectionTimeout; got != n.cfg.raftTimeout() {
						t.Errorf("%s would wait %s for votes", nodeID(i), got)
					}
				}
			})
		})
	}
}

// Of three nodes one is lost, and the disk of another one is slow. The third one waits for its vote.
func TestSlowDisk_OfAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stables := make([]*slowStable, 3)
		c := newMemCluster(t, 3, func(i int, cfg *Config) {
			stables[i] = &slowStable{cfg.Stores.Stable, 0}
			cfg.Stores.Stable = stables[i]
		})
		defer c.closeAll()
		l := c.leader()
		slow, fast := (l+1)%3, (l+2)%3
		c.hub.setCut(nodeID(slow), true)
		c.propose(l, "not on the slow disk")
		c.hub.kill(nodeID(l))
		c.stop(l)
		synctest.Wait()
		stables[slow].write = 200 * time.Millisecond // two writes exceed the election timeout, but not the RPC timeout
		c.hub.setCut(nodeID(slow), false)
		if got := c.leader(); got != fast {
			t.Errorf("%s leads", nodeID(got))
		}
	})
}
