package membership

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"
)

// Established queries the other servers and reports whether the cluster's fault tolerance no longer depends on this
// node becoming a voter. It is always true for a standby.
func (m *Membership) Established(ctx context.Context) bool {
	if m.cfg.Standby {
		return true
	}
	list := Servers(m.deps.Raft())
	return established(m.cfg.NodeID, list, m.size(list), m.askAll(ctx, m.addresses(list), m.tune.call))
}

// established reports whether self is a voter in the configuration of every live voter, since one that is unaware of
// the promotion might not elect it. For a non-voter, it reports whether the cluster already has size live voters.
func established(self string, list []raft.Server, size int, answers map[string]answer) bool {
	all := voters(list)
	alive, aware := 0, 0
	for _, id := range all {
		if a, ok := answers[id]; ok {
			alive++
			if a.Voter {
				aware++
			}
		}
	}
	if slices.Contains(all, self) {
		return aware == alive
	}
	return alive >= size
}
