package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/testutil/eventually"
)

// The leader adds a node that is alive in gossip if the node answers the leader itself and can
// continue with the leader's log.
func TestReconcile_Admits(t *testing.T) {
	on := func(forms [2]uint32) profile { return profile{ID: "c", Run: "c", Raft: "rc", Forms: forms} }
	said := func(change func(*peerStatus)) map[string]answer {
		s := peerStatus{ID: "c", Run: "c"}
		change(&s)
		return map[string]answer{"c": {peerStatus: s}}
	}
	known := [2]uint32{1, 1}
	for _, test := range []struct {
		name    string
		node    profile
		answers map[string]answer
		removed bool
		want    bool
	}{
		{name: "new and empty", node: on(known), answers: said(func(*peerStatus) {}), want: true},
		{name: "does not answer", node: on(known)},
		{name: "another run answers", node: on(known), answers: said(func(s *peerStatus) { s.Run = "old" })},
		{name: "has our log", node: on(known), answers: said(func(s *peerStatus) { s.LogID, s.LastIndex = "log", 9 }), want: true},
		{name: "has another log", node: on(known), answers: said(func(s *peerStatus) { s.LogID = "other" })},
		{name: "has entries of another cluster", node: on(known),
			answers: said(func(s *peerStatus) { s.LastIndex, s.Servers = 1, []string{"c", "x"} })},
		{name: "has entries of ours from before the birth was applied", node: on(known),
			answers: said(func(s *peerStatus) { s.LastIndex, s.Servers = 1, []string{"a", "c"} }), want: true},
		{name: "too new a program", node: on([2]uint32{2, 3}), answers: said(func(*peerStatus) {})},
		{name: "removed before", node: on(known), answers: said(func(*peerStatus) {}), removed: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := bareMembership(t, &memberSM{logID: "log", version: 1, removed: map[string]bool{"c": test.removed}}, &Config{NodeID: "a"})
			m.roster.seen("c#", "", test.node.encode())
			list := []raft.Server{{ID: "a", Address: "ra"}, {ID: "b", Address: "rb"}}
			got, ok := m.clusterState(list, poll{servers: list, answers: test.answers}, nil).next(nil)
			if ok != test.want || ok && got != (change{changeAdd, "c", "rc"}) {
				t.Errorf("got %v, %v, want %v", got, ok, test.want)
			}
		})
	}
}

// A non-voter has caught up only if both its applied index and its command index are close to the leader's in consecutive polls.
func TestReconcile_CaughtUp(t *testing.T) {
	sm := &memberSM{index: 500}
	m := bareMembership(t, sm, &Config{NodeID: "a"})
	firstSeen := map[string]uint64{}
	list := []raft.Server{{ID: "a"}, {ID: "b", Suffrage: raft.Nonvoter}}
	near := map[string]int{}
	round := func(command, caughtUpIndex uint64, answers bool) int {
		seen := poll{servers: list, answers: map[string]answer{}}
		if answers {
			seen.answers["b"] = answer{peerStatus: peerStatus{ID: "b", Command: command}, caughtUpIndex: caughtUpIndex}
		}
		m.countNear(seen, near, firstSeen)
		sm.index = 9999 // the log keeps growing
		return near["b"]
	}
	for i, s := range []struct {
		command, caughtUpIndex uint64
		answers                bool
		want                   int
	}{
		{499, 0, true, 0}, {500, 0, true, 1}, {1000, 1000, true, 2},
		{1000, 1000, false, 0}, {1000, 1000, true, 1},
		{1000, 1001, true, 0}, {5000, 1001, true, 1},
	} {
		if got := round(s.command, s.caughtUpIndex, s.answers); got != s.want {
			t.Errorf("round %d: %d, want %d", i, got, s.want)
		}
	}
}

