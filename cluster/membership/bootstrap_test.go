package membership

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/space"
	"cairn/internal/testutil/eventually"
)

// Three nodes are started in random order, and stopped and started at random until they form a
// cluster. Then all of them are stopped and started once more.
func TestForm_OnceUnderRestarts(t *testing.T) {
	t.Parallel()
	rng := memberSeed(t)
	board := newSwitchboard()
	ids := []string{"a", "b", "c"}
	disks := map[string]*disk{}
	gossip := map[string]string{} // gossip addresses; they don't change, so that seeds stay valid
	running := map[string]*member{}
	wrote := 0
	start := func(id string) {
		if disks[id] == nil {
			disks[id] = newDisk()
		}
		join := slices.Collect(func(yield func(string) bool) {
			for _, other := range ids {
				if g := gossip[other]; g != "" && !yield(g) {
					return
				}
			}
		})
		n := startMember(t, board, memberOptions{id: id, expect: 3, join: join, disk: disks[id], gossip: gossip[id]})
		gossip[id] = n.GossipAddress()
		running[id] = n
	}
	stop := func(id string) {
		running[id].stop(t, rng.IntN(2) == 0)
		if running[id].formed() {
			wrote++
		}
		delete(running, id)
	}
	for _, i := range rng.Perm(3) {
		start(ids[i])
	}
	for range 6 {
		id := ids[rng.IntN(3)]
		if running[id] != nil {
			stop(id)
		} else {
			start(id)
		}
	}
	for _, id := range ids {
		if running[id] == nil {
			start(id)
		}
	}
	all := func() (nodes []*member) {
		for _, id := range ids {
			nodes = append(nodes, running[id])
		}
		return nodes
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(all()) })
	list := firstList(t, disks["a"])
	logID := running["a"].state.LogID()
	for _, id := range ids {
		stop(id)
	}
	for _, i := range rng.Perm(3) {
		start(ids[i])
	}
	eventually.True(t, "the same cluster", func() bool { return oneCluster(all()) })
	if got := running["a"].state.LogID(); got != logID {
		t.Errorf("log %s after a restart of all, %s before", got, logID)
	}
	for _, n := range all() {
		if n.formed() {
			wrote++
		}
		if got := firstList(t, n.disk); !bytes.Equal(got, list) {
			t.Errorf("first list of %s differs", n.id)
		}
	}
	if wrote != 1 {
		t.Errorf("the list was written %d times", wrote)
	}
	eventually.True(t, "gossip tells all of the log", func() bool {
		return !slices.ContainsFunc(all(), func(n *member) bool {
			return slices.ContainsFunc(n.roster.alive(), func(i instance) bool { return i.LogID != logID })
		})
	})
}

// The first command's timestamp depends on the other nodes' clocks. The node that bootstraps the cluster must read them itself,
// because periodic polling is off in this test.
func TestForm_FirstEventHasTimestamp(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c"} {
		n := startMember(t, board, memberOptions{id: id, expect: 3, join: join, tune: func(tune *tuning) {
			tune.busyTick, tune.idleTick = time.Hour, time.Hour
		}})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	if stamp := firstStamp(t, nodes[0].disk); stamp == 0 {
		t.Error("the log's birth has no time")
	}
}

// firstStamp returns the time of the first command of a node's log.
func firstStamp(t *testing.T, d *disk) int64 {
	t.Helper()
	var l raft.Log
	for i := uint64(1); d.logs.GetLog(i, &l) == nil; i++ {
		if l.Type != raft.LogCommand {
			continue
		}
		entry, err := event.DecodeEntry(l.Data)
		if err != nil {
			t.Fatal(err)
		}
		return entry.Time
	}
	t.Fatal("no command")
	return 0
}

func TestForm_TooFew(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3, join: a.seeds()})
	eventually.True(t, "both see each other", func() bool {
		return len(a.roster.alive()) == 2 && len(b.roster.alive()) == 2
	})
	for range 50 {
		for _, n := range []*member{a, b} {
			if err := n.tryBootstrap(t.Context(), n.rf); err == nil || !strings.Contains(err.Error(), "2 of 3 nodes are there") {
				t.Fatalf("form: %v", err)
			}
		}
	}
	for _, n := range []*member{a, b} {
		if n.rf.LastIndex() != 0 || n.bootstrap.promised() != nil {
			t.Errorf("%s has an entry or a promise", n.id)
		}
	}
}

