package membership

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"cairn/cluster/wire"
	"cairn/internal/testutil/eventually"
)

// A patch release has no version to activate. Its hold must still end, on the disk of every node.
func TestUpgradeHold_WithoutNewVersion(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c"} {
		n := startMember(t, board, memberOptions{id: id, expect: 3, join: join, born: newestClusterVersion})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "one cluster with a log", func() bool {
		return oneCluster(nodes) && !slices.ContainsFunc(nodes, func(n *member) bool { return n.state.ClusterVersion() == 0 })
	})

	for i, hold := range []bool{true, false, true, true, false, false, true} {
		if err := nodes[i%len(nodes)].Upgrade(t.Context(), hold); err != nil {
			t.Fatal(err)
		}
		eventually.True(t, "all nodes to store the same change", func() bool {
			want := nodes[0].upgrade.report().upgradeHold
			return want.blocks(newestClusterVersion) == hold && !slices.ContainsFunc(nodes, func(n *member) bool {
				n.upgrade.mu.Lock()
				defer n.upgrade.mu.Unlock()
				var stored upgradeNote
				return json.Unmarshal(n.upgrade.memory.Upgrade(), &stored) != nil || stored.upgradeHold != want
			})
		})
		if st := nodes[0].Status(t.Context()); st.UpgradeHeld != hold || st.Upgrade != nil {
			t.Errorf("the status has UpgradeHeld = %t and Upgrade = %v, want %t and nil", st.UpgradeHeld, st.Upgrade, hold)
		}
	}

	// A node that missed both a hold and its lifting would number its next hold too low.
	gone := followerOf(t, nodes)
	gone.stop(t, false)
	rest := without(nodes, gone)
	if err := rest[0].Upgrade(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if err := rest[0].Upgrade(t.Context(), false); !errors.Is(err, wire.ErrNotPossible) || !strings.Contains(err.Error(), gone.id+" must run") {
		t.Errorf("lifting while %s is down: %v", gone.id, err)
	}
}

func TestUpgradeHold_StaysLiftedAfterRestart(t *testing.T) {
	before := upgrade{memory: &forgetful{}}
	if err := before.change(true, func(n *upgradeNote) { n.upgradeHold = n.placed(10).lifted() }); err != nil {
		t.Fatal(err)
	}
	after := upgrade{memory: before.memory}
	after.begin(7)
	if got, want := after.report().upgradeHold, before.report().upgradeHold; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestUpgradeHold_Merged(t *testing.T) {
	var old upgradeReport // as release 0.7 reports and stores a hold
	if err := json.Unmarshal([]byte(`{"knows":9,"held":9}`), &old); err != nil {
		t.Fatal(err)
	}
	held := old.placed(10)
	for name, tt := range map[string]struct {
		a, b    upgradeHold
		version uint32
		blocks  bool
	}{
		"a hold of 0.7":                       {old.upgradeHold, upgradeHold{}, 9, true},
		"a hold of an earlier version":        {old.upgradeHold, upgradeHold{}, 10, false},
		"a node has missed the lifting":       {held, held.lifted(), 10, false},
		"that node places another hold":       {held.placed(10), held.lifted(), 10, true},
		"the lifting was at an older version": {upgradeHold{}.placed(11), held.lifted(), 11, true},
	} {
		for _, pair := range [][2]upgradeHold{{tt.a, tt.b}, {tt.b, tt.a}} {
			seen := poll{answers: map[string]answer{"b": {peerStatus: peerStatus{Upgrade: upgradeReport{upgradeHold: pair[1]}}}}}
			if got := pair[0].merged(seen); got.blocks(tt.version) != tt.blocks {
				t.Errorf("%s: %+v merge to %+v", name, pair, got)
			}
		}
	}
}