// A fourth node is a non-voter. When a voter has been silent for long, the fourth node becomes a
// voter in its place. If the old voter comes back with its disk, it is a non-voter.
func TestReconcile_Spare(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	const patience = 2 * time.Second
	nodes := form(t, board, 3, patience)
	d := startMember(t, board, memberOptions{id: "d", expect: 3, join: nodes[1].seeds(), replace: patience})
	eventually.True(t, "d has caught up", func() bool {
		return d.role("d") == "nonvoter" && d.state.LogID() == nodes[0].state.LogID()
	})
	if d.formed() || d.bootstrap.promised() != nil {
		t.Error("d took part in forming a cluster")
	}
	gone := awaitLeader(t, nodes)
	stopped := time.Now()
	gone.stop(t, false)
	rest := append(without(nodes, gone), d)
	eventually.True(t, "d has the seat", func() bool { return oneCluster(rest) && d.role(gone.id) == "" })
	if took := time.Since(stopped); took < patience {
		t.Errorf("it was replaced after %s", took)
	}
	back := startMember(t, board, memberOptions{id: gone.id, expect: 3, join: d.seeds(), disk: gone.disk, replace: patience})
	eventually.True(t, "it is a spare", func() bool { return d.role(gone.id) == "nonvoter" && back.role(gone.id) == "nonvoter" })
	eventually.True(t, "it leaves the others alone", func() bool { // retried, because a busy machine can also cause an election
		term := d.rf.CurrentTerm()
		time.Sleep(2 * patience)
		return d.rf.CurrentTerm() == term
	})
	if !slices.Equal(rolesOf(t, awaitLeader(t, rest), "d"), []string{"Nonvoter", "Voter"}) {
		t.Errorf("d was %v", rolesOf(t, d, "d"))
	}
}

// rolesOf returns the roles that a server had, in order, according to a node's log.
func rolesOf(t *testing.T, n *member, id string) (roles []string) {
	t.Helper()
	for i := uint64(1); i <= n.rf.LastIndex(); i++ {
		var l raft.Log
		if n.disk.logs.GetLog(i, &l) != nil || l.Type != raft.LogConfiguration {
			continue
		}
		if s, ok := FindServer(raft.DecodeConfiguration(l.Data).Servers, id); ok {
			roles = append(roles, s.Suffrage.String())
		}
	}
	return slices.Compact(roles)
}

// After a change of the size, the leader adds or removes voters until the size is reached. It stays
// a voter itself.
func TestReconcile_Resize(t *testing.T) {
	t.Parallel()
	nodes := form(t, newSwitchboard(), 5, 0)
	if err := nodes[0].Resize(t.Context(), 0); !errors.Is(err, wire.ErrNotPossible) {
		t.Errorf("size 0: %v", err)
	}
	for _, size := range []int{4, 1, 2, 5} {
		leader := awaitLeader(t, nodes)
		if err := followerOf(t, nodes).Resize(t.Context(), size); err != nil {
			t.Fatalf("size %d: %v", size, err)
		}
		eventually.True(t, fmt.Sprintf("%d voters", size), func() bool { return len(voters(Servers(leader.rf))) == size })
		if leader.rf.State() != raft.Leader || leader.role(leader.id) != "voter" {
			t.Errorf("size %d: %s leads no more", size, leader.id)
		}
	}
}

// When a node restarts at another address, the leader updates the Raft configuration, even though gossip still reports the old
// process as alive. Probes are an hour apart, so gossip never corrects that during the test.
func TestReconcile_RestartElsewhere(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	slow := func(tune *tuning) { tune.probeInterval, tune.probeTimeout = time.Hour, time.Hour }
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c"} {
		n := startMember(t, board, memberOptions{id: id, expect: 3, join: join, tune: slow})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	old := followerOf(t, nodes)
	old.stop(t, false)
	awaitSilence(t, without(nodes, old), old.id)
	back := startMember(t, board, memberOptions{id: old.id, raftAddr: "elsewhere", expect: 3, join: join, disk: old.disk, tune: slow})
	nodes[slices.Index(nodes, old)] = back
	eventually.True(t, "all know the new address", func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool {
			addr, ok := n.Address(raft.ServerID(back.id))
			s, _ := FindServer(Servers(n.rf), back.id)
			return !ok || addr != "elsewhere" || s.Address != "elsewhere"
		})
	})
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	rest := without(nodes, back)
	for _, n := range rest {
		if len(n.roster.duplicates()) != 1 {
			t.Errorf("%s does not know the last run any more: the test shows nothing", n.id)
		}
	}
	// When the new process stops too, the roster must not fall back to the old one, which gossip wrongly reports as alive.
	back.stop(t, true)
	for _, n := range rest {
		eventually.True(t, n.id+" sees it gone", func() bool { i, _ := n.roster.get(back.id); return !i.alive })
		n.resolveDuplicates(t.Context())
		if i, _ := n.roster.get(back.id); i.alive || i.Raft != "elsewhere" {
			t.Errorf("%s has %s at %s again", n.id, i.ID, i.Raft)
		}
	}
}