// Nodes that are configured only to join do not count towards the expected cluster size. If four nodes expect three, all agree on
// which three bootstrap the cluster.
func TestForm_ExactlyAsManyAsExpected(t *testing.T) {
	for _, test := range []struct {
		name    string
		expects []int // cluster size that each other node expects; -1 if it already has a log
		own     int
		want    string // part of the error; "" if bootstrapping can proceed
	}{
		{"three", []int{3, 3}, 3, ""},
		{"one of a cluster beside them", []int{3, 3, -1}, 3, "there is a cluster"},
		{"a joiner beside them", []int{3, 3, 0}, 3, ""},
		{"four: the first three by id", []int{3, 3, 3}, 3, ""},
		{"different ideas", []int{3, 2}, 3, "expects 2 nodes, this one 3"},
		{"joiner itself", []int{3, 3, 3}, 0, "waits for a cluster"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := bareMembership(t, &memberSM{}, &Config{NodeID: "a", Expect: test.own, Raft: wire.Endpoint{Advertise: "ra"}})
			own := m.profile()
			m.roster.seen("a#", "", own.encode())
			for i, expect := range test.expects {
				id := string(rune('b' + i))
				p := profile{ID: id, Raft: "r" + id, Expect: max(expect, 0)}
				if expect < 0 {
					p.LogID = "log"
				}
				m.roster.seen(id+"#", "", p.encode())
			}
			list, err := m.bootstrapList()
			if test.want == "" {
				if err != nil || len(list) != 3 || list[0].ID != "a" || list[2].ID != "c" {
					t.Errorf("list %v, %v", list, err)
				}
			} else if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}

// No cluster forms while a founder is still trying a -join address, but an address that is down does not prevent it.
func TestForm_AfterJoinIsTried(t *testing.T) {
	t.Parallel()
	for role, other := range map[string]string{"coordinator": "b", "member": "0"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			late, tried := lateJoiner(t)
			nodes := []*member{late}
			for _, id := range []string{other, "c"} {
				nodes = append(nodes, startMember(t, late.board, memberOptions{id: id, expect: 3, join: late.seeds()}))
			}
			eventually.True(t, "all see each other", func() bool {
				return !slices.ContainsFunc(nodes, func(n *member) bool { return len(n.roster.alive()) != 3 })
			})
			if _, err := late.bootstrapList(); !errors.Is(err, errJoinUntried) {
				t.Errorf("got %v, want %v", err, errJoinUntried)
			}
			if slices.ContainsFunc(nodes, (*member).formed) {
				t.Error("a cluster formed before the address was tried")
			}
			tried()
			eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
		})
	}
}

func TestForm_SingleNode(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1})
	eventually.True(t, "a cluster of one", func() bool { return oneCluster([]*member{n}) })
	if n.ClockStamp() == 0 {
		t.Error("a single node does not know its own clock")
	}
}

// The node that writes the first configuration calls an election at once. No other node can lead yet.
func TestForm_ElectsImmediately(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3, join: a.seeds()})
	c := startMember(t, board, memberOptions{id: "c", expect: 3, join: a.seeds()})
	all := []*member{a, b, c}
	eventually.True(t, "a cluster of three", func() bool { return oneCluster(all) })
	for _, n := range all {
		if called := n.elections.Load(); (called == 1) != n.formed() {
			t.Errorf("%s formed the cluster: %v; it called %d elections", n.id, n.formed(), called)
		}
	}
}

// A node that expects a cluster of one but has a seed address must join the seed's cluster, and not bootstrap its own.
func TestForm_AloneWithSeedJoins(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 1})
	b := startMember(t, board, memberOptions{id: "b", expect: 1, join: a.seeds()})
	eventually.True(t, "b is a voter of a's cluster", func() bool { return oneCluster([]*member{a, b}) })
	if b.formed() {
		t.Error("b formed a cluster of its own")
	}
}

