package membership

import (
	"context"

	"github.com/hashicorp/raft"
)

// poll is the result of asking all nodes for their status.
type poll struct {
	servers []raft.Server // Raft's configuration before the poll
	answers map[string]answer
	written int64 // bytes of appends that this node had written before the poll
}

// pollLoop polls the other nodes from time to time. So a node that becomes leader already knows
// their clocks, and a node that was removed while it was down learns of it. While this node leads,
// Lead polls instead.
func (m *Membership) pollLoop(ctx context.Context) {
	for {
		if !m.leading.Load() {
			m.pollAll(ctx)
		}
		if !Pause(ctx, m.pollPause(), m.pollSignal) {
			return
		}
	}
}

// pollAll asks the servers of Raft's configuration, and all others that are alive in gossip.
func (m *Membership) pollAll(ctx context.Context) poll {
	seen := poll{servers: Servers(m.deps.Raft()), written: m.allowance.addWritten(0)}
	addrs := m.addresses(seen.servers)
	for _, i := range m.roster.alive() {
		addrs[i.ID] = i.Raft
	}
	addrs[m.cfg.NodeID] = m.raftAddress()
	seen.answers = m.askAll(ctx, addrs, m.tune.call)
	m.clock.update(voters(seen.servers), m.cfg.NodeID, seen.answers)
	m.noteDiskSpace(seen)
	m.checkRemoved(seen.answers)
	m.noteSuccession(seen)
	m.noteRivals(seen)
	m.noteVetoes(seen)
	m.warnUnreachable(seen)
	m.warnClocks()
	m.followUpgrade(seen)
	return seen
}

// checkRemoved records whether a peer reports this node as removed. A node that was down during its removal no longer
// receives Raft entries, so it can learn of it only this way.
func (m *Membership) checkRemoved(answers map[string]answer) {
	own := m.LogID()
	for id, a := range answers {
		sameCluster := a.LogID != "" && (own == "" || own == a.LogID)
		// While this node is still a voter, the others may need it to commit the configuration change.
		if id != m.cfg.NodeID && sameCluster && a.Removed && !a.Voter {
			m.removed.Store(true)
		}
	}
}

// voters returns the ids of the voters of a configuration.
func voters(list []raft.Server) []string {
	var ids []string
	for _, s := range list {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}
