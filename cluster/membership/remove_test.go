package membership

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/testutil/eventually"
)

// without returns all nodes except gone.
func without(nodes []*member, gone *member) []*member {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *member) bool { return n == gone })
}

// offList reports whether a node is absent from every node's Raft configuration.
func offList(nodes []*member, id string) bool {
	return !slices.ContainsFunc(nodes, func(n *member) bool { return n.role(id) != "" || !n.state.Removed(id) })
}

// The removed node keeps running in this test. It learns of its removal, and the leader does not add it again.
func TestRemove_StaysOut(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	victim := followerOf(t, nodes)
	rest := without(nodes, victim)
	asked := followerOf(t, rest)
	if _, err := asked.Remove(t.Context(), victim.id); err != nil {
		t.Fatalf("remove: %v", err)
	}
	expectFatal(t, victim, ErrRemoved)
	eventually.True(t, "it is on no list", func() bool { return offList(rest, victim.id) })
	leader := awaitLeader(t, rest)
	if i, ok := leader.roster.get(victim.id); !ok || !i.alive {
		t.Error("the removed node is not in gossip: the test shows nothing")
	}
	seen := leader.pollAll(t.Context())
	if _, ok := seen.answers[victim.id]; !ok {
		t.Error("the removed node does not answer: the test shows nothing")
	}
	if c, ok := leader.clusterState(Servers(leader.rf), seen, nil).next(nil); ok {
		t.Errorf("the leader plans %v", c)
	}
	leader.silences(poll{servers: Servers(leader.rf)})
	if leader.silence(victim.id) != 0 {
		t.Error("the leader misses it")
	}
	unlock := leader.lockChanges(t)
	if err := leader.apply(t.Context(), change{changeAdd, victim.id, victim.raftAddr}); !errors.Is(err, ErrRemoved) {
		t.Errorf("taken in again: %v", err)
	}
	unlock()
	if _, err := asked.Remove(t.Context(), victim.id); err != nil {
		t.Errorf("remove once more: %v", err)
	}
}

// A node that is away while it is removed learns of its removal from the others.
func TestRemove_WhileAway(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	victim := followerOf(t, nodes)
	rest := without(nodes, victim)
	victim.stop(t, false)
	if _, err := rest[0].Remove(t.Context(), victim.id); err != nil {
		t.Fatalf("remove: %v", err)
	}
	eventually.True(t, "it is on no list", func() bool { return offList(rest, victim.id) })
	back := startMember(t, board, memberOptions{id: victim.id, expect: 3, join: rest[0].seeds(), disk: victim.disk, deaf: true})
	expectFatal(t, back, ErrRemoved)
	if back.state.Removed(back.id) {
		t.Error("it learned it from the log: the test shows nothing")
	}
}

// A node without contact to others learns of its removal from its own log.
func TestRemove_ByTheLog(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3})
	n.state.mu.Lock()
	n.state.removed["a"] = true
	n.state.mu.Unlock()
	expectFatal(t, n, ErrRemoved)
}

func TestRemove_TheLeader(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	victim := awaitLeader(t, nodes)
	rest := without(nodes, victim)
	if _, err := victim.Remove(t.Context(), victim.id); err != nil {
		t.Fatalf("remove: %v", err)
	}
	eventually.True(t, "the others go on without it", func() bool {
		return offList(rest, victim.id) && leaderOf(rest) != nil
	})
	expectFatal(t, victim, ErrRemoved)
}

// A node whose disk was rolled back answers for a short time and then has no vote. If a removal
// counted on its vote, too few voters would be left to commit anything, the removal included.
func TestRemove_WhileAnotherIsRolledBack(t *testing.T) {
	t.Parallel()
	nodes := formThree(t, newSwitchboard())
	leader := awaitLeader(t, nodes)
	rest := without(nodes, leader)
	back, other := rest[0], rest[1]
	eventually.True(t, "they have met", func() bool { return back.HandshakeDone(leader.id) && other.HandshakeDone(leader.id) })
	back.handshakes.rolledBack.Store(true)
	if _, err := leader.Remove(t.Context(), other.id); !errors.Is(err, wire.ErrNoQuorum) {
		t.Fatalf("removed: %v", err)
	}
	if o := leader.clusterState(Servers(leader.rf), leader.pollAll(t.Context()), nil); o.safe(change{kind: changeDemote, id: other.id}) {
		t.Error("the leader may take a vote by itself")
	}
}

