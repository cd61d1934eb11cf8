package membership

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/nodeid"
	"cairn/internal/testutil/eventually"
)

// The tests of whole clusters pass as long as any one of several rules stops a mistake. These check each rule alone, with
// scripted peers.

// script makes the peer at an address answer the call with a name.
func (s *switchboard) script(addr, name string, reply func() any) {
	s.plug(addr, wire.Server{name: func(context.Context, []byte) ([]byte, error) { return json.Marshal(reply()) }}, nil)
}

var threeFounders = []listedServer{{"a", "raft-a"}, {"b", "raft-b"}, {"c", "raft-c"}}

// founder returns a new node without Raft and gossip, which has seen the threeFounders. They may include itself.
func founder(t *testing.T, id string, board *switchboard) *Membership {
	t.Helper()
	m := bareMembership(t, &memberSM{}, &Config{NodeID: id, Expect: 3})
	m.deps.Peers = wire.NewClient(board)
	for _, s := range threeFounders {
		m.roster.seen(s.ID, "gossip-"+s.ID, profile{ID: s.ID, Raft: s.Addr, Expect: 3, Pledges: true}.encode())
	}
	return m
}

func wantErrorWith(t *testing.T, what string, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("%s: got error %v, want one with %q", what, err, part)
	}
}

// emptiedMemory is that of a data directory that once had a log.
type emptiedMemory struct{ forgetful }

func (*emptiedMemory) Former() (logID, file string) { return "former", "data.log-id" }

// In each case, enough nodes are there. A new cluster would be a second one, or would count one node twice.
func TestForm_ReasonsToWait(t *testing.T) {
	if _, err := founder(t, "a", nil).bootstrapList(); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Membership){
		"belongs to log":  func(m *Membership) { m.deps.Log.(*memberSM).setLogID("other") },
		"standby":         func(m *Membership) { m.cfg.Standby = true },
		"previously held": func(m *Membership) { m.cfg.Memory = &emptiedMemory{} },
		"the same id": func(m *Membership) {
			m.roster.seen("b again", "elsewhere", profile{ID: "b", Raft: "raft-b2", Expect: 3, Run: "2"}.encode())
		},
	} {
		m := founder(t, "a", nil)
		change(m)
		_, err := m.bootstrapList()
		wantErrorWith(t, "the list of founders", err, want)
	}

	surplus := founder(t, "d", nil)
	wantErrorWith(t, "a fourth node", surplus.tryBootstrap(t.Context(), nil), "other nodes are forming")
}

func TestForm_Probes(t *testing.T) {
	board := newSwitchboard()
	willing := probeReply{Servers: threeFounders}
	replies := func(a, c probeReply) {
		board.script("raft-a", "probe", func() any { return a })
		board.script("raft-c", "probe", func() any { return c })
	}
	m := founder(t, "b", board)
	tornCoordinator := probeReply{Servers: threeFounders, Torn: true}
	replies(tornCoordinator, willing)
	if err := m.probeAll(t.Context(), threeFounders); err != nil {
		t.Fatal(err)
	}

	replies(willing, willing)
	wantErrorWith(t, "a node with a lower ID", m.probeAll(t.Context(), threeFounders), "waits for a")
	replies(tornCoordinator, probeReply{Servers: threeFounders, Why: "objects"})
	wantErrorWith(t, "an objection", m.probeAll(t.Context(), threeFounders), "c objects")

	// The earlier attempt has written its configuration to one node, so it can still succeed.
	replies(willing, probeReply{Servers: threeFounders, State: true})
	_, err := m.findOver(t.Context(), threeFounders, &promise{Attempt: "1", LogID: "log", Servers: threeFounders})
	wantErrorWith(t, "superseding an attempt", err, "has Raft state")
}

// Once the coordinator may have written the configuration, neither it nor a member may join another attempt.
func TestForm_CommittedAttemptBinds(t *testing.T) {
	attempt := &promise{Coordinator: "a", Attempt: "1", Servers: threeFounders}
	board := newSwitchboard()
	coordinator := startMember(t, board, memberOptions{id: "a"})
	if err := errors.Join(coordinator.bootstrap.begin(attempt), coordinator.bootstrap.commit(attempt)); err != nil {
		t.Fatal(err)
	}
	rival := &promise{Coordinator: "c", Attempt: "2", Over: []string{attempt.Attempt}}
	wantErrorWith(t, "the coordinator's promise to a rival", coordinator.bootstrap.accept(rival), "forming a cluster itself")

	m := founder(t, "b", board)
	if err := m.bootstrap.accept(attempt); err != nil {
		t.Fatal(err)
	}
	wantErrorWith(t, "a member's withdrawal", m.withdraw(t.Context(), attempt), "has written the configuration")
	if m.bootstrap.promised() == nil {
		t.Error("the member has released its promise, want it kept")
	}
}

