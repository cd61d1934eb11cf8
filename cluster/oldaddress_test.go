package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/testnode"
)

// Raft sends a voter's messages to its address. Another node may use that address now, such as a
// node whose disk was wiped and that has a new id. It must not get these messages. Otherwise it
// would count as the old voter, whose votes and entries it does not have.
func TestMembership_NewNodeAtOldAddress(t *testing.T) {
	t.Parallel()
	c := gossiping(t, 3)
	for i := range c.nodes {
		c.awaitReady(i)
	}
	if err := c.nodes[c.leader()].Transfer(t.Context(), "node-1"); err != nil {
		t.Fatal(err)
	}
	addr := c.nodes[2].cfg.Raft.Advertise
	c.stop(2)
	change := c.change
	c.change = func(cfg *Config) {
		change(cfg)
		cfg.Raft.Bind, cfg.Join = addr, []string{testnode.FreeAddress(t)} // an address without a node
	}
	c.add() // node-4
	leader := c.nodes[0]
	heartbeat := raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("node-1")}, Term: leader.raft.CurrentTerm(),
	}
	for range 5 {
		if leader.network.Transport().AppendEntries("node-3", raft.ServerAddress(addr), &heartbeat, new(raft.AppendEntriesResponse)) == nil {
			t.Fatal("node-1 reaches node-3, which is not there")
		}
	}
	if r := c.nodes[3].raft; r.LastIndex() != 0 || r.CurrentTerm() != 0 {
		t.Errorf("node-4 was taken for node-3: last index %d, term %d", r.LastIndex(), r.CurrentTerm())
	}
}