func TestForm_NeverWithState(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	old := newDisk()
	if err := old.stable.SetUint64([]byte("CurrentTerm"), 7); err != nil {
		t.Fatal(err)
	}
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3, join: a.seeds()})
	c := startMember(t, board, memberOptions{id: "c", expect: 3, join: a.seeds(), disk: old})
	nodes := []*member{a, b, c}
	eventually.True(t, "all see each other", func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool { return len(n.roster.alive()) != 3 })
	})
	for range 20 {
		if err := a.tryBootstrap(t.Context(), a.rf); err == nil || !strings.Contains(err.Error(), "c has Raft state") {
			t.Fatalf("form: %v", err)
		}
	}
	if a.rf.LastIndex() != 0 || b.bootstrap.promised() != nil {
		t.Error("a has an entry or b a promise")
	}
	// Bootstrapping first probes the nodes and then collects their promises. The second phase also rejects a node with Raft
	// state.
	list, err := a.bootstrapList()
	if err != nil {
		t.Fatal(err)
	}
	p := promise{Coordinator: "a", Attempt: "1", Servers: list}
	var reply bootstrapReply
	if err := a.deps.Peers.Ask(t.Context(), c.raftAddr, "pledge", bootstrapCall{Promise: p, To: "c"}, &reply); err != nil || reply.OK {
		t.Errorf("c made a promise: %v %v", reply, err)
	}
	// The nodes must agree on the servers' addresses, not only on their IDs.
	other := slices.Clone(list)
	other[2].Addr = "elsewhere"
	if err := a.probeAll(t.Context(), other); err == nil || !strings.Contains(err.Error(), "b sees other members") {
		t.Errorf("probe with a wrong list: %v", err)
	}
	p.Servers = other
	if err := a.deps.Peers.Ask(t.Context(), b.raftAddr, "pledge", bootstrapCall{Promise: p, To: "b"}, &reply); err != nil || reply.OK {
		t.Errorf("b made a promise for a wrong list: %v %v", reply, err)
	}
	p.Servers, p.Coordinator = list, "x"
	if err := a.deps.Peers.Ask(t.Context(), b.raftAddr, "pledge", bootstrapCall{Promise: p, To: "b"}, &reply); err != nil || reply.OK {
		t.Errorf("b made a promise for a stranger: %v %v", reply, err)
	}
}

// A crash between the two writes of BootstrapCluster leaves a node that Raft never bootstraps. Another node must take over as the
// coordinator, although all nodes have promised to bootstrap with the first one.
func TestForm_TornCoordinator(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	half := newDisk()
	if err := half.stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	// No node responds until all see each other and two have promised to bootstrap with the crashed coordinator.
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c"} {
		board.mute("raft-"+id, true)
		o := memberOptions{id: id, expect: 3, join: join}
		if id == "a" {
			o.disk = half
		}
		n := startMember(t, board, o)
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	var list []listedServer
	eventually.True(t, "all see the same list", func() bool {
		var err error
		list, err = nodes[0].bootstrapList()
		return err == nil && !slices.ContainsFunc(nodes, func(n *member) bool { return len(n.roster.alive()) != 3 })
	})
	for _, n := range nodes[1:] {
		if err := n.bootstrap.accept(&promise{Coordinator: "a", Attempt: "1", Servers: list}); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		board.mute(n.raftAddr, false)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	if !nodes[1].formed() {
		t.Error("b did not form it")
	}
	eventually.True(t, "no promise is left", func() bool {
		return nodes[1].bootstrap.promised() == nil && nodes[2].bootstrap.promised() == nil
	})
}

// A node that has promised to bootstrap with a coordinator forms no other cluster, even if that coordinator is dead.
func TestForm_PromisedToDeadCoordinator(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	d := newDisk()
	bound := &promise{Coordinator: "0", Attempt: "1", Servers: []listedServer{{"0", "raft-0"}, {"b", "raft-b"}, {"c", "raft-c"}}}
	if err := (&bootstrapState{store: &d.promise}).accept(bound); err != nil {
		t.Fatal(err)
	}
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3, join: a.seeds(), disk: d})
	c := startMember(t, board, memberOptions{id: "c", expect: 3, join: a.seeds()})
	nodes := []*member{a, b, c}
	eventually.True(t, "all see each other", func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool { return len(n.roster.alive()) != 3 })
	})
	if err := a.tryBootstrap(t.Context(), a.rf); err == nil || !strings.Contains(err.Error(), "has promised to form one with 0") {
		t.Errorf("a: form: %v", err)
	}
	if err := b.tryBootstrap(t.Context(), b.rf); err == nil || !strings.Contains(err.Error(), "too few of the nodes that had promised") {
		t.Errorf("b: form: %v", err)
	}
	// The dead coordinator comes back with an empty disk. It gives up the attempt, and all nodes
	// form a cluster.
	zero := startMember(t, board, memberOptions{id: "0", expect: 0, join: a.seeds()})
	eventually.True(t, "one cluster of three", func() bool { return oneCluster(nodes) })
	eventually.True(t, "the fourth is taken in", func() bool { return zero.role("0") == "nonvoter" })
}

