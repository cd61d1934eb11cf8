package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/event"
	"cairn/internal/nodeid"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

// patience is how long a test waits for an expected change.
const patience = time.Minute

// nodeMemory stores what the membership keeps on a node's disk. It never reports a disk rollback, because these tests cause none.
type nodeMemory struct {
	membership.Memory // nil; provides the methods that these tests never call
	mu                sync.Mutex
	logID             string
	met               map[string]nodeid.Meeting
	upgrade           []byte
}

func (m *nodeMemory) LogID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.logID
}

func (m *nodeMemory) SetLogID(id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.logID != "" && m.logID != id {
		return errors.New("the node belongs to another log")
	}
	m.logID = id
	return nil
}

func (m *nodeMemory) ForgetLogID() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logID = ""
	return nil
}

func (*nodeMemory) Former() (logID, file string) { return "", "" }

func (*nodeMemory) Knows(string) bool { return true }

func (m *nodeMemory) Met(server string) nodeid.Meeting {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.met[server]
}

func (m *nodeMemory) Meet(met map[string]nodeid.Meeting) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.Copy(m.met, met)
	return nil
}

func (m *nodeMemory) Upgrade() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.upgrade
}

func (m *nodeMemory) SetUpgrade(b []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.upgrade = b
	return nil
}

// gossiping starts a test cluster whose nodes find each other by gossip.
func gossiping(t *testing.T, size int) *testCluster {
	t.Helper()
	c := &testCluster{t: t, dir: t.TempDir(), book: &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}}}
	disks := map[string]*nodeMemory{}
	c.change = func(cfg *Config) {
		cfg.Expect, cfg.members, cfg.HeartbeatTimeout = 3, nil, testnode.HeartbeatTimeout
		if disks[cfg.NodeID] == nil {
			disks[cfg.NodeID] = &nodeMemory{met: map[string]nodeid.Meeting{}}
		}
		cfg.Memory = disks[cfg.NodeID]
		if addr, ok := c.book.get(raft.ServerID(cfg.NodeID)); ok {
			cfg.Raft.Bind = string(addr)
		}
		for _, n := range c.nodes {
			if n != nil {
				cfg.Join = append(cfg.Join, n.members.(*membership.Membership).GossipAddress())
			}
		}
	}
	t.Cleanup(c.closeAll)
	for range size {
		c.add()
	}
	return c
}

// machineOfMembers returns a memMachine that applies removals of nodes.
func machineOfMembers() *memMachine {
	m := newMachine()
	m.onApply = func(logs []*raft.Log) error { // runs under m.mu
		for _, l := range logs {
			if l.Type != raft.LogCommand {
				continue
			}
			entry, err := event.DecodeEntry(l.Data)
			if err != nil {
				return err
			}
			for _, b := range entry.Commands {
				c, err := event.DecodeCommand(b)
				if err != nil {
					return err
				}
				var gone event.MemberRemoved
				if e := c.Append.Events[0]; e.Type == event.TypeMemberRemoved && json.Unmarshal(e.Data, &gone) == nil {
					m.removed[gone.NodeID] = true
				}
			}
		}
		return nil
	}
	return m
}

func (c *testCluster) add() {
	c.t.Helper()
	c.nodes = append(c.nodes, nil)
	c.machines = append(c.machines, machineOfMembers())
	c.snaps = append(c.snaps, newSnapshots())
	c.fatals = append(c.fatals, make(chan error, 16))
	c.start(len(c.nodes) - 1)
}

// members returns the ids of the nodes that node i sees as alive, by role.
func (c *testCluster) members(i int) map[membership.Role][]string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	roles := map[membership.Role][]string{}
	for _, m := range c.nodes[i].Status(ctx).Members {
		if m.Alive {
			roles[m.Role] = append(roles[m.Role], m.ID)
		}
	}
	return roles
}

// leave stops a node. It comes back at another address, except under the race detector, because the
// library reads a server's address without its lock.
func (c *testCluster) leave(i int) {
	c.t.Helper()
	if addr := raft.ServerAddress(c.nodes[i].cfg.Raft.Advertise); raceDetector {
		c.book.set(raft.ServerID(nodeID(i)), addr)
	}
	c.stop(i)
}

// append proposes until it succeeds: the leader may change at any time.
func (c *testCluster) append(i int, id string) {
	c.t.Helper()
	eventually.True(c.t, "an append through "+nodeID(i), func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		out, err := c.nodes[i].Propose(ctx, one(id))
		return err == nil && out.OK()
	})
}

func (c *testCluster) awaitReady(i int) {
	c.t.Helper()
	eventually.True(c.t, nodeID(i)+" to be ready", func() bool { return c.nodes[i].Ready() == nil })
}

// A node that bootstraps alone becomes leader without waiting for a heartbeat timeout.
func TestMembership_FormedAlone(t *testing.T) {
	t.Parallel()
	c := gossiping(t, 0)
	change := c.change
	c.change = func(cfg *Config) {
		change(cfg)
		cfg.Expect, cfg.HeartbeatTimeout = 1, 10*patience
	}
	c.add()
	c.append(0, "first")
}

// This tests membership and replication over TCP, UDP and real files. Of three nodes, one restarts on other ports, one is lost
// and replaced by a spare, and one is removed.
func TestMembership_RealNodes(t *testing.T) {
	t.Parallel()
	c := gossiping(t, 3)
	for i := range c.nodes {
		c.awaitReady(i)
		c.append(i, nodeID(i))
	}

	c.leave(1)
	c.start(1)
	c.awaitReady(1)
	c.append(1, "back")

	c.leave(2) // its disk is lost
	c.add()    // node-4

	c.awaitReady(3)
	eventually.True(t, "node-4 to be a spare", func() bool { return slices.Contains(c.members(0)[membership.RoleNonVoter], "node-4") })
	c.append(3, "new")

	remove := func(id string) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := c.nodes[0].Remove(ctx, id)
		return err
	}
	if err := remove("node-3"); err != nil {
		t.Fatalf("remove the wiped node: %v", err)
	}
	eventually.True(t, "node-4 to have its seat", func() bool { return slices.Contains(c.members(0)[membership.RoleVoter], "node-4") })
	if err := remove("node-2"); err != nil {
		t.Fatalf("remove: %v", err)
	}
	select {
	case err := <-c.fatals[1]:
		if !errors.Is(err, membership.ErrRemoved) {
			t.Errorf("the removed node met %v", err)
		}
	case <-time.After(patience):
		t.Error("the removed node goes on")
	}
	c.append(3, "last")
	eventually.True(t, "two voters and nobody else", func() bool {
		got := c.members(3)
		return len(got[membership.RoleLeader])+len(got[membership.RoleVoter]) == 2 && len(got[membership.RoleNonVoter]) == 0
	})
}
