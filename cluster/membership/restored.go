package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// A restore creates a single-node cluster with a new log ID. An operator who restores on every machine, as other
// databases require, gets several independent logs that would accept conflicting appends and may not even see each
// other. To prevent this split brain, a restored node that is configured for a multi-node cluster rejects appends until
// a majority of the nodes have joined it. A node joins only one log, so at most one log reaches a majority.

// unjoinedError explains why appends are rejected after a restore or recovery. It wraps ErrNoLeader, so clients treat
// it like a leaderless cluster.
type unjoinedError string

func (e unjoinedError) Error() string { return string(e) }

func (e unjoinedError) Unwrap() error { return wire.ErrNoLeader }

// Unjoined returns an error if this node must reject appends, because it was restored and too few nodes have joined,
// because a competing log exists (rivals.go), or because Config.MayAppend objects.
func (m *Membership) Unjoined() error {
	return cmp.Or(m.awaitedNodes(), m.rivalry(), m.vetoed())
}

// noteVetoes records whether Config.MayAppend objects on another member. The objection outlasts an outage of that member.
func (m *Membership) noteVetoes(seen poll) {
	for _, s := range seen.servers {
		if last := m.lastAnswer(string(s.ID)); last.Veto != "" && last.ID != m.cfg.NodeID {
			m.peerVeto.Store(new(unjoinedError(last.Veto)))
			return
		}
	}
	m.peerVeto.Store(nil)
}

// PeerVeto returns the objection of Config.MayAppend on another member, if the last poll found one. It does not block.
func (m *Membership) PeerVeto() error {
	if veto := m.peerVeto.Load(); veto != nil {
		return *veto
	}
	return nil
}

// vetoed returns the objection of Config.MayAppend, if it has one. The leader also respects those of the other members.
func (m *Membership) vetoed() error {
	if veto := m.PeerVeto(); veto != nil && m.deps.Raft().State() == raft.Leader {
		return veto
	}
	if m.cfg.MayAppend == nil {
		return nil
	}
	if err := m.cfg.MayAppend(m.deps.Raft().State() == raft.Leader); err != nil {
		return unjoinedError(err.Error())
	}
	return nil
}

// awaitedNodes returns an error while a freshly restored node is waiting for a majority of the nodes to join.
func (m *Membership) awaitedNodes() error {
	if m.joinedUp.Load() || m.cfg.JustRestored == nil || m.expect() == 1 || m.deps.Log.LogID() == "" {
		return nil
	}
	if m.lacksMajority() {
		just, err := m.cfg.JustRestored()
		if err != nil {
			return fmt.Errorf("check whether the log was just restored: %w", err)
		}
		if size := m.intendedSize(); just {
			return unjoinedError(fmt.Sprintf("this restored log accepts no appends until it has %d of its %d nodes: start the others with empty data directories, and keep their old ones, which may have later events%s. "+
				"To run %s alone, type 'cairn cluster size 1'", size/2+1, size, m.strangersText(), nodeid.Of(m.cfg.NodeID)))
		}
	}
	m.joinedUp.Store(true)
	return nil
}

// intendedSize returns how many voters the cluster of a restored or recovered node should get.
func (m *Membership) intendedSize() int { return cmp.Or(m.deps.Log.Size(), m.expect(), usualSize) }

// lacksMajority reports whether fewer than a majority of the intended voters have joined. Standbys do not count.
func (m *Membership) lacksMajority() bool {
	joined := slices.DeleteFunc(slices.Clone(Servers(m.deps.Raft())), m.isFar)
	return len(joined) <= m.intendedSize()/2
}

// strangersText returns a suffix for an error message that lists the gossip members with a different log ID, or "" if
// there are none.
func (m *Membership) strangersText() string {
	var ids []string
	for _, i := range m.roster.state.Load().strangers {
		ids = append(ids, nodeid.Of(i.ID))
	}
	if len(ids) == 0 {
		return ""
	}
	return ". Other logs are on " + strings.Join(ids, ", ") + ": if you have restored there, too, keep one node and move the data of the others aside (docs/recovery.md#two-clusters-met)"
}