// A node promised to take part in a bootstrap attempt, and was down while others formed a different cluster. Its promise lapses
// once a majority of that attempt's members belong to the other cluster.
func TestForm_PromisedToAbandonedAttempt(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	d := newDisk()
	bound := &promise{Coordinator: "0", Attempt: "1", LogID: "never", Servers: []listedServer{{"0", "raft-0"}, {"a", "raft-a"}, {"b", "raft-b"}, {"c", "raft-c"}, {"z", "raft-z"}}}
	if err := (&bootstrapState{store: &d.promise}).accept(bound); err != nil {
		t.Fatal(err)
	}
	z := startMember(t, board, memberOptions{id: "z", expect: 3, join: nodes[0].seeds(), disk: d})
	eventually.True(t, "it is taken in", func() bool { return z.role("z") == "nonvoter" && z.bootstrap.promised() == nil })
}

func TestForm_RefusesWrongCalls(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	list := []listedServer{{"a", "raft-a"}, {"b", "raft-b"}, {"c", "raft-c"}}
	p := promise{Coordinator: "b", Attempt: "1", Servers: list}
	var reply bootstrapReply
	if err := a.deps.Peers.Ask(t.Context(), a.raftAddr, "pledge", bootstrapCall{Promise: p, To: "x"}, &reply); err == nil {
		t.Error("a call for another node was answered")
	}
	if err := a.deps.Peers.Ask(t.Context(), a.raftAddr, "pledge", bootstrapCall{Promise: p, To: "a"}, &reply); err != nil || reply.OK {
		t.Errorf("made a promise for members it does not see: %v %v", reply, err)
	}
	if err := a.deps.Peers.Ask(t.Context(), a.raftAddr, "withdraw", bootstrapCall{Promise: p, To: "a"}, &reply); err == nil {
		t.Error("withdrew for another node")
	}
	for _, name := range []string{"status", "probe", "pledge", "withdraw", "remove"} {
		if _, err := board.Call(t.Context(), a.raftAddr, name, []byte("{")); err == nil {
			t.Errorf("%s took malformed JSON", name)
		}
	}
	if a.bootstrap.promised() != nil {
		t.Error("a is bound")
	}
}

// bareMembership is a membership without Raft and gossip.
func bareMembership(t *testing.T, sm *memberSM, cfg *Config) *Membership {
	t.Helper()
	withoutDisk(cfg)
	m, err := New(cfg, Deps{
		Log: sm, Server: wire.Server{}, Raft: func() *Raft { return nil },
		Health: func() *health.Evidence { return new(health.Evidence) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// withoutDisk fills in settings that a test has left out.
func withoutDisk(cfg *Config) *Config {
	if cfg.Memory == nil {
		cfg.Memory = &forgetful{}
	}
	if cfg.Promise == nil {
		cfg.Promise = &memoryPromise{}
	}
	if cfg.Room == nil {
		cfg.Room = func() space.Room { return space.Room{} }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return cfg
}

var errDisk = errors.New("disk full")

type brokenPromise struct{ memoryPromise }

func (*brokenPromise) Save([]byte) error { return errDisk }
