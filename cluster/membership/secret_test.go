package membership

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// The secret changes only when the last member has the new one. Until then every node reports which
// members are missing. The nodes see each other all the time. In the end the old secret is useless.
func TestSecret_Change(t *testing.T) {
	t.Parallel()
	const before, after = "the old secret", "the new secret"
	used, _, _ := keysOf(t, before).Names()
	next, _, _ := keysOf(t, after).Names()
	board := newSwitchboard()
	var nodes []*member
	var join []string
	given := map[string]*atomic.Pointer[string]{}
	for _, id := range []string{"a", "b", "c"} {
		file := &atomic.Pointer[string]{}
		old := before
		file.Store(&old)
		given[id] = file
		n := startMember(t, board, memberOptions{
			id: id, expect: 3, join: join, secret: before, read: func() ([]byte, error) { return []byte(*file.Load()), nil },
			tune: func(u *tuning) { u.secretTick, u.secretOverlap = 10*time.Millisecond, 50*time.Millisecond },
		})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	all := func(what string, is func(s *Secret) bool) {
		t.Helper()
		eventually.True(t, what, func() bool {
			return !slices.ContainsFunc(nodes, func(n *member) bool { s := n.secretStatus(); return !is(s) || len(n.roster.alive()) != 3 })
		})
	}
	all("nothing to change", func(s *Secret) bool { return s.InUse == used && s.Next == "" && !s.Former && s.WaitsFor == nil })
	change := after
	for i, id := range []string{"a", "b"} {
		given[id].Store(&change)
		waits := []string{"b", "c"}[i:]
		all("the change to wait", func(s *Secret) bool { return s.InUse == used && s.Next == next && slices.Equal(s.WaitsFor, waits) })
	}
	given["c"].Store(&change)
	all("the change", func(s *Secret) bool { return s.InUse == next && s.Next == "" && !s.Former })
	for secret, lets := range map[string]bool{before: false, after: true} {
		x := startMember(t, board, memberOptions{id: "x" + secret[4:5], secret: secret})
		if err := x.join(t.Context(), nodes[0].seeds()[0]); (err == nil) != lets {
			t.Errorf("joined with %s: %v", secret, err)
		}
	}
}

// A node uses plaintext only with releases that predate cluster version 3, and only until that version is active.
func TestSecret_Plain(t *testing.T) {
	for version, want := range map[uint32]map[string]bool{
		0:                                 {"new": false, "old": true, "unheard of": false, "": true},
		event.ClusterVersionEncrypted - 1: {"new": false, "old": true, "unheard of": true, "": true},
		event.ClusterVersionEncrypted:     {"new": false, "old": false, "unheard of": false, "": false},
	} {
		m := bareMembership(t, &memberSM{version: version}, &Config{NodeID: "a", Keys: keysOf(t, "one")})
		for _, p := range []profile{{ID: "b", Raft: "new", Secret: m.profile().Secret}, {ID: "c", Raft: "old"}} {
			m.roster.seen(p.ID, "", p.encode())
		}
		for addr, plain := range want {
			if m.Plain(addr) != plain {
				t.Errorf("version %d, %q: plain is %v", version, addr, !plain)
			}
		}
	}
}

// A node whose disk is replaced during a rotation has only the new secret, so the rotation must not wait for its old server.
func TestSecret_ChangeWithReplacedDisk(t *testing.T) {
	t.Parallel()
	const before, after = "the old secret", "the new secret"
	var file atomic.Value
	file.Store(before)
	board := newSwitchboard()
	var join []string
	start := func(id, secret string) *member {
		n := startMember(t, board, memberOptions{
			id: id, expect: 3, join: join, secret: secret, read: func() ([]byte, error) { return []byte(file.Load().(string)), nil },
			tune: func(u *tuning) { u.secretTick, u.secretOverlap = 10*time.Millisecond, 50*time.Millisecond },
		})
		join = append(join, n.seeds()...)
		return n
	}
	nodes := []*member{start("a", before), start("b", before), start("c~1", before)}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	nodes[2].stop(t, true)
	file.Store(after)
	eventually.True(t, "the rotation to wait for c", func() bool { return slices.Equal(nodes[0].secretStatus().WaitsFor, []string{"c"}) })
	board.mute("raft-c~2", true) // real connections fail until the callers use the new secret
	nodes[2] = start("c~2", after)
	eventually.True(t, "the new secret", func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool { return n.secretNames() != nodes[2].secretNames() })
	})
	board.mute("raft-c~2", false)
	eventually.True(t, "the new server to vote", func() bool { return oneCluster(nodes) })
}

// A spare is down for so long that the leader drops it, so a rotation ends without it. It returns with the new secret, but still
// has the old one as its active key. No other node has its address in -join.
func TestSecret_ChangeWithoutDroppedNode(t *testing.T) {
	t.Parallel()
	const before, after = "the old secret", "the new secret"
	var file atomic.Value
	file.Store(before)
	board := newSwitchboard()
	options := memberOptions{
		id: "a", expect: 1, secret: before, replace: 200 * time.Millisecond, tune: quickRotation,
		read: func() ([]byte, error) { return []byte(file.Load().(string)), nil },
	}
	a := startMember(t, board, options)
	eventually.Succeeds(t, func() error { return a.Resize(t.Context(), 1) })
	options.id, options.join = "b", a.seeds()
	b := startMember(t, board, options)
	eventually.True(t, "the spare to be listed", func() bool { return b.role("b") != "" })
	b.stop(t, true)
	file.Store(after)
	awaitSecret(t, []*member{a}, after)

	options.disk = b.disk
	options.change = func(m *Membership) { // as wire.OpenKeys does with the stored keys
		if _, err := m.cfg.Keys.Learn([]byte(after)); err != nil {
			t.Error(err)
		}
	}
	b = startMember(t, board, options)
	awaitSecret(t, []*member{a, b}, after)
	eventually.True(t, "the spare to be listed again", func() bool { return a.role("b") != "" })
}