func TestRemove_Refused(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	follower := followerOf(t, nodes)
	if _, err := follower.Remove(t.Context(), "nobody"); !errors.Is(err, wire.ErrUnknownMember) {
		t.Errorf("unknown member through a follower: %v", err)
	}
	if _, err := awaitLeader(t, nodes).Remove(t.Context(), "nobody"); !errors.Is(err, wire.ErrUnknownMember) {
		t.Errorf("unknown member: %v", err)
	}
	follower.stop(t, false)
	rest := without(nodes, follower)
	other := followerOf(t, rest)
	if _, err := other.Remove(t.Context(), other.id); !errors.Is(err, wire.ErrNoQuorum) {
		t.Errorf("the second of two live voters of three: %v", err)
	} else if want := "start " + follower.id + ", or remove"; !strings.Contains(err.Error(), want) {
		t.Errorf("the reason %q does not say %q", err, want)
	}
	// The dead server may be removed, and then one of the other two.
	if _, err := other.Remove(t.Context(), follower.id); err != nil {
		t.Errorf("the dead one: %v", err)
	}
	leader := awaitLeader(t, rest)
	if _, err := leader.Remove(t.Context(), other.id); err != nil {
		t.Errorf("one of two: %v", err)
	}
	expectFatal(t, other, ErrRemoved)
	if _, err := leader.Remove(t.Context(), leader.id); !errors.Is(err, wire.ErrLastVoter) {
		t.Errorf("the last voter: %v", err)
	}
	if leader.state.Removed(leader.id) {
		t.Error("the refused removal is in the log")
	}
}

// A node can have two Raft server IDs, for example after a disk replacement. Removing it by node ID removes the dead server, and
// is ambiguous if both are alive.
func TestRemove_TheDeadServerOfANode(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	var servers []*member
	for _, id := range []string{"d~1", "d~2"} {
		d := startMember(t, board, memberOptions{id: id, expect: 3, join: nodes[0].seeds()})
		eventually.True(t, id+" is listed", func() bool { return awaitLeader(t, nodes).role(id) != "" })
		servers = append(servers, d)
	}
	if _, err := nodes[0].Remove(t.Context(), "d"); !errors.Is(err, wire.ErrSeveralServers) {
		t.Errorf("with both alive: %v", err)
	}
	servers[0].stop(t, false)
	if server, err := nodes[0].Remove(t.Context(), "d"); err != nil || server != "d~1" {
		t.Errorf("removed %q, %v", server, err)
	}
	eventually.True(t, "d~1 is on no list", func() bool { return offList(nodes, "d~1") })
	expectNameReused(t, nodes, "d", "d~2")
	if server, err := nodes[0].Remove(t.Context(), "d~2"); err != nil || server != "d~2" {
		t.Errorf("removed %q, %v", server, err)
	}
	expectFatal(t, servers[1], ErrRemoved)
}

// A removal that is repeated after the node has rejoined spares the new server, even if that is stopped. The first server has
// the ID of an early release, which equals its node ID.
func TestRemove_RepeatedAfterRejoin(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	join := func(id string) *member {
		d := startMember(t, board, memberOptions{id: id, expect: 3, join: nodes[0].seeds()})
		eventually.True(t, id+" is listed", func() bool { return awaitLeader(t, nodes).role(id) != "" })
		return d
	}
	first := join("d")
	if server, err := awaitLeader(t, nodes).Remove(t.Context(), "d"); err != nil || server != "d" {
		t.Fatalf("remove the healthy node: %q, %v, want d", server, err)
	}
	expectFatal(t, first, ErrRemoved)
	second := join("d~2")
	eventually.True(t, "every node has both changes", func() bool {
		return offList(nodes, "d") && !slices.ContainsFunc(nodes, func(n *member) bool { return n.role("d~2") == "" })
	})
	expectNameReused(t, nodes, "d", "d~2")
	board.mute(second.raftAddr, true)
	if _, err := awaitLeader(t, nodes).Remove(t.Context(), "d"); !errors.Is(err, wire.ErrNotPossible) {
		t.Fatalf("remove d again while its new server is slow: %v, want a refusal", err)
	}
	board.mute(second.raftAddr, false)

	second.stop(t, false)
	expectNameReused(t, nodes, "d", "d~2")
	for _, name := range []string{"d~2", "d"} {
		if server, err := awaitLeader(t, nodes).Remove(t.Context(), name); err != nil || server != "d~2" {
			t.Errorf("remove %s: %q, %v, want d~2", name, server, err)
		}
	}
}

