package cluster

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
)

// withMissedUpgrade returns a cluster with a follower that is still at the given cluster version, because it receives heartbeats
// but no entries.
func withMissedUpgrade(t *testing.T, version uint32) (c *memCluster, leader, follower int) {
	c = newMemCluster(t, 3, nil)
	t.Cleanup(func() {
		c.hub.holdEntries("")
		c.closeAll()
	})
	leader = c.leader()
	follower = (leader + 1) % 3
	c.propose(leader, "before")
	time.Sleep(time.Second)

	m := c.machines[follower]
	m.mu.Lock()
	m.oldVersion = version
	m.mu.Unlock()
	c.hub.holdEntries(nodeID(follower))
	c.propose(leader, upgrade)
	return c, leader, follower
}

// restartUnaware restarts a follower, which then knows the leader but not that it is behind. Its entries arrive shortly afterwards.
func (c *memCluster) restartUnaware(follower int) {
	c.t.Helper()
	c.stop(follower)
	c.start(follower)
	c.leader()
	if n := c.nodes[follower]; n.caughtUp.Load() || n.BehindFor() > 0 {
		c.t.Fatalf("caught up = %t and behind for %s, want neither", n.caughtUp.Load(), n.BehindFor())
	}
	time.AfterFunc(catchUpWait/2, func() { c.hub.holdEntries("") })
}

// A check at an old cluster version would remove the append's idempotency key, or skip the validation of its upcasts.
func TestOldVersion_StartingNode(t *testing.T) {
	for _, version := range []uint32{event.ClusterVersionKeys - 1, event.ClusterVersionValidUpcasts - 1} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _, follower := withMissedUpgrade(t, version)
				c.restartUnaware(follower)
				m := c.machines[follower]
				var checkedAt uint32
				m.check = func(*event.Append) (*event.Outcome, error) {
					checkedAt = m.ClusterVersion()
					return nil, nil
				}
				c.propose(follower, "early")
				if checkedAt != event.ClusterVersionNewest {
					t.Errorf("the append was checked at cluster version %d, want %d", checkedAt, event.ClusterVersionNewest)
				}
			})
		})
	}
}

func TestOldVersion_SystemCommandKeepsAuthor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, follower := withMissedUpgrade(t, event.ClusterVersionAccess-1)
		c.restartUnaware(follower)
		command, err := event.SystemCommand(event.StreamLog, event.TypeBackupMade, event.BackupMade{})
		if err != nil {
			t.Fatal(err)
		}
		command.Append.ByNumber = event.ByOperator
		if _, err := c.nodes[follower].ProposeSystem(t.Context(), command); err != nil {
			t.Fatal(err)
		}

		m := c.machines[leader]
		m.mu.Lock()
		defer m.mu.Unlock()
		if got := m.authors[len(m.authors)-1]; got != event.ByOperator {
			t.Errorf("token number of the command = %d, want %d", got, event.ByOperator)
		}
	})
}

// A follower rejects an append only if it is behind and the upgrade that it may have missed would change the check.
func TestOldVersion_LaggingFollower(t *testing.T) {
	for version, want := range map[uint32]error{
		event.ClusterVersionKeys - 1:         ErrTimeout,
		event.ClusterVersionValidUpcasts - 1: ErrTimeout,
		event.ClusterVersionValidUpcasts:     nil,
	} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _, follower := withMissedUpgrade(t, version)
				c.propose(follower, "not behind yet")
				time.Sleep(10 * time.Second)
				n := c.nodes[follower]
				if n.BehindFor() == 0 {
					t.Fatal("the follower is not behind")
				}
				if _, err := n.Propose(t.Context(), one("behind")); !errors.Is(err, want) {
					t.Errorf("append: got %v, want %v", err, want)
				}
			})
		})
	}
}
