package membership

import (
	"context"
	"slices"
	"strings"
	"time"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// upgradeHold records whether an operator has suspended upgrades. Nodes exchange it in status polls and keep the latest.
// Raising the cluster version ends a hold. If there is no higher version, as after a patch release, the leader lifts the
// hold instead, so that it does not block a later upgrade.
type upgradeHold struct {
	Held uint32 `json:"held,omitempty"` // cluster version at which the hold was placed
	// Revision orders the changes at that version. It is odd while the hold is lifted. Release 0.7 ignores it, but cannot
	// run at a version at which holds are lifted.
	Revision uint64 `json:"hold_revision,omitempty"`
}

// blocks reports whether the cluster must stay at the given version.
func (h upgradeHold) blocks(version uint32) bool { return h.Held >= version && h.Revision%2 == 0 }

// placed returns a new hold at the given version. It also supersedes a lifting of h that this node has not heard of.
func (h upgradeHold) placed(version uint32) upgradeHold {
	return upgradeHold{Held: max(h.Held, version), Revision: h.lifted().Revision + 1}
}

func (h upgradeHold) lifted() upgradeHold {
	h.Revision |= 1
	return h
}

func (h upgradeHold) precedes(other upgradeHold) bool {
	return h.Held < other.Held || h.Held == other.Held && h.Revision < other.Revision
}

// merged returns the latest of h and the holds that a poll has reported.
func (h upgradeHold) merged(seen poll) upgradeHold {
	for _, a := range seen.answers {
		if h.precedes(a.Upgrade.upgradeHold) {
			h = a.Upgrade.upgradeHold
		}
	}
	return h
}

// holdHere durably records on this node that the cluster version must not be raised.
func (m *Membership) holdHere() error {
	m.upgrade.raising.Lock()
	defer m.upgrade.raising.Unlock()
	version := m.deps.Log.ClusterVersion()
	return m.upgrade.change(true, func(n *upgradeNote) { n.upgradeHold = n.placed(version) })
}

// liftHold durably lifts any hold on the active cluster version. Every server must have stored the hold first. Otherwise
// a later hold on that server would get a lower revision than the lifting, and be lost. The caller holds m.upgrade.raising.
func (m *Membership) liftHold(ctx context.Context, seen poll) error {
	version := m.deps.Log.ClusterVersion()
	hold := m.upgrade.report().merged(seen)
	if version == 0 || !hold.blocks(version) {
		return nil
	}

	// Followers learn of the hold with their next poll. The wait ends before the CLI's default timeout.
	deadline := time.Now().Add(m.tune.idleTick + m.tune.change/2)
	for {
		unaware, down := m.unawareOf(hold, seen)
		if len(unaware) == 0 {
			break
		}
		if len(down) > 0 {
			return wire.NotPossible("lifting the hold needs all nodes: %s must run", strings.Join(down, ", "))
		}
		if time.Now().After(deadline) || !Pause(ctx, m.tune.busyTick, nil) {
			return wire.NotPossible("lifting the hold needs all nodes: %s must run and reach the others", strings.Join(unaware, ", "))
		}
		seen = m.pollAll(ctx)
	}
	return m.upgrade.change(true, func(n *upgradeNote) {
		if n.precedes(hold.lifted()) { // a hold that was placed meanwhile stays
			n.upgradeHold = hold.lifted()
		}
	})
}

// unawareOf returns the nodes that have not reported hold or a later change, and those of them that are known to be down.
func (m *Membership) unawareOf(hold upgradeHold, seen poll) (nodes, down []string) {
	for _, s := range seen.servers {
		id := string(s.ID)
		a, answers := seen.answers[id]
		if m.longAway(s) || answers && !a.Upgrade.precedes(hold) {
			continue
		}
		i, _ := m.roster.get(id)
		nodes = append(nodes, nodeid.Of(id))
		if !answers && (!i.alive || m.lastAnswer(id).gone) {
			down = append(down, nodeid.Of(id))
		}
	}
	slices.Sort(nodes)
	slices.Sort(down)
	return nodes, down
}
