package membership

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

// merged returns the latest of h and the holds that a poll has reported.
func (h upgradeHold) merged(seen poll) upgradeHold {
	for _, a := range seen.answers {
		other := a.Upgrade.upgradeHold
		if other.Held > h.Held || other.Held == h.Held && other.Revision > h.Revision {
			h = other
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

// liftHold durably lifts any hold on the active cluster version. The caller holds m.upgrade.raising.
func (m *Membership) liftHold(seen poll) error {
	version := m.deps.Log.ClusterVersion()
	return m.upgrade.change(true, func(n *upgradeNote) {
		if hold := n.merged(seen); version > 0 && hold.blocks(version) {
			n.upgradeHold = hold.lifted()
		}
	})
}
