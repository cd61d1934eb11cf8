package membership

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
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
		"move without -join":        {{"ra", "ga", "", true}, {"rx", "gx", "", true}},
		"move during an upgrade":    {{"rx", "gx", "", true}},
		"copy that gets a -join":    {{"ra", "ga", "", true}, {"rx", "gx", theirs, false}},
		"move with the same -join":  {home, {"rx", "gx", ours, true}, {"rx", "gx", ours, true}},
		"clone that met no peer":    {home, {"rx", "gx", ours, true}, {"rx", "gx", theirs, false}},
		"move that is undone":       {home, {"rx", "gx", theirs, false}, home},
	} {
		t.Run(name, func(t *testing.T) {
			n := listedMember(t)
			memory := &forgetful{}
			for i, s := range starts {
				cfg := &Config{NodeID: "a", Memory: memory, Raft: wire.Endpoint{Advertise: s.raft}, Gossip: wire.Endpoint{Advertise: s.gossip}}
				m := n.restarted(t, cfg, map[string]peerStatus{"rb": {ID: "b"}})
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
				m.gossip.Store(&s.gossip)
				join := m.resolvedJoin(t.Context())
				if m.mayAskFormer(previous, join, true) {
					m.claimSeat(t.Context(), previous.From)
				}
				m.recordPlace(previous, join)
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
	a := startMember(t, board, memberOptions{id: "a", expect: 3, tune: patientCalls})
	b := startMember(t, board, memberOptions{id: "b", expect: 3})
	missing := map[raft.ServerID]string{"b": "reused", "c": "reused"}
	for _, id := range []string{"b", "c"} {
		a.roster.seen(id, "reused", profile{ID: id, Raft: "raft-" + id}.encode())
	}
	if got := a.confirmed(t.Context(), missing); !slices.Equal(got, b.seeds()) {
		t.Errorf("addresses to join = %v, want %v", got, b.seeds())
	}
	a.roster.seen("b", "reused", profile{ID: "b", Run: "copy", Raft: "raft-b"}.encode())
	if got := a.confirmed(t.Context(), missing); len(got) > 0 {
		t.Errorf("addresses to join for a copy with its original's name = %v, want none", got)
	}
}

func patientCalls(tune *tuning) { tune.call = time.Minute }

// listedMember returns the Raft of server a, whose configuration lists a at "ra" and b at "rb".
func listedMember(t *testing.T) *member {
	n := &member{id: "a", raftAddr: "ra", disk: newDisk(), state: &memberSM{}}
	n.startRaft(t)
	t.Cleanup(func() { _ = n.rf.Shutdown().Error() })
	if err := n.rf.BootstrapCluster(raft.Configuration{Servers: listOf("AB")}).Error(); err != nil {
		t.Fatal(err)
	}
	return n
}

// restarted returns a Membership without loops on n's Raft. peers holds the status responses by address.
func (n *member) restarted(t *testing.T, cfg *Config, peers map[string]peerStatus) *Membership {
	board := newSwitchboard()
	for address, status := range peers {
		server := wire.Server{}
		wire.HandleJSON(server, "status", func(context.Context, statusRequest) (peerStatus, error) { return status, nil })
		board.plug(address, server, nil)
	}
	m := bareMembership(t, n.state, cfg)
	m.deps.Raft = func() *Raft { return n.rf }
	m.deps.Peers = wire.NewClient(board)
	return m
}

func TestPlace_ClaimsOnlyVacantSeat(t *testing.T) {
	n := listedMember(t)
	for name, c := range map[string]struct {
		peers map[string]peerStatus
		want  seat
	}{
		"no response":               {nil, seatUnknown},
		"another server":            {map[string]peerStatus{"rb": {ID: "x"}}, seatUnknown},
		"moved":                     {map[string]peerStatus{"rb": {ID: "b", Met: nodeid.Meeting{Run: "1-a"}}}, seatVacant},
		"the original runs":         {map[string]peerStatus{"rb": {ID: "b"}, "ra": {ID: "a"}}, seatTaken},
		"the original restarted":    {map[string]peerStatus{"rb": {ID: "b", Met: nodeid.Meeting{Run: "2-a"}}}, seatTaken},
		"the original continued":    {map[string]peerStatus{"rb": {ID: "b", Met: nodeid.Meeting{Run: "1-a", Reached: 99}}}, seatTaken},
		"the original was replaced": {map[string]peerStatus{"rb": {ID: "b", Servers: []string{"a~2", "b"}}}, seatTaken},
	} {
		m := n.restarted(t, &Config{NodeID: "a", Memory: &diskMemory{runs: []string{"1-a"}}, Raft: wire.Endpoint{Advertise: "rx"}}, c.peers)
		previous, err := m.notePlace()
		if err != nil {
			t.Fatal(err)
		}
		got := m.claimSeat(t.Context(), previous.From)
		if _, dials := m.Address("b"); got != c.want || dials != (c.want == seatVacant) {
			t.Errorf("%s: seat %d and dials b: %t, want seat %d", name, got, dials, c.want)
		}
		for want, join := range map[bool][]string{false: nil, true: {"copy:1"}} {
			m.cfg.Join = join
			if got := m.skipsFormer(listOf("B")[0]); got != want {
				t.Errorf("%s: with -join %v, the search for rivals skips b: %t, want %t", name, join, got, want)
			}
		}
		m.roster.seen("b", "gb", profile{ID: "b", Raft: "rb", HTTP: "http://b"}.encode())
		if got := m.member(listOf("B")[0], "", 0, freshness).HTTP; got != "" {
			t.Errorf("%s: clients get the URL %s before a handshake, want none", name, got)
		}
	}
}

// A node that keeps its host names but gets another -join keeps its stored peers only on the same machine.
func TestPlace_ReplacedJoin(t *testing.T) {
	n := listedMember(t)
	for ip, want := range map[string]bool{"own": true, "clone": false} {
		cfg := &Config{NodeID: "a", Raft: wire.Endpoint{Advertise: "ra"}, Join: []string{"127.0.0.3:1"}}
		cfg.Memory = &forgetful{met: map[string]nodeid.Meeting{
			"a": {From: cfg.place(), Gossip: "own", Join: "db2:1=127.0.0.2"},
			"b": {From: cfg.place(), Raft: "rb"},
		}}
		m := n.restarted(t, cfg, nil)
		m.gossip.Store(&ip)
		previous, err := m.notePlace()
		if err != nil {
			t.Fatal(err)
		}
		if _, got := m.Address("b"); got != want {
			t.Errorf("%s: dials b: %t, want %t", ip, got, want)
		}
		if m.mayAskFormer(previous, m.resolvedJoin(t.Context()), true) {
			t.Errorf("%s: asks the former peers, want no question", ip)
		}
	}
}
