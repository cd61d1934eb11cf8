package membership

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
)

// Peers reject the handshake of a node that uses a copy of a running node's data directory, even if it knows the ID of the
// directory's previous start and has not appeared in gossip. The reply contains the original's address.
func TestCopies_HandshakeRejected(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	original, peer := nodes[0], nodes[1]
	eventually.True(t, "b to have met a", func() bool { return peer.cfg.Memory.Met("a").Run == original.run })
	copied := handshake{To: "b", Server: "a", Run: "9-copy", Raft: "elsewhere", Knows: original.run}
	var reply handshake
	if err := original.deps.Peers.Ask(t.Context(), peer.raftAddr, "meet", copied, &reply); err != nil || reply.Rival != original.raftAddr || reply.Met.Run != "" {
		t.Fatalf("it gets %+v, %v", reply, err)
	}
	if got := peer.cfg.Memory.Met("a").Run; got != original.run {
		t.Errorf("a is remembered as run %s", got)
	}
	original.stop(t, false)
	if err := peer.deps.Peers.Ask(t.Context(), peer.raftAddr, "meet", copied, &reply); err != nil || reply.Rival != "" || reply.Met.Run != "9-copy" {
		t.Errorf("when the other is gone it gets %+v, %v", reply, err)
	}
}

// If two nodes use copies of one data directory, exactly one exits, whichever connects first. If one started clearly earlier,
// that one continues.
func TestCopies_OneExits(t *testing.T) {
	t.Parallel()
	for _, apart := range []time.Duration{0, time.Microsecond, time.Millisecond, time.Hour} {
		for _, names := range [][2]string{{"1-a", "1-b"}, {"1-b", "1-a"}} {
			for _, first := range []int{0, 1} {
				board := newSwitchboard()
				var nodes [2]*member
				now := time.Now()
				for i, addr := range []string{"one", "two"} {
					begun := now.Add(apart * time.Duration(i-1)) // the first node started earlier
					nodes[i] = startMember(t, board, memberOptions{id: "a", raftAddr: addr, expect: 3, change: func(m *Membership) {
						m.run, m.handshakes.begun = names[i], begun
					}})
				}
				done := make(chan struct{})
				go func() {
					defer close(done)
					nodes[first].handshakeWithCopy(t.Context(), nodes[1-first].raftAddr)
				}()
				nodes[1-first].handshakeWithCopy(t.Context(), nodes[first].raftAddr)
				<-done
				var ended []int
				for i, n := range nodes {
					select {
					case err := <-n.fatals:
						if !errors.Is(err, ErrCopied) {
							t.Error(err)
						}
						ended = append(ended, i)
					default:
					}
				}
				if len(ended) != 1 || apart > time.Minute && !slices.Equal(ended, []int{1}) {
					t.Errorf("started %s apart, runs %v: %v ended", apart, names, ended)
				}
			}
		}
	}
}

// A clone exits even if it has its original's host name, and thus cannot call the original.
func TestCopies_SameHostName(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	original := startMember(t, board, memberOptions{id: "a", tune: patientCalls})
	peer := startMember(t, board, memberOptions{id: "b", tune: patientCalls})
	peer.roster.seen("a", original.GossipAddress(), original.profile().encode())
	original.handshakeWith(t.Context(), "b", peer.raftAddr)
	clone := startMember(t, board, memberOptions{id: "a", raftAddr: "unused", tune: patientCalls, change: func(m *Membership) {
		m.cfg.Raft.Advertise = original.raftAddr
	}})
	clone.handshakeWith(t.Context(), "b", peer.raftAddr)
	if got := peer.cfg.Memory.Met("a").Run; got != original.run {
		t.Fatalf("the peer recorded run %s, want the original's, %s", got, original.run)
	}
	expectFatal(t, clone, ErrCopied)
}

// A copy that advertises its original's host name does not lead the other copies into the original cluster.
func TestCopies_NameLeadsToOriginal(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	original := startMember(t, board, memberOptions{id: "b"})
	clone := startMember(t, board, memberOptions{id: "a", tune: patientCalls})
	clone.roster.seen("b", "elsewhere", profile{ID: "b", Run: "copy", Raft: original.raftAddr}.encode())
	clone.handshakeWith(t.Context(), "b", original.raftAddr)
	if got := original.cfg.Memory.Met("a").Run; got != "" {
		t.Errorf("the original recorded run %s, want none", got)
	}
}

// A reused IP address can make a node join a running copy of its cluster.
func TestCopies_GroupsStayApart(t *testing.T) {
	t.Parallel()
	pair := func(first, second string) *member {
		board := newSwitchboard()
		steady := func(tune *tuning) { tune.probeInterval, tune.stream = time.Hour, time.Minute }
		n := startMember(t, board, memberOptions{id: first, tune: steady})
		startMember(t, board, memberOptions{id: second, join: n.seeds(), tune: steady})
		eventually.True(t, "a pair", func() bool { return len(n.roster.alive()) == 2 })
		return n
	}
	original := pair("a", "b")
	err := pair("c", "b").join(t.Context(), original.GossipAddress())
	if err == nil || !strings.Contains(err.Error(), errCopiedCluster.Error()) {
		t.Errorf("a copy's join returned %v, want %v", err, errCopiedCluster)
	}
	if err := pair("d", "e").join(t.Context(), original.GossipAddress()); err != nil {
		t.Errorf("the join of other servers returned %v, want nil", err)
	}
}

func TestCopies_PinnedCalls(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", tune: patientCalls})
	b := startMember(t, board, memberOptions{id: "b"})
	twin := startMember(t, board, memberOptions{id: "b", raftAddr: "twin"})
	a.handshakeWith(t.Context(), "b", b.raftAddr)
	a.roster.seen("twin", "elsewhere", twin.profile().encode())
	for n, want := range map[*member]bool{b: true, twin: false} {
		err := a.deps.Peers.Ask(t.Context(), n.raftAddr, a.Pinned("b", "status"), statusRequest{}, new(peerStatus))
		if (err == nil) != want {
			t.Errorf("call at %s returned %v, want success: %t", n.raftAddr, err, want)
		}
	}
	if err := a.receive(&handshake{Server: "b", Run: "of release 0.7", Knows: b.run}); err != nil {
		t.Fatal(err)
	}
	if got := a.Pinned("b", "status"); got != "status" {
		t.Errorf("call name after a downgrade = %s, want status", got)
	}
}
