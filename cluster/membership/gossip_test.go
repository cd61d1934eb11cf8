package membership

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/cluster/wire"
	"cairn/internal/testutil/eventually"
)

func TestGossip_Secret(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", secret: "one"})
	b := startMember(t, board, memberOptions{id: "b", secret: "one"})
	for _, secret := range []string{"two", ""} {
		x := startMember(t, board, memberOptions{id: "x" + secret, secret: secret})
		if err := x.join(t.Context(), a.seeds()[0]); err == nil {
			t.Errorf("joined with secret %q", secret)
		}
	}
	if err := b.join(t.Context(), a.seeds()[0]); err != nil {
		t.Errorf("same secret: %v", err)
	}
	eventually.True(t, "a sees b and nobody else", func() bool { return len(a.roster.alive()) == 2 })
}

func TestGossip_ProfileTooLarge(t *testing.T) {
	build := func(size int) error {
		_, err := New(withoutDisk(&Config{NodeID: "a", HTTP: strings.Repeat("h", size)}),
			Deps{Log: &memberSM{}, Server: wire.Server{}})
		return err
	}
	if err := build(512); err == nil {
		t.Error("a profile of more than 512 bytes was taken")
	}
	if err := build(256); err != nil {
		t.Errorf("a URL of 256 bytes: %v", err)
	}
}

func TestGossip_Addresses(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	for _, test := range []struct {
		addr string
		want string // "" if an error is expected
	}{
		{"127.0.0.1:7012", "127.0.0.1:7012"},
		{"[::1]:0", "[::1]:0"},
		{":7", "0.0.0.0:7"},
		{"localhost:7", "127.0.0.1:7"},
		{"127.0.0.1", ""}, {"127.0.0.1:x", ""}, {"127.0.0.1:70000", ""}, {"nowhere.invalid:7", ""},
	} {
		got, err := m.lookup(t.Context(), test.addr, netip.IPv4Unspecified())
		if got.Addr() == netip.IPv6Loopback() && test.addr == "localhost:7" {
			continue // localhost may resolve to either IP version
		}
		if (err != nil) != (test.want == "") || err == nil && got.String() != test.want {
			t.Errorf("%s is %s, %v, want %q", test.addr, got, err, test.want)
		}
	}
}

func TestGossip_CannotStart(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a"}) // only this node's Raft instance is used
	for _, gossip := range []wire.Endpoint{
		{Bind: taken.Addr().String()}, {Bind: "nonsense"}, {Bind: "[::]:0"}, {Bind: "127.0.0.1:0", Advertise: "nowhere.invalid:1"},
	} {
		m := bareMembership(t, &memberSM{}, &Config{NodeID: "b", Gossip: gossip})
		m.deps.Raft = n.deps.Raft
		if err := m.Start(t.Context()); err == nil {
			t.Errorf("started on %v", gossip)
		}
		if err := m.Close(); err != nil {
			t.Errorf("close after that: %v", err)
		}
	}
}

// A seed that accepts the connection and never answers does not delay close.
func TestGossip_CloseWithHangingSeed(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", join: []string{l.Addr().String()}, tune: func(tune *tuning) { tune.stream = time.Hour }})
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		n.stop(t, true)
	}()
	select {
	case <-closed:
	case <-time.After(memberDeadline):
		t.Fatal("close waits for the seed")
	}
	if err := n.Membership.Close(); err != nil {
		t.Errorf("second close: %v", err)
	}
}

// The others see at once that a node has left, without waiting for failed probes.
func TestGossip_GracefulLeave(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	slow := func(tune *tuning) {
		tune.probeInterval, tune.probeTimeout, tune.leave = time.Hour, time.Hour, memberDeadline
	}
	a := startMember(t, board, memberOptions{id: "a", tune: slow})
	b := startMember(t, board, memberOptions{id: "b", join: a.seeds(), tune: slow})
	eventually.True(t, "they see each other", func() bool { return len(a.roster.alive()) == 2 && len(b.roster.alive()) == 2 })
	b.stop(t, true)
	eventually.True(t, "b is gone", func() bool { return len(a.roster.alive()) == 1 })
	if addr, ok := a.Address("b"); !ok || addr != "raft-b" {
		t.Errorf("its last address is forgotten: %s %v", addr, ok)
	}
}

// If a node changes its data while it refutes a report of its own death, memberlist drops the
// change. The node must send it again.
func TestGossip_RepublishesDroppedProfile(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1, tune: func(tune *tuning) { tune.selfTick = 100 * time.Millisecond }})
	told := func() bool {
		i, _ := n.roster.get("a")
		return i.LogID != "" && i.LogID == n.LogID()
	}
	eventually.True(t, "gossip tells the log", told)
	is := n.state.LogID()
	n.state.setLogID("before")
	n.publishProfile()
	n.state.setLogID(is)
	eventually.True(t, "gossip tells the log again", told)
}

// A node retries its seeds until one is reachable.
func TestGossip_SeedComesLater(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	first := startMember(t, board, memberOptions{id: "a"})
	seed := first.GossipAddress()
	first.stop(t, true)
	b := startMember(t, board, memberOptions{id: "b", join: []string{"nowhere.invalid:1", seed}})
	if err := b.join(t.Context(), seed); err == nil {
		t.Fatal("the seed is still there")
	}
	a := startMember(t, board, memberOptions{id: "a", gossip: seed, join: []string{seed}})
	eventually.True(t, "they find each other", func() bool { return len(a.roster.alive()) == 2 && len(b.roster.alive()) == 2 })
}

