package membership

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"time"

	"cairn/internal/nodeid"
	"cairn/internal/testutil/eventually"
)

// diskMemory is a Memory with a fixed list of run IDs. A run ID identifies one start of the node.
type diskMemory struct {
	forgetful
	runs    []string
	renewed string
}

func (d *diskMemory) Knows(run string) bool {
	for _, r := range d.runs {
		if r == run {
			return true
		}
	}
	return false
}

func (d *diskMemory) Renew(server string) error {
	d.renewed = server
	return nil
}

// Each start of a node stores a new run ID. If peers know one that the disk lacks, the disk was rolled back, and the node takes a
// new Raft identity without a vote.
func TestHandshake_DetectsRollback(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		met  nodeid.Meeting
		back bool
	}{
		"never met":                {nodeid.Meeting{}, false},
		"met in an older run":      {nodeid.Meeting{Run: "1-a", Reached: 1}, false},
		"met in this run":          {nodeid.Meeting{Run: "2-b", Reached: 1}, false},
		"a run after it":           {nodeid.Meeting{Run: "3-c", Reached: 1}, true},
		"rolled back within a run": {nodeid.Meeting{Run: "2-b", Reached: 1000}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			memory := &diskMemory{runs: []string{"1-a", "2-b"}}
			n := startMember(t, newSwitchboard(), memberOptions{id: "a~1", expect: 1, memory: memory})
			eventually.True(t, "a cluster", func() bool { return oneCluster([]*member{n}) })
			if n.HandshakeDone("b") {
				t.Error("has met b before")
			}
			err := n.receive(&handshake{Server: "b", Run: "7-x", Told: true, Met: test.met})
			if errors.Is(err, errSuspected) != test.back || n.HandshakeDone("b") == test.back {
				t.Fatalf("heard with %v, has met b: %v", err, n.HandshakeDone("b"))
			}
			if !test.back {
				if err != nil || memory.Met("b").Run != "7-x" {
					t.Errorf("b is remembered as %+v, %v", memory.Met("b"), err)
				}
				return
			}
			var back *RolledBackError
			if ended := <-n.fatals; !errors.As(ended, &back) {
				t.Fatalf("it ended with %v", ended)
			}
			if memory.renewed != back.Server || nodeid.Of(back.Server) != "a" || back.Server == "a~1" {
				t.Errorf("it is %q from now on, and %q on its disk", back.Server, memory.renewed)
			}
		})
	}
}

// One handshake allows both servers to vote for each other. Otherwise the first election of a new cluster would fail, because
// nodes without a Raft configuration start no handshakes.
func TestHandshake_BothMayVote(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	patient := func(tune *tuning) { tune.call = time.Minute }
	a := startMember(t, board, memberOptions{id: "a", tune: patient})
	b := startMember(t, board, memberOptions{id: "b", tune: patient})
	a.handshakeWith(t.Context(), "b", b.raftAddr)
	if !a.HandshakeDone("b") || !b.HandshakeDone("a") {
		t.Errorf("a votes for b: %v, b for a: %v", a.HandshakeDone("b"), b.HandshakeDone("a"))
	}
}

// A node remembers the ID of each peer's latest start (run ID) to detect disk rollbacks. It replaces that ID only if the peer
// proves that its disk still has it.
func TestHandshake_KeepsEvidenceOfRollback(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1})
	hear := func(run, knows string, applied uint64, want nodeid.Meeting) {
		t.Helper()
		// The result of this handshake stays in memory. It must not overwrite that of the next one.
		if err := n.receive(&handshake{Server: "b", Run: n.cfg.Memory.Met("b").Run, Applied: 1}); err != nil {
			t.Fatal(err)
		}
		if err := n.receive(&handshake{Server: "b", Run: run, Knows: knows, Applied: applied}); err != nil {
			t.Fatal(err)
		}
		if err := n.saveRuns(); err != nil {
			t.Fatal(err)
		}
		want.From = n.cfg.place()
		if got := n.cfg.Memory.Met("b"); got != want {
			t.Errorf("after run %s, which knows %q: %+v, want %+v", run, knows, got, want)
		}
	}
	hear("5-a", "", 40, nodeid.Meeting{Run: "5-a", Reached: 40})
	hear("5-a", "5-a", 30, nodeid.Meeting{Run: "5-a", Reached: 40}) // an answer that arrives too late
	hear("4-b", "", 50, nodeid.Meeting{Run: "5-a", Reached: 40})    // an older run: b was rolled back without noticing
	hear("6-c", "", 41, nodeid.Meeting{Run: "5-a", Reached: 40})    // a newer run, but without proof that b knows 5-a
	hear("6-c", "5-a", 41, nodeid.Meeting{Run: "6-c", Reached: 41})
}

// If two nodes use copies of one data directory, the one that started later exits.
func TestHandshake_CopiedDirectory(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	first := startMember(t, board, memberOptions{id: "a", expect: 1})
	eventually.True(t, "a cluster", func() bool { return oneCluster([]*member{first}) })
	second := startMember(t, board, memberOptions{id: "a", raftAddr: "elsewhere", join: first.seeds()})
	expectFatal(t, second, ErrCopied)
	if addr, _ := first.Address("a"); addr != "raft-a" || first.rf.LastIndex() == 0 {
		t.Errorf("the first is called at %s", addr)
	}
	select {
	case err := <-first.fatals:
		t.Errorf("the first ended, too: %v", err)
	default:
	}
}

