package membership

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/testutil/eventually"
)

func asStandby(m *Membership) { m.cfg.Standby = true }

// A standby takes no part in bootstrapping, although it has the lowest ID, and a later node becomes the third voter. After a
// restart without the setting, it can be promoted.
func TestStandby_NeverVotes(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	far := startMember(t, board, memberOptions{id: "a", expect: 2, change: asStandby})
	nodes := []*member{
		startMember(t, board, memberOptions{id: "b", expect: 2, join: far.seeds()}),
		startMember(t, board, memberOptions{id: "c", expect: 2, join: far.seeds()}),
	}
	eventually.True(t, "the standby has the log", func() bool { return oneCluster(nodes) && far.state.LogID() != "" })
	nodes = append(nodes, startMember(t, board, memberOptions{id: "d", expect: 2, join: far.seeds()}))
	eventually.True(t, "the later node votes", func() bool { return oneCluster(nodes) })
	leader := awaitLeader(t, nodes)
	if got := leader.Status(t.Context()).Members[0]; got.Role != RoleNonVoter || !got.Standby {
		t.Errorf("the standby is %+v", got)
	}

	// A standby reports "no handshake" to older leaders, which prevents them from promoting it.
	eventually.True(t, "a handshake", func() bool { return far.HandshakeDone(leader.id) })
	for _, knows := range []bool{false, true} {
		if s, err := far.serveStatus(statusRequest{ID: leader.id, Standbys: knows}); err != nil || s.Unmet == knows {
			t.Errorf("to a program that knows standbys (%t) it says %+v, %v", knows, s, err)
		}
	}

	// Peers persist the standby flag, so they know it after a restart even if the standby is down.
	eventually.True(t, "it is stored", func() bool { return leader.cfg.Memory.Met("a").Standby })
	if !bareMembership(t, &memberSM{}, &Config{NodeID: leader.id, Memory: leader.cfg.Memory}).isStandby("a") {
		t.Error("after a restart it is no standby")
	}

	if err := leader.Resize(t.Context(), 5); err != nil {
		t.Fatal(err)
	}
	far.stop(t, true)
	nodes = append(nodes, startMember(t, board, memberOptions{id: "a", expect: 2, join: leader.seeds(), disk: far.disk}))
	eventually.True(t, "it votes as an ordinary node", func() bool { return oneCluster(nodes) })
}

// A standby (permanent non-voter) refuses to run at a cluster version of the first release, whose leaders would promote it.
func TestStandby_FirstRelease(t *testing.T) {
	cfg := withoutDisk(&Config{NodeID: "a", Standby: true})
	if _, err := New(cfg, Deps{Log: &memberSM{version: standbyVersion - 1}}); err == nil {
		t.Error("it starts with their data")
	}
	if got := bareMembership(t, &memberSM{}, cfg).profile().Forms[0]; got != standbyVersion {
		t.Errorf("it offers to join from version %d on", got)
	}
}

// A recovered node does not serve while it sees another recovery of the same cluster. A node of the old cluster does not block
// it.
func TestRivals_TwoRecoveries(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3})
	n.roster.setLogID("ours")
	n.roster.seen("b#", "", profile{ID: "b", Raft: "rb", LogID: "before"}.encode())
	if err := n.Unjoined(); err != nil {
		t.Errorf("beside an old node: %v", err)
	}
	sibling := n.profile()
	sibling.ID, sibling.LogID = nodeid.NewServer("c"), "theirs"
	n.roster.seen("c#", "", sibling.encode())
	if err := n.Unjoined(); !errors.Is(err, wire.ErrNoLeader) || !strings.Contains(err.Error(), "also recovered or restored on c:") {
		t.Errorf("beside another recovered node: %v", err)
	}
	n.roster.gone("c#")
	if err := n.Unjoined(); err != nil {
		t.Errorf("when that has stopped: %v", err)
	}
}

// A log that a majority has joined yields only to an earlier recovery that a majority has joined too.
func TestRivals_Rank(t *testing.T) {
	const own = "01a00000-0000-7000-8000-000000000000"
	for _, tt := range []struct {
		name, log    string
		joined, want bool
	}{
		{"earlier", "01900000-0000-7000-8000-000000000000", true, true},
		{"earlier, but alone", "01900000-0000-7000-8000-000000000000", false, false},
		{"later", "01b00000-0000-7000-8000-000000000000", true, false},
		{"created by release 0.6", "00000000-0000-4000-8000-000000000000", true, false},
	} {
		if got := (Rival{PastError: wire.PastError{Log: tt.log, Joined: tt.joined}}).outranks(own); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

// A leader that has joined a recovered node learns of rivals from that node's status.
func TestRivals_ReportedByMember(t *testing.T) {
	t.Parallel()
	m := bareMembership(t, &memberSM{}, withoutDisk(&Config{NodeID: "a"}))
	report := func(age time.Duration) []string {
		m.seen["b"] = answer{peerStatus: peerStatus{ID: "b", Rivals: []string{"c"}}, at: m.clock.mono().Add(-age)}
		m.noteRivals(poll{servers: []raft.Server{{ID: "b"}}})
		return m.siblings()
	}
	m.tune.leaderTick = time.Hour
	if got := report(2 * time.Hour); len(got) != 1 || got[0] != "c" {
		t.Errorf("got the rivals %v after a missed poll, want c", got)
	}
	if got := report(rivalTicks * time.Hour); len(got) != 0 {
		t.Errorf("got the rivals %v from an outdated report, want none", got)
	}
}

// A recovered node stops calling a former peer only while that peer runs as a node of the recovered log.
func TestRivals_RejoinedPeer(t *testing.T) {
	t.Parallel()
	m := bareMembership(t, &memberSM{}, withoutDisk(&Config{NodeID: "a"}))
	m.roster.setLogID("own")
	for id, log := range map[string]string{"rejoined": "own", "stopped": "own", "rival": "other"} {
		m.roster.seen(id, id+":7072", profile{ID: id, Raft: id + ":7071", LogID: log}.encode())
	}
	m.roster.gone("stopped")
	if got := m.otherLogs(); len(got) != 1 || got[0].Nodes[0] != "rival" {
		t.Errorf("problems = %v, want one for rival", got)
	}
	for address, want := range map[raft.ServerAddress]bool{"rejoined:7071": true, "stopped:7071": false, "rival:7071": false, "unknown:7071": false} {
		if got := m.servesAt(address); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
}
