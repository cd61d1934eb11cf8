package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/event"
)

// rejoined is the index of the node that withEmptiedVoter adds.
const rejoined = 3

// withEmptiedVoter returns a cluster in which the follower lost has come back as a new server, which receives heartbeats but no
// entries.
func withEmptiedVoter(t *testing.T) (c *memCluster, leader, lost int) {
	var server string
	c = newMemCluster(t, 3, func(i int, cfg *Config) {
		if i == rejoined {
			cfg.NodeID = server
		}
	})
	leader = c.leader()
	lost = (leader + 1) % 3
	server = nodeID(lost) + "~new"
	c.propose(leader, "before")
	c.stop(lost)
	time.Sleep(6 * time.Second)

	c.nodes = append(c.nodes, nil)
	c.machines = append(c.machines, newMachine())
	c.snaps = append(c.snaps, newSnapshots())
	c.fatals = append(c.fatals, make(chan error, 16))
	c.disk = append(c.disk, newMemDisk())
	c.hub.holdEntries(server)
	c.start(rejoined)
	t.Cleanup(func() {
		c.hub.holdEntries("")
		c.closeAll()
	})
	if err := c.nodes[leader].raft.AddNonvoter(raft.ServerID(server), raft.ServerAddress(server), 0, 0).Error(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	return c, leader, lost
}

// Every node reports that a node without a Raft configuration is behind, and none blames the network for its former server.
func TestJoining_Problems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, lost := withEmptiedVoter(t)
		for range 20 {
			for i, n := range c.nodes {
				if n == nil {
					continue
				}
				var got []string
				for _, p := range n.health.Diagnosis().Problems() {
					if p.Kind != "leader-critical" {
						got = append(got, fmt.Sprint(p.Kind, p.Nodes))
					}
				}
				if want := "behind[" + nodeID(lost) + "]"; !slices.Equal(got, []string{want}) {
					t.Fatalf("problems at node %d = %v, want %s", i, got, want)
				}
			}
			time.Sleep(700 * time.Millisecond)
		}

		c.hub.holdEntries("")
		time.Sleep(3 * time.Second)
		if err := c.nodes[rejoined].Established(); err != nil {
			t.Errorf("readiness after catching up: %v", err)
		}

		c.stop(rejoined)
		time.Sleep(6 * time.Second)
		problems := c.nodes[leader].health.Diagnosis().Problems()
		if !slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Kind == "unreachable" }) {
			t.Errorf("problems after the new server has stopped too = %v, want an unreachable node", problems)
		}
	})
}

func TestJoining_Transfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, lost := withEmptiedVoter(t)
		err := c.nodes[leader].Transfer(t.Context(), nodeID(lost))
		if !errors.Is(err, ErrNotPossible) || !strings.Contains(err.Error(), "has rejoined") {
			t.Errorf("got %v, want a refusal because the node has rejoined", err)
		}
	})
}

// A node without a log checks no append, because a check removes the fields that its cluster version lacks.
func TestJoining_Append(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, _ := withEmptiedVoter(t)
		n, m := c.nodes[rejoined], c.machines[rejoined]
		m.check = func(*event.Append) (*event.Outcome, error) {
			if m.ClusterVersion() == 0 {
				t.Error("an append was checked without a cluster version")
			}
			return nil, nil
		}
		if _, err := n.Propose(t.Context(), one("early")); !errors.Is(err, errNoState) || !errors.Is(err, ErrTimeout) {
			t.Errorf("append during the copy: got %v, want %v", err, errNoState)
		}
		if err := n.ReadIndex(t.Context()); !errors.Is(err, errBehind) || !errors.Is(err, ErrTimeout) {
			t.Errorf("read barrier during the copy: got %v, want a timeout because the node is behind", err)
		}

		time.AfterFunc(catchUpWait/2, func() { c.hub.holdEntries("") })
		c.propose(rejoined, "just in time")
		if got, want := c.machines[leader].events(), []string{"before", "just in time"}; !slices.Equal(got, want) {
			t.Errorf("events = %v, want %v", got, want)
		}
	})
}
