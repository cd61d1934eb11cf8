package membership

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// Each case is a series of starts on a data directory of release 0.7, whose configuration lists a at "ra" and b at "rb".
func TestPlace_StoredAddresses(t *testing.T) {
	type start struct {
		raft, gossip string
		join         string // what the name in -join resolves to; "" for no -join
		dials        bool
	}
	const ours, theirs = "127.0.0.2", "127.0.0.3"
	home := start{"ra", "ga", ours, true}
	for name, starts := range map[string][]start{
		"restarts with any -join":   {home, {"ra", "ga", theirs, true}, {"ra", "ga", "", true}},
		"copy of release 0.7":       {{"rx", "gx", theirs, false}, {"rx", "gx", theirs, false}},
		"copy in another namespace": {home, {"rx", "gx", theirs, false}, {"rx", "gx", theirs, false}, {"ry", "gy", theirs, false}},
		"copy with a relative name": {home, {"ra", "gx", theirs, false}},
		"copy without -join":        {{"ra", "ga", "", true}, {"rx", "gx", "", false}},
		"move with the same -join":  {home, {"rx", "gx", ours, true}, {"rx", "gx", ours, true}},
		"clone that met no peer":    {home, {"rx", "gx", ours, true}, {"rx", "gx", theirs, false}},
		"move that is undone":       {home, {"rx", "gx", theirs, false}, home},
	} {
		t.Run(name, func(t *testing.T) {
			n := &member{id: "a", raftAddr: "ra", disk: newDisk(), state: &memberSM{}}
			n.startRaft(t)
			defer func() { _ = n.rf.Shutdown().Error() }()
			if err := n.rf.BootstrapCluster(raft.Configuration{Servers: listOf("AB")}).Error(); err != nil {
				t.Fatal(err)
			}
			memory := &forgetful{}
			for i, s := range starts {
				cfg := &Config{NodeID: "a", Memory: memory, Raft: wire.Endpoint{Advertise: s.raft}, Gossip: wire.Endpoint{Advertise: s.gossip}}
				m := bareMembership(t, n.state, cfg)
				m.deps.Raft = func() *Raft { return n.rf }
				if s.join != "" {
					dns := &names{}
					dns.set("peer", s.join)
					m.dns = dns.lookup
					m.cfg.Join = []string{"peer:1"}
				}
				previous, err := m.notePlace()
				if err != nil {
					t.Fatal(err)
				}
				m.compareJoin(t.Context(), previous)
				if err := m.saveRuns(); err != nil {
					t.Fatal(err)
				}
				if got := m.addresses(listOf("B"))["b"]; (got == "rb") != s.dials {
					t.Errorf("start %d dials b at %s; want the stored address: %t", i+1, got, s.dials)
				}
				atHome := s.raft == home.raft && s.gossip == home.gossip
				if got := cfg.MayDial(memory.Met("a"), memory.Met("b"), "rb"); got != atHome {
					t.Errorf("start %d: MayDial = %t, want %t", i+1, got, atHome)
				}
			}
		})
	}
}

func TestByGossip(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	m.roster.seen("b", "[::1]:7072", profile{ID: "b", Raft: "db2:7071"}.encode())
	m.roster.seen("c", "127.0.0.3:7072", profile{ID: "c", Raft: "127.0.0.4:7071"}.encode())
	for addr, want := range map[string]string{"db2:7071": "[::1]:7071", "127.0.0.4:7071": "", "db3:7071": ""} {
		if _, got := m.ByGossip(addr); got != want {
			t.Errorf("alternative to %s = %q, want %q", addr, got, want)
		}
	}
}

// The last gossip address of a missing server may have passed to a copy, so only an address that it reports now is joined.
func TestJoin_ConfirmsRememberedAddress(t *testing.T) {
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3})
	missing := map[raft.ServerID]string{"b": "reused", "c": "reused"}
	for _, id := range []string{"b", "c"} {
		a.roster.seen(id, "reused", profile{ID: id, Raft: "raft-" + id}.encode())
	}
	if got := a.confirmed(t.Context(), missing); !slices.Equal(got, b.seeds()) {
		t.Errorf("addresses to join = %v, want %v", got, b.seeds())
	}
}
