package membership

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/eventually"
	testsample "cairn/internal/testutil/sample"
)

// quickRotation shortens the steps of a secret rotation.
func quickRotation(u *tuning) {
	u.secretTick, u.secretOverlap = 10*time.Millisecond, 50*time.Millisecond
}

// awaitSecret waits until the nodes use a secret, and accept no other.
func awaitSecret(t *testing.T, nodes []*member, secret string) {
	t.Helper()
	want, _, _ := keysOf(t, secret).Names()
	eventually.True(t, "all nodes to use only "+secret, func() bool {
		return !slices.ContainsFunc(nodes, func(n *member) bool {
			used, _, valid := n.cfg.Keys.Names()
			return used != want || valid != 1
		})
	})
}

// One of three voters responds, but receives no entries. Each procedure succeeds, and entries still commit afterwards.
func TestProcedures_VoterFarBehind(t *testing.T) {
	testsample.Long(t)
	t.Parallel()
	var secret atomic.Value
	secret.Store("the first secret")
	board := newSwitchboard()
	var join []string
	start := func(id string) *member {
		n := startMember(t, board, memberOptions{
			id: id, expect: 3, join: join, born: newestClusterVersion - 1, upgrade: time.Hour, tune: quickRotation,
			secret: secret.Load().(string), read: func() ([]byte, error) { return []byte(secret.Load().(string)), nil },
		})
		join = append(join, n.seeds()...)
		return n
	}
	nodes := []*member{start("a"), start("b"), start("c")}
	eventually.True(t, "one cluster", func() bool { return oneCluster(nodes) })
	behind := followerOf(t, nodes)
	current := without(nodes, behind)
	for _, n := range current {
		n.tr.Disconnect(raft.ServerAddress(behind.raftAddr))
	}
	commit := func(t *testing.T) {
		t.Helper()
		eventually.Succeeds(t, func() error { return awaitLeader(t, current).proposeSize(t.Context(), 3) })
	}
	for range 200 {
		commit(t)
	}

	for _, procedure := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"hold", func(t *testing.T) {
			eventually.Succeeds(t, func() error { return current[0].Upgrade(t.Context(), true) })
			eventually.True(t, "the lagging voter to store the hold", func() bool { return behind.upgrade.report().blocks(newestClusterVersion - 1) })
		}},
		{"upgrade twice", func(t *testing.T) {
			for range 2 {
				eventually.Succeeds(t, func() error { return current[0].Upgrade(t.Context(), false) })
			}
			eventually.True(t, "the newest version", func() bool { return current[1].state.ClusterVersion() == newestClusterVersion })
		}},
		{"rotate the secret twice", func(t *testing.T) {
			secret.Store("the second secret")
			second, _, _ := keysOf(t, "the second secret").Names()
			eventually.True(t, "the first rotation to begin", func() bool { return behind.secretNames().newest == second })
			secret.Store("the third secret")
			awaitSecret(t, nodes, "the third secret")
		}},
		{"add a voter", func(t *testing.T) {
			for range 2 {
				eventually.Succeeds(t, func() error { return current[0].Resize(t.Context(), 4) })
			}
			current = append(current, start("d"))
			eventually.True(t, "the new node to vote", func() bool { return oneCluster(current) })
		}},
	} {
		ok := t.Run(procedure.name, func(t *testing.T) {
			procedure.run(t)
			commit(t)
		})
		if !ok {
			return // the next procedures need the cluster
		}
	}
}