// Nodes of early releases learn the log's ID only from the log, so an attempt with one of them has none.
func TestForm_AttemptWithoutLogID(t *testing.T) {
	board := newSwitchboard()
	m := founder(t, "b", board)
	m.roster.seen("c", "gossip-c", profile{ID: "c", Raft: "raft-c", Expect: 3}.encode())
	if got := m.newLogID(); got != "" {
		t.Errorf("the attempt has the log ID %s, want none", got)
	}

	for _, id := range []string{"a", "c"} {
		board.script("raft-"+id, "status", func() any { return peerStatus{ID: id, LogID: "its result", LastIndex: 1} })
	}
	m = founder(t, "d", board)
	if !m.isOver(t.Context(), &promise{LogID: "another", Servers: threeFounders}) {
		t.Fatal("an attempt for another log counts as open, want it over")
	}
	if m.isOver(t.Context(), &promise{Servers: threeFounders}) {
		t.Error("the attempt counts as over, although the log of its members may be its result")
	}
}

// soleVoter returns the leader of a cluster of one node.
func soleVoter(t *testing.T, board *switchboard, o memberOptions) *member {
	t.Helper()
	o.id, o.expect = "a", 1
	n := startMember(t, board, o)
	eventually.True(t, "a cluster", func() bool { return oneCluster([]*member{n}) && n.lastEntry(n.rf.AppliedIndex()).Index > 0 })
	return n
}

// Raft would add an unknown server as a voter, without any entry.
func TestApply_PromotionOfUnlistedServer(t *testing.T) {
	t.Parallel()
	n := soleVoter(t, newSwitchboard(), memberOptions{})
	defer n.lockChanges(t)()
	wantErrorWith(t, "the promotion", n.apply(t.Context(), change{changePromote, "gone", "raft-gone"}), "has changed")
	if got := Servers(n.rf); len(got) != 1 {
		t.Errorf("the servers are %v, want only the leader", got)
	}
}

// Before the log has an ID, nothing tells a new node from a member of another new cluster.
func TestMayAdd_NotBeforeTheLogExists(t *testing.T) {
	m := founder(t, "a", nil)
	b := instance{profile: profile{ID: "b", Forms: [2]uint32{0, newestClusterVersion}}}
	seen := poll{answers: map[string]answer{"b": {}}}
	if m.mayAdd(nil, b, seen) {
		t.Error("the node may be added, want it to wait for the log")
	}
	m.deps.Log.(*memberSM).setLogID("log")
	if !m.mayAdd(nil, b, seen) {
		t.Error("the node may not be added to an existing log, want it allowed")
	}
}

// The side that begins a handshake must draw the same conclusions as the side that responds.
func TestHandshake_DivergedResponder(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	n := soleVoter(t, board, memberOptions{})
	other := n.lastEntry(n.rf.AppliedIndex())
	other.Sum++
	board.script("raft-b", "meet", func() any {
		return handshake{Server: "b", Run: "1-x", Told: true, Met: nodeid.Meeting{Run: n.run}, Last: other}
	})
	n.handshakeWith(t.Context(), "b", "raft-b")
	if n.HandshakeDone("b") || n.AcceptsLeader("b") {
		t.Error("the handshake is done, want a peer with other events to be blocked")
	}
}

func TestHandshake_ResponderIsACopy(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	n := startMember(t, board, memberOptions{id: "a", tune: patientCalls})
	original := startMember(t, board, memberOptions{id: "b", tune: patientCalls})
	n.handshakeWith(t.Context(), "b", original.raftAddr)
	board.script("elsewhere", "meet", func() any { return handshake{Server: "b", Run: "9-copy", Raft: "elsewhere", Knows: original.run} })
	n.handshakeWith(t.Context(), "b", "elsewhere")
	if got := n.cfg.Memory.Met("b").Run; got != original.run {
		t.Errorf("the node has recorded run %q, want the original's, %s", got, original.run)
	}
}