// If two live nodes have the same ID, the one in the Raft configuration keeps it.
func TestReconcile_TwoNodesOneID(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	copied := startMember(t, board, memberOptions{id: "b", raftAddr: "copy", expect: 3, join: nodes[0].seeds()})
	for _, n := range nodes {
		eventually.True(t, n.id+" refuses the copy", func() bool { return n.lines.count("node refused") > 0 })
	}
	eventually.True(t, "the copy sees that it is not alone", func() bool { return copied.lines.count("node refused") > 0 })
	for range 20 {
		for _, n := range nodes {
			if s, _ := FindServer(Servers(n.rf), "b"); s.Address != "raft-b" {
				t.Fatalf("%s has b at %s", n.id, s.Address)
			}
			if addr, _ := n.Address("b"); addr != "raft-b" {
				t.Fatalf("%s calls b at %s", n.id, addr)
			}
		}
		if leader := leaderOf(nodes); leader != nil {
			leader.leaderSignal.notify()
		}
	}
	for _, n := range nodes {
		if got := n.lines.count("node refused"); got != 1 {
			t.Errorf("%s said so %d times", n.id, got)
		}
	}
	// A node that saw the duplicate first corrects its roster from the Raft configuration.
	last := nodes[2]
	for _, i := range last.roster.duplicates()["b"] {
		if i.Raft == "copy" {
			last.roster.choose(i)
		}
	}
	last.resolveDuplicates(t.Context())
	if addr, _ := last.Address("b"); addr != "raft-b" {
		t.Errorf("%s calls b at %s", last.id, addr)
	}
}

// A node that lost its disk returns at the same address with a new Raft server ID, which soon replaces the old one as a voter.
func TestReconcile_LostDisk(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	old := followerOf(t, nodes)
	old.stop(t, false)
	rest := without(nodes, old)
	awaitSilence(t, rest, old.id)
	fresh := startMember(t, board, memberOptions{id: old.id + "~2", raftAddr: old.raftAddr, expect: 3, join: rest[0].seeds()})
	eventually.True(t, "it has the seat of the old one", func() bool {
		return oneCluster(append(rest, fresh)) && fresh.role(old.id) == ""
	})
}

// A membership change is rejected if another leader has changed the Raft configuration since it was planned.
func TestReconcile_StaleChange(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	n := startMember(t, board, memberOptions{id: "a", expect: 1})
	eventually.True(t, "a cluster of one", func() bool { return oneCluster([]*member{n}) })
	unlock := n.lockChanges(t)
	defer unlock()
	add := func(id string) error {
		return n.apply(t.Context(), change{changeAdd, id, "r" + id})
	}
	if err := add("x"); err != nil {
		t.Fatal(err)
	}
	if got := n.rf.GetConfiguration().Index(); got != 0 {
		t.Errorf("GetConfiguration knows the index %d: the change of nothing is no longer needed", got)
	}
	before := n.changer.last
	if err := n.rf.AddNonvoter("y", "ry", 0, time.Second).Error(); err != nil { // as another leader would do
		t.Fatal(err)
	}
	if err := add("z"); err == nil || !strings.Contains(err.Error(), "the list of servers has changed") {
		t.Errorf("a stale change: %v", err)
	}
	if n.role("z") != "" || before == 0 {
		t.Error("z is on the list")
	}
	if err := add("z"); err != nil {
		t.Errorf("planned anew: %v", err)
	}
	if err := add("z"); err == nil {
		t.Error("added twice")
	}
}
