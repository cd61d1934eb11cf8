package membership

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/internal/parallel"
)

// duplicatesLoop resolves duplicate ids whenever the roster has changed, and again as long as two
// nodes claim the same id.
func (m *Membership) duplicatesLoop(ctx context.Context) {
	for Pause(ctx, m.tune.leaderTick, m.duplicatesSignal) {
		m.resolveDuplicates(ctx)
	}
}

// resolveDuplicates selects the authoritative instance when gossip shows several live ones with the same ID. Usually a
// node has restarted and gossip has not yet noticed that the old process is dead. That one does not respond to an RPC,
// so the new one is selected immediately.
//
// If two respond, two nodes share an ID, for example because a data directory was copied. Raft must never talk to both,
// or one voter could vote twice. The instance at the address in the Raft configuration keeps the ID or, failing that,
// the one seen first. The other is rejected.
func (m *Membership) resolveDuplicates(ctx context.Context) {
	for id, rivals := range m.roster.duplicates() {
		for _, i := range rivals {
			if id == m.cfg.NodeID && i.Run != m.run {
				m.handshakeWithCopy(ctx, i.Raft)
			}
		}
		responders := m.answering(ctx, rivals)
		current, _ := m.roster.get(id)
		if ctx.Err() != nil || len(responders) == 0 {
			continue
		}

		listed, _ := FindServer(Servers(m.deps.Raft()), id)
		winner := responders[0]
		for _, i := range responders {
			if i.name == current.name {
				winner = i
			}
		}
		for _, i := range responders {
			if raft.ServerAddress(i.Raft) == listed.Address {
				winner = i
			}
		}

		for _, i := range responders {
			if i.Run != winner.Run { // an equal run ID means one process whose address changed, not a duplicate
				m.roster.once(i.name, func() {
					m.log.Error("node refused: its id belongs to another live node",
						"server", id, "refused", i.Raft, "kept", winner.Raft)
				})
			}
		}
		if winner.name != current.name || !current.alive {
			m.roster.choose(winner)
			m.log.Info("member restarted", "server", id, "raft", winner.Raft)
		}
	}
}

// answering returns the instances that respond to a status RPC with the run ID that gossip reports for them.
func (m *Membership) answering(ctx context.Context, list []instance) []instance {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	return slices.Concat(parallel.Map(list, func(i instance) []instance {
		if i.Run != m.run { // no RPC is needed for this process itself
			if s, err := m.askStatus(ctx, i.Raft); err != nil || s.ID != i.ID || s.Run != i.Run {
				return nil
			}
		}
		return []instance{i}
	})...)
}