// A copy learns of its original from a peer, and exits although the two have not met in gossip.
func TestHandshake_PeerNamesTheOriginal(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	n := startMember(t, board, memberOptions{id: "a", tune: patientCalls, change: func(m *Membership) { m.run = "2-copy" }})
	board.script("raft-b", "meet", func() any { return handshake{Server: "b", Rival: "original"} })
	board.script("original", "meet", func() any { return handshake{Server: "a", Run: "1-original", EndsOther: true} })
	n.handshakeWith(t.Context(), "b", "raft-b")
	expectFatal(t, n, ErrCopied)
}

// unwritableMemory is that of a disk that fails once the node has recorded its own start.
type unwritableMemory struct{ forgetful }

func (u *unwritableMemory) Meet(met map[string]nodeid.Meeting) error {
	if _, isPeer := met["b"]; isPeer {
		return errDisk
	}
	return u.forgetful.Meet(met)
}

func (*unwritableMemory) Renew(string) error { return errDisk }

// A peer votes once it is told that its start is recorded, because only that record would reveal a rollback of its disk.
func TestHandshake_FailedWrites(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", memory: &unwritableMemory{}})
	if _, err := n.serveHandshake(t.Context(), handshake{To: "a", Server: "b", Run: "1-x"}); !errors.Is(err, errDisk) {
		t.Errorf("the handshake returned %v, want %v", err, errDisk)
	}
	n.rolledBack("a test")
	expectFatal(t, n, errDisk)
}

// A member that finds later events in the archive stops the leader's appends.
func TestUnjoined_VetoOfAnotherMember(t *testing.T) {
	t.Parallel()
	leader := soleVoter(t, newSwitchboard(), memberOptions{})
	m := founder(t, "a", nil)
	m.deps.Raft = func() *Raft { return leader.rf }
	for _, veto := range []string{"the archive is ahead", ""} {
		m.seen["b"] = answer{peerStatus: peerStatus{ID: "b", Veto: veto}}
		m.noteVetoes(poll{servers: []raft.Server{{ID: "a"}, {ID: "b"}}})
		if err := m.Unjoined(); errors.Is(err, wire.ErrNoLeader) != (veto != "") {
			t.Errorf("with the veto %q: got %v, want an error only with a veto", veto, err)
		}
	}
}

// The former nodes of a restored log may still run, and may have later events.
func TestUnjoined_RestoredWithoutMajority(t *testing.T) {
	t.Parallel()
	leader := soleVoter(t, newSwitchboard(), memberOptions{})
	m := founder(t, "a", nil)
	m.deps.Raft = func() *Raft { return leader.rf }
	m.deps.Log = leader.state
	m.cfg.JustRestored = func() (bool, error) { return true, nil }
	wantErrorWith(t, "a restored node alone", m.Unjoined(), "accepts no appends until it has 2 of its 3 nodes")
}

// Nodes before that cluster version would apply the event differently.
func TestSize_WaitsForClusterVersion(t *testing.T) {
	t.Parallel()
	leader := soleVoter(t, newSwitchboard(), memberOptions{})
	m := bareMembership(t, &memberSM{version: event.ClusterVersionSize - 1}, &Config{NodeID: "a", Expect: 5})
	m.deps.Raft = func() *Raft { return leader.rf }
	m.deps.ProposeAsLeader = func(context.Context, event.Command) (event.Outcome, error) {
		t.Error("the size was proposed, want it to wait for the cluster version")
		return event.Outcome{}, nil
	}
	if err := m.noteSize(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := m.resizeHere(t.Context(), resizeCall{Size: 5}); !errors.Is(err, wire.ErrNotPossible) {
		t.Errorf("resizing: got %v, want %v", err, wire.ErrNotPossible)
	}
}

// The caller retries the first kind at the next leader, and reports the second as an unknown outcome.
func TestProposeEvent_ErrorKinds(t *testing.T) {
	for cause, want := range map[error]error{wire.ErrNoLeader: wire.ErrNotLeader, &wire.UnknownError{Cause: errDisk}: wire.ErrUndecided} {
		m := founder(t, "a", nil)
		m.deps.ProposeAsLeader = func(context.Context, event.Command) (event.Outcome, error) { return event.Outcome{}, cause }
		if err := m.proposeSize(t.Context(), 3); !errors.Is(err, want) {
			t.Errorf("after %v: got %v, want %v", cause, err, want)
		}
	}
}

// An append that is admitted without space on a majority's disks could stop those nodes.
func TestAwaitSpace(t *testing.T) {
	m := founder(t, "a", nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	full := &wire.DiskFullError{Detail: "a test"}
	m.diskFull.Store(full)
	if err := m.AwaitSpace(ctx, 1); !errors.Is(err, full) {
		t.Errorf("with full disks: got %v, want %v", err, full)
	}
}