// An empty node adopts the log ID of the first cluster that connects to it, and never joins another cluster.
func TestBind_IsPermanent(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3})
	if err := n.Bind("one"); err != nil || n.LogID() != "one" {
		t.Fatalf("bound to %q: %v", n.LogID(), err)
	}
	if err := n.Bind("two"); err == nil || n.LogID() != "one" {
		t.Error("bound to a second log")
	}
	if _, err := n.bootstrapList(); err == nil {
		t.Error("it would form another cluster")
	}
	bound := startMember(t, newSwitchboard(), memberOptions{id: "b", expect: 3})
	if err := bound.bootstrap.accept(&promise{Coordinator: "c", Attempt: "1", LogID: "three"}); err != nil {
		t.Fatal(err)
	}
	if bound.Bind("one") == nil || bound.Bind("three") != nil {
		t.Error("a promise does not bind to its log")
	}
	stray := startMember(t, newSwitchboard(), memberOptions{id: "d", expect: 3})
	for _, log := range []string{"right", "wrong"} { // gossip reports one node of each cluster
		stray.roster.seen(log+"#", log+":1", (&profile{ID: log, Raft: log, LogID: log}).encode())
	}
	stray.mu.Lock()
	stray.joined["right:1"] = true
	stray.mu.Unlock()
	if stray.Bind("wrong") == nil || stray.Bind("right") != nil {
		t.Error("it belongs to another log than -join leads to")
	}
}

// lateJoiner returns a node without a log. The DNS lookup of its -join address blocks until tried is called, and then fails.
func lateJoiner(t *testing.T) (n *member, tried func()) {
	waits := make(chan struct{})
	tried = sync.OnceFunc(func() { close(waits) })
	n = startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3, join: []string{"late.example:1"}, change: func(m *Membership) {
		system := m.dns
		m.dns = func(ctx context.Context, network, host string) ([]netip.Addr, error) {
			if host != "late.example" {
				return system(ctx, network, host)
			}
			<-waits
			return nil, errors.New("no such host")
		}
	}})
	t.Cleanup(tried) // runs before the node is stopped, because stopping waits for the lookup
	return n, tried
}

// An empty node does not adopt the cluster of an incoming connection until it has tried its -join addresses.
func TestBind_BeforeJoinIsTried(t *testing.T) {
	t.Parallel()
	n, tried := lateJoiner(t)
	if n.Bind("one") == nil {
		t.Error("it joined a log before it knew where -join leads")
	}
	tried()
	if err := n.Bind("one"); err != nil {
		t.Errorf("nobody is at the addresses of -join, and still: %v", err)
	}
}

// A node that has agreed to bootstrap a cluster adopts the proposed log ID without first trying its -join addresses.
// Otherwise the log could get another ID.
func TestBind_FounderDoesNotWait(t *testing.T) {
	t.Parallel()
	n, _ := lateJoiner(t)
	if err := n.bootstrap.accept(&promise{Coordinator: "c", Attempt: "1", LogID: "one"}); err != nil {
		t.Fatal(err)
	}
	if err := n.Bind("one"); err != nil {
		t.Error(err)
	}
}

// A node exchanged handshakes with a cluster that no longer exists, and got no entries from it. It
// may join another cluster.
func TestBind_HandshakeAloneIsNotPermanent(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 1})
	unbound := &forgetful{}
	if err := unbound.SetLogID("gone"); err != nil {
		t.Fatal(err)
	}
	b := startMember(t, board, memberOptions{id: "b", join: a.seeds(), memory: unbound})
	eventually.True(t, "b is taken in", func() bool { return oneCluster([]*member{a, b}) })
	entered := &forgetful{}
	if err := entered.SetLogID("gone"); err != nil {
		t.Fatal(err)
	}
	if c := startMember(t, board, memberOptions{id: "c", disk: b.disk, raftAddr: "c", memory: entered, late: true}); c.LogID() != "gone" {
		t.Errorf("who has run Raft belongs to %q", c.LogID())
	}
}

// What a node remembers of a server that is gone does not apply to another server at the same
// address.
func TestHandshake_OtherServerAtAddress(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	n := startMember(t, board, memberOptions{id: "a~2", expect: 1, memory: &diskMemory{runs: []string{"1-new"}}})
	var reply handshake
	old := handshake{To: "a~1", Server: "b", Told: true, Met: nodeid.Meeting{Run: "7-old"}}
	if err := n.deps.Peers.Ask(t.Context(), n.raftAddr, "meet", old, &reply); err == nil {
		t.Error("a handshake for the server that was here was taken")
	}
	if n.handshakes.rolledBack.Load() {
		t.Error("it considers itself rolled back")
	}
}

// A handshake that the peer started also counts, once the peer knows the ID of this node's current start. Only one of the two
// servers repeats handshakes.
func TestHandshake_StartedByPeer(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1, tune: func(tune *tuning) { tune.handshakeTick = time.Hour }})
	for _, knows := range []bool{false, true} {
		h := handshake{To: "a", Server: "b", Run: "7-x", Told: knows}
		if knows {
			h.Met.Run = n.run
		}
		if _, err := n.serveHandshake(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		if got := n.freshHandshake("b"); got != knows {
			t.Errorf("b knows this run: %v; the handshake counts: %v", knows, got)
		}
	}
}
