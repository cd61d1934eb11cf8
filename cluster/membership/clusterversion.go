package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/event"
	"cairn/internal/nodeid"
)

// The range of cluster versions that this binary supports. No release creates a log at the first version, but such data
// directories exist (see CONTRIBUTING.md).
const (
	oldestClusterVersion = event.ClusterVersionFirst
	newestClusterVersion = event.ClusterVersionNewest
)

// rise describes the next cluster version upgrade and what blocks it. The version is raised one step at a time, so each
// step only has to be safe after its predecessor.
type rise struct {
	to    uint32        // the next version; 0 if this binary supports no higher one
	last  uint32        // the highest version that all nodes support, which follows right after the steps before it
	lacks []string      // nodes that do not respond or do not support the next version
	busy  bool          // at least one node in lacks merely timed out and may respond to a retry
	held  bool          // an operator has suspended the upgrade
	in    time.Duration // time left until the automatic upgrade
}

// announced returns the version at which the upgrade will end. While nodes block it, that is the version that they must support.
func (r rise) announced() uint32 {
	if len(r.lacks) > 0 {
		return r.to
	}
	return r.last
}

// nextRise determines from a status poll what blocks the next cluster version. Every server in the Raft configuration,
// including non-voters, must respond and support that version. An unresponsive server might run an older release, which
// would have to exit, or might have recorded a hold. The only exception is a standby that has been unreachable for so
// long that any other non-voter would have been removed.
func (m *Membership) nextRise(seen poll) rise {
	from := m.deps.Log.ClusterVersion()
	if from == 0 || from >= newestClusterVersion {
		return rise{}
	}

	own := m.upgrade.report()
	next := rise{to: from + 1, last: newestClusterVersion, held: own.merged(seen).blocks(from)}
	lasts := own.lasts(next.to)
	for _, s := range seen.servers {
		id := string(s.ID)
		i, _ := m.roster.get(id)
		a, answers := seen.answers[id]
		if m.longAway(s) {
			continue
		}
		if !answers || !i.alive || !i.supports(next.to) {
			next.lacks = append(next.lacks, nodeid.Of(id))
			next.busy = next.busy || !answers && i.alive && !m.lastAnswer(id).gone
		}
		next.last = min(next.last, i.Forms[1])
		lasts = min(lasts, a.Upgrade.lasts(next.to))
	}

	next.in = max(0, m.cfg.UpgradeAfter-lasts)
	return next
}

// unsupportedVersions returns a problem for each node that does not support the active cluster version, and the server IDs
// of those nodes. A new node of that kind keeps running, but is never added. A server in list exits when it applies the
// version, so it is reported from its last profile until it is upgraded or removed.
func (m *Membership) unsupportedVersions(list []raft.Server) (problems []health.Problem, servers []string) {
	active := m.deps.Log.ClusterVersion()
	if active == 0 {
		return nil, nil
	}

	known := m.roster.state.Load().byID
	for _, id := range slices.Sorted(maps.Keys(known)) {
		i := known[id]
		if i.supports(active) {
			continue
		}
		_, listed := FindServer(list, id)
		hasLeft := !listed && !i.alive || m.deps.Log.Removed(id)
		if hasLeft || m.isOutdated(i) {
			continue
		}

		node := nodeid.Of(id)
		detail := fmt.Sprintf("%s runs %s, which does not support cluster version %d: upgrade it", node, i.Version, active)
		if active < i.Forms[0] {
			detail = fmt.Sprintf("%s needs cluster version %d, but the cluster has %d: see 'cairn cluster upgrade'", node, i.Forms[0], active)
		}
		problems = append(problems, health.Problem{Kind: health.KindUnsupportedVersion, Nodes: []string{node}, Detail: detail})
		servers = append(servers, id)
	}
	return problems, servers
}

// isOutdated reports whether i no longer describes its node: the server responds with another release although gossip has
// not shown that, or the node now runs as another server.
func (m *Membership) isOutdated(i instance) bool {
	if m.Answers(raft.ServerID(i.ID)) {
		return m.lastAnswer(i.ID).Version != i.Version
	}
	return slices.ContainsFunc(m.roster.alive(), func(other instance) bool { return sameNode(other.ID, i.ID) })
}

// raiseVersion raises the cluster version by one if nothing blocks it. It does nothing while a manual upgrade is in
// progress, which may be waiting for a slow node, because the leader loop has other work and calls it again.
func (m *Membership) raiseVersion(ctx context.Context, seen poll) error {
	if !m.upgrade.raising.TryLock() {
		return nil
	}
	defer m.upgrade.raising.Unlock()
	next := m.nextRise(seen)
	if next.to == 0 || len(next.lacks) > 0 || next.held || next.in > 0 {
		return nil
	}
	return m.raise(ctx, next.to)
}

func (m *Membership) raise(ctx context.Context, to uint32) error {
	ctx, cancel := context.WithTimeout(ctx, m.tune.change)
	defer cancel()
	if err := m.proposeEvent(ctx, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: to}); err != nil {
		return fmt.Errorf("raise the cluster version to %d: %w", to, err)
	}
	m.log.Info("cluster version raised", "version", to)
	return nil
}
