package membership

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/testutil/eventually"
)

// Each node persists how long all members have supported the next version. Restarts and leader changes do not reset that time,
// but a downgraded node does.
func TestUpgrade_Since(t *testing.T) {
	memory := &forgetful{}
	now := time.Now()
	var m *Membership
	start := func(term uint64) {
		m = bareMembership(t, &memberSM{version: newestClusterVersion - 1}, &Config{NodeID: "a", Memory: memory})
		r := startedRaft(t, term)
		m.deps.Raft = func() *Raft { return r }
		m.clock.mono = func() time.Time { return now }
		m.upgrade.now = m.clock.mono
		m.upgrade.begin(term)
	}
	look := func(newest uint32, others ...upgradeReport) time.Duration {
		t.Helper()
		p := profile{ID: "a", Raft: "ra", Forms: [2]uint32{1, newest}}
		m.roster.seen("a#", "", p.encode())
		seen := poll{servers: []raft.Server{{ID: "a"}}, answers: map[string]answer{}}
		for i, n := range others {
			seen.answers[string(rune('b'+i))] = answer{peerStatus: peerStatus{Upgrade: n}, at: now}
		}
		m.followUpgrade(seen)
		return m.upgrade.report().lasts(newestClusterVersion)
	}
	pass := func(d time.Duration) { now = now.Add(d) }
	want := func(what string, got, want time.Duration) {
		t.Helper()
		if got.Round(time.Second) != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	start(5)
	want("an older program", look(newestClusterVersion-1), 0)
	want("the last is upgraded", look(newestClusterVersion), 0)
	pass(time.Minute)
	want("a minute later", look(newestClusterVersion), time.Minute)
	start(5)
	pass(time.Minute)
	want("after a restart", look(newestClusterVersion), 2*time.Minute)
	want("one went back", look(newestClusterVersion-1), 0)
	pass(time.Minute)
	want("it is upgraded again, and remembers the time before", look(newestClusterVersion, upgradeReport{Knows: newestClusterVersion, For: time.Hour}), 0)
	want("it went back again", look(newestClusterVersion-1), 0)
	pass(time.Minute)
	want("and came again", look(newestClusterVersion), 0)
	pass(time.Minute)
	start(6)
	want("alone, after a run of an older program", look(newestClusterVersion), 0)
	start(7)
	others := upgradeReport{Knows: newestClusterVersion, For: 3 * time.Minute}
	longer := others
	longer.For *= 2
	want("not alone", look(newestClusterVersion, longer, others), 3*time.Minute)
}

// startedRaft returns a Raft that is in a term and does nothing else.
func startedRaft(t *testing.T, term uint64) *Raft {
	t.Helper()
	d := newDisk()
	if err := d.stable.SetUint64([]byte("CurrentTerm"), term); err != nil {
		t.Fatal(err)
	}
	_, tr := raft.NewInmemTransport("")
	conf := raft.DefaultConfig()
	conf.LocalID, conf.LogLevel = "a", "ERROR"
	r, err := raft.NewRaft(conf, &memberSM{}, d.logs, d.stable, d.snaps, tr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Shutdown().Error() })
	return durable(r)
}

// After skipped releases, the versions rise within seconds of each other. The status must name the last one, because that decides
// which releases can still start.
func TestUpgrade_StatusAfterSkippedRelease(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1, born: newestClusterVersion - 2, upgrade: time.Hour})
	var pending *Rise
	eventually.True(t, "the upgrade to be scheduled", func() bool {
		pending = n.Status(t.Context()).Upgrade
		return pending != nil && !pending.At.IsZero()
	})
	if pending.Version != newestClusterVersion {
		t.Errorf("announced version = %d, want %d", pending.Version, newestClusterVersion)
	}
}

// The cluster version advances on request or after a delay, unless an operator has put the upgrade on hold. Any node accepts the
// request, and a hold survives leader changes.
func TestUpgrade_HeldAndDone(t *testing.T) {
	t.Parallel()
	const after = time.Second
	var bound atomic.Bool // time passes only when this is set
	clock := func(m *Membership) {
		m.upgrade.now = func() time.Time {
			if !bound.Load() {
				return time.Time{}
			}
			return m.clock.mono()
		}
	}
	board := newSwitchboard()
	older := uint32(newestClusterVersion - 1)
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c"} {
		n := startMember(t, board, memberOptions{id: id, expect: 3, join: join, born: older, upgrade: after, change: clock})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	if err := followerOf(t, nodes).Upgrade(t.Context(), true); err != nil {
		t.Fatalf("hold: %v", err)
	}
	bound.Store(true)
	gone := awaitLeader(t, nodes)
	gone.stop(t, false)
	rest := without(nodes, gone)
	if err := followerOf(t, rest).Upgrade(t.Context(), false); !errors.Is(err, wire.ErrNotPossible) || !strings.Contains(err.Error(), gone.id+" must run") {
		t.Errorf("with one away: %v", err)
	}
	back := startMember(t, board, memberOptions{id: gone.id, expect: 3, join: rest[0].seeds(), disk: gone.disk, upgrade: after})
	nodes = append(rest, back)
	eventually.True(t, "all are there, and the time has come", func() bool {
		st := rest[0].Status(t.Context())
		return st.Upgrade != nil && len(st.Upgrade.WaitsFor) == 0 && st.Upgrade.Held && rest[0].upgrade.report().lasts(newestClusterVersion) > 2*after
	})
	for _, n := range nodes {
		if v := n.state.ClusterVersion(); v > older {
			t.Errorf("%s is at cluster version %d: it was held", n.id, v)
		}
	}
	leader := awaitLeader(t, nodes)
	eventually.True(t, "the leader to hear from all nodes", func() bool { return len(leader.nextRise(leader.pollAll(t.Context())).lacks) == 0 })
	busy := without(nodes, leader)[0] // this node responds too late, so the leader asks again
	waitsForBusy(t, board, busy, func() error { return leader.Upgrade(t.Context(), false) })
	eventually.True(t, "all are at the newest", func() bool {
		for _, n := range nodes {
			if n.state.ClusterVersion() != newestClusterVersion {
				return false
			}
		}
		return true
	})
	if st := rest[0].Status(t.Context()); st.Upgrade != nil || st.ClusterVersion != newestClusterVersion {
		t.Errorf("afterwards: %+v", st)
	}
}