// A seed that was reached and then went away is tried again.
func TestGossip_SeedComesBack(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a"})
	b := startMember(t, board, memberOptions{id: "b", join: a.seeds()})
	eventually.True(t, "they see each other", func() bool { return len(a.roster.alive()) == 2 && len(b.roster.alive()) == 2 })
	a.stop(t, true)
	eventually.True(t, "b is alone", func() bool { return len(b.roster.alive()) == 1 })
	again := startMember(t, board, memberOptions{id: "a", gossip: a.GossipAddress()}) // a has no seeds itself
	eventually.True(t, "they see each other again", func() bool { return len(again.roster.alive()) == 2 && len(b.roster.alive()) == 2 })
}

// All nodes stop, and the only seed never comes back. The other nodes find each other by the
// addresses in their Raft configuration.
func TestGossip_SeedPermanentlyLost(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	seed := nodes[0].seeds()
	eventually.True(t, "all have heard of all", func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool {
			return len(n.roster.alive()) != 3
		})
	})
	for _, n := range nodes {
		n.stop(t, false)
	}
	var back []*member
	for _, n := range nodes[1:] {
		back = append(back, startMember(t, board, memberOptions{id: n.id, expect: 3, join: seed, disk: n.disk}))
	}
	eventually.True(t, "they see each other", func() bool {
		return len(back[0].roster.alive()) == 2 && len(back[1].roster.alive()) == 2
	})
	eventually.True(t, "they go on", func() bool { return leaderOf(back) != nil })
}

func TestRoster_Ignores(t *testing.T) {
	lines := &memberLines{}
	changes := 0
	r := newRoster(slog.New(slog.NewTextHandler(lines, nil)), func() { changes++ })
	r.setLogID("ours")
	ours := profile{ID: "b", Raft: "rb", LogID: "ours"}
	none := profile{ID: "c", Raft: "rc"}
	other := profile{ID: "d", Raft: "rd", LogID: "theirs"}
	for range 3 {
		r.seen("b#1", "gb", ours.encode())
		r.seen("c#1", "gc", none.encode())
		r.seen("d#1", "gd", other.encode())
		r.seen("e#1", "ge", []byte("not a profile"))
		r.seen("f#1", "gf", []byte(`{"i":"f","r":"rf","later":{"version":[2]}}`))
	}
	var ids []string
	for _, i := range r.alive() {
		ids = append(ids, i.ID)
	}
	if !slices.Equal(ids, []string{"b", "c", "f"}) {
		t.Errorf("alive: %v", ids)
	}
	if lines.count("the gossip connects two clusters") != 1 || lines.count("not that of a Cairn node") != 1 {
		t.Errorf("told %d and %d times", lines.count("the gossip connects two clusters"), lines.count("not that of a Cairn node"))
	}
	if changes == 0 {
		t.Error("nobody was told")
	}
	// A node that turns out to belong to another cluster (another log ID) is removed from the roster.
	moved := profile{ID: "c", Raft: "rc", LogID: "theirs"}
	r.seen("c#1", "gc", moved.encode())
	if _, ok := r.get("c"); ok {
		t.Error("c is still there")
	}
	r.gone("b#1")
	if i, ok := r.get("b"); !ok || i.alive || i.Raft != "rb" {
		t.Errorf("dead b is %+v, %v", i, ok)
	}
}

// If two nodes have the same ID, the roster uses the first until the other is chosen.
func TestRoster_DuplicateIDs(t *testing.T) {
	r := newRoster(slog.New(slog.DiscardHandler), func() {})
	first, second := profile{ID: "b", Run: "1", Raft: "r1"}, profile{ID: "b", Run: "2", Raft: "r2"}
	now := func() string { i, _ := r.get("b"); return i.Raft }
	r.seen("b#2", "", second.encode())
	r.seen("b#1", "", first.encode())
	if now() != "r2" || len(r.duplicates()["b"]) != 2 {
		t.Errorf("%s counts, rivals %v", now(), r.duplicates())
	}
	rivals := r.duplicates()["b"] // gossip names of the nodes with this ID
	r.choose(rivals[0])
	if now() != "r1" {
		t.Errorf("%s counts after the choice", now())
	}
	// When the chosen node leaves, the other node with its ID does not automatically replace it.
	r.gone("b#1")
	if i, _ := r.get("b"); i.alive || i.Raft != "r1" || len(r.duplicates()["b"]) != 1 {
		t.Errorf("%+v counts after the winner is gone, rivals %v", i, r.duplicates())
	}
	r.choose(rivals[1])
	if i, _ := r.get("b"); !i.alive || i.Raft != "r2" || len(r.duplicates()) != 0 {
		t.Errorf("%+v counts after it has answered, rivals %v", i, r.duplicates())
	}
	r.choose(rivals[0]) // choosing a node that is already gone has no effect
	if now() != "r2" {
		t.Errorf("%s counts after a late verdict", now())
	}
}

func TestMembership_NotStarted(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	for _, name := range []string{"status", "probe"} {
		if _, err := m.deps.Server.Serve(t.Context(), name, []byte(`{"to":"a"}`)); !errors.Is(err, errNotReady) {
			t.Errorf("%s before Raft runs: %v", name, err)
		}
	}
}