// expectNameReused checks that no node removes the new server by its node ID, and that the error names the server ID.
func expectNameReused(t *testing.T, nodes []*member, name, live string) {
	t.Helper()
	check := func(how string, err error) {
		t.Helper()
		if !errors.Is(err, wire.ErrNotPossible) || !strings.Contains(err.Error(), "cairn cluster remove "+live) {
			t.Fatalf("remove %s again %s: %v, want a refusal that names %s", name, how, err, live)
		}
	}
	for _, n := range nodes {
		_, err := n.Remove(t.Context(), name)
		check("through "+n.id, err)
	}
	leader := awaitLeader(t, nodes)
	check("from a follower that has not applied the first removal", leader.removeHere(t.Context(), removeCall{ID: live, Name: name}))
	check("from a release that forwards the name", leader.removeHere(t.Context(), removeCall{ID: name}))
	if leader.role(live) == "" || leader.state.Removed(live) {
		t.Fatalf("%s was removed", live)
	}
}

// Older releases record a removal while the node is still a voter. The node exits only after losing its vote, because otherwise a
// two-node cluster could not commit the configuration change. A removed leader first transfers leadership.
func TestRemove_VotesUntilItIsOffTheList(t *testing.T) {
	t.Parallel()
	for _, leads := range []bool{false, true} {
		board := newSwitchboard()
		a := startMember(t, board, memberOptions{id: "a", expect: 2})
		nodes := []*member{a, startMember(t, board, memberOptions{id: "b", expect: 2, join: a.seeds()})}
		eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
		victim := followerOf(t, nodes)
		if leads {
			victim = awaitLeader(t, nodes)
		}
		rest := without(nodes, victim)
		declare(t, nodes, victim.id)
		expectFatal(t, victim, ErrRemoved)
		if rest[0].role(victim.id) == "voter" {
			t.Error("it ended while it was a voter")
		}
		eventually.True(t, "the other goes on alone", func() bool {
			return offList(rest, victim.id) && leaderOf(rest) != nil
		})
	}
}

// If a leader has written a removal to the log, the next leader completes it.
func TestRemove_CompletedByNextLeader(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	victim := followerOf(t, nodes)
	rest := without(nodes, victim)
	victim.stop(t, false)
	declare(t, rest, victim.id)
	eventually.True(t, "it is taken off the list", func() bool { return offList(rest, victim.id) })
}

// If the leader receives a removal request and does not respond, the outcome is unknown. If the request cannot be sent, the node
// was certainly not removed.
func TestRemove_NoAnswer(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	leader := awaitLeader(t, nodes)
	rest := without(nodes, leader)
	try := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := rest[0].Remove(ctx, rest[1].id)
		return err
	}
	board.mute(leader.raftAddr, true)
	var unknown *wire.UnknownError
	if err := try(); !errors.As(err, &unknown) {
		t.Errorf("remove without an answer: %v", err)
	}
	board.mute(leader.raftAddr, false)
	leader.stop(t, false)
	rest[1].stop(t, false)
	if err := try(); !errors.Is(err, wire.ErrNoLeader) || errors.As(err, &unknown) {
		t.Errorf("remove without a leader: %v", err)
	}
}

// A voter that does not answer in time is asked again, because it may be busy.
func TestRemove_BusyVoter(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	leader := awaitLeader(t, nodes)
	rest := without(nodes, leader)
	waitsForBusy(t, board, rest[0], func() error {
		_, err := leader.Remove(t.Context(), rest[1].id)
		return err
	})
}

// waitsForBusy checks that a request waits while a node does not answer, and succeeds once it does. On a
// busy machine nodes may seem dead for a moment, so a refused request is repeated.
func waitsForBusy(t *testing.T, board *switchboard, busy *member, request func() error) {
	t.Helper()
	board.mute(busy.raftAddr, true)
	done := make(chan error, 1)
	for tries, waits := 1, false; !waits; tries++ {
		go func() { done <- request() }()
		select {
		case err := <-done:
			if err == nil || tries == 10 {
				t.Fatalf("it does not wait for the busy node: %v", err)
			}
		case <-time.After(3 * busy.tune.call):
			waits = true
		}
	}
	board.mute(busy.raftAddr, false)
	err := <-done
	eventually.True(t, "the request to succeed", func() bool {
		if err != nil {
			err = request()
		}
		return err == nil
	})
}

func TestRemove_NoLeader(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3, tune: func(tune *tuning) { tune.insist = tune.selfTick }})
	if _, err := n.Remove(t.Context(), "b"); !errors.Is(err, wire.ErrNoLeader) {
		t.Errorf("remove without a leader: %v", err)
	}
	if n.rf.State() == raft.Leader {
		t.Error("it leads")
	}
}
