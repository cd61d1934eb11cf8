package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
)

// A follower that has stored all entries, but applies its backlog slowly, is unready without interruption, is reported, and
// cannot receive leadership.
func TestBehind_UntilCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		slow := (l + 1) % 3
		leader, follower := c.nodes[l], c.nodes[slow]
		time.Sleep(2 * time.Second)
		// Each batch of 32 entries takes a second, which is not enough per entry to count as a slow node.
		c.slowApplies(slow, time.Second)
		c.hub.holdEntries(nodeID(slow))
		for i := range 10 * maxAppendEntries {
			c.propose(l, fmt.Sprint(i))
		}
		c.hub.holdEntries("")
		time.Sleep(7 * time.Second)

		for range 10 {
			if err := follower.Established(); !errors.Is(err, errBehind) || follower.BehindFor() < 4*time.Second {
				t.Fatalf("readiness = %v after %s, want errBehind after at least 4s", err, follower.BehindFor())
			}
			time.Sleep(100 * time.Millisecond)
		}
		for i, n := range c.nodes {
			if err := n.Established(); i != slow && err != nil {
				t.Errorf("readiness of %s: %v", nodeID(i), err)
			}
			if got := gathered(t, memberCollector{n.members, n.health}); got["cairn_cluster_problems behind"] != 1 {
				t.Errorf("metrics of %s = %v, want one node that is behind", nodeID(i), got)
			}
		}
		before := leader.leadership.load()
		err := leader.Transfer(t.Context(), nodeID(slow))
		if !errors.Is(err, ErrNotPossible) || !strings.Contains(err.Error(), "it is behind") || leader.leadership.load() != before {
			t.Errorf("transfer to the node that is behind: got %v, want a refusal that does not pause appends", err)
		}

		c.slowApplies(slow, 0)
		time.Sleep(1500 * time.Millisecond)
		if err := follower.Established(); err != nil {
			t.Errorf("readiness after catching up: %v", err)
		}
		if err := leader.Transfer(t.Context(), nodeID(slow)); err != nil {
			t.Errorf("transfer after catching up: %v", err)
		}
	})
}

// Repeated stalls of the followers, each as long as the heartbeat timeout tolerates, make no node behind.
func TestBehind_NotAfterToleratedStall(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 6 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, 3, func(_ int, cfg *Config) { cfg.HeartbeatTimeout = timeout })
			defer c.closeAll()
			l := c.leader()
			for round := range 6 {
				if stalled := round % 3; stalled != l {
					c.hub.stall(nodeID(stalled), timeout-50*time.Millisecond)
				}
				for step := range 15 {
					c.propose(l, fmt.Sprint(round, " ", step))
					time.Sleep(timeout / 10)
					for i, n := range c.nodes {
						if n.BehindFor() > 0 {
							t.Fatalf("timeout %s, round %d: %s is behind", timeout, round, nodeID(i))
						}
					}
				}
			}
		})
	}
}

// A follower that is behind forwards appends, but does not make a client wait for state that it needs to check one.
func TestBehind_Appends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		slow := (l + 1) % 3
		time.Sleep(2 * time.Second)
		c.hub.holdEntries(nodeID(slow))
		defer c.hub.holdEntries("")
		c.propose(l, "schema")

		c.machines[l].precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
			if a.Events[0].ID == "outdated" {
				return 0, &event.Outcome{Code: event.SchemaChanged}, nil
			}
			return 0, nil, nil
		}
		c.machines[slow].check = func(a *event.Append) (*event.Outcome, error) {
			if a.Events[0].ID == "rejected" {
				return &event.Outcome{Code: event.Refused}, nil
			}
			return nil, nil
		}
		// The first append begins to wait before the node is behind.
		for _, id := range []string{"rejected", "outdated"} {
			if _, err := c.nodes[slow].Propose(t.Context(), one(id)); !errors.Is(err, errStaleState) || !errors.Is(err, ErrTimeout) {
				t.Errorf("append %q: got %v, want %v", id, err, errStaleState)
			}
		}
		c.propose(slow, "ordinary")
	})
}
