package membership

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"
)

// Lead runs the leader's maintenance loop until ctx is done. It reconciles the Raft configuration with the members,
// checks the clock, the disk and the leader zone, and raises the cluster version.
func (m *Membership) Lead(ctx context.Context) {
	m.leading.Store(true)
	defer m.leading.Store(false)
	term := m.deps.Raft().CurrentTerm()
	defer m.preference.lost()
	if m.changer.forget(ctx) != nil {
		return
	}
	near := map[string]int{}         // polls in a row in which a non-voter had caught up, by id
	firstSeen := map[string]uint64{} // this node's applied index when it first polled a server, by id
	for {
		seen := m.pollAll(ctx)
		if ctx.Err() != nil {
			return
		}
		m.checkClock(ctx)
		m.checkDiskSpace(ctx, seen)
		m.checkRemoval(ctx)
		m.checkStandby(ctx)
		m.countNear(seen, near, firstSeen)
		if err := m.noteSize(ctx); err != nil && ctx.Err() == nil {
			m.log.Warn("could not record the cluster size in the log", "error", err)
		}
		busy := m.reconcile(ctx, seen, near)
		if err := m.raiseVersion(ctx, seen); err != nil && ctx.Err() == nil {
			m.log.Warn("cluster version not raised", "error", err)
		}
		m.checkLeaderZone(ctx, seen, term)
		wait := m.tune.leaderTick
		if busy {
			wait = m.tune.busyTick
		}
		if !Pause(ctx, wait, m.leaderSignal) {
			return
		}
	}
}

// checkClock transfers leadership if this node's clock is wrong.
func (m *Membership) checkClock(ctx context.Context) {
	if !m.clock.tooFarAhead() {
		return
	}
	m.log.Info("this node's clock is more than a second ahead of the voters' median: transferring leadership")
	m.handOver(ctx, m.clock.wrong()...)
}

// checkRemoval transfers leadership if the event log records this node's removal, because the leader never removes
// itself from the configuration.
func (m *Membership) checkRemoval(ctx context.Context) {
	if m.deps.Log.Removed(m.cfg.NodeID) && m.votes(m.cfg.NodeID) {
		m.handOver(ctx)
	}
}

func (m *Membership) handOver(ctx context.Context, not ...string) {
	ctx, cancel := context.WithTimeout(ctx, m.tune.change)
	defer cancel()
	if err := m.deps.Handover(ctx, not...); err != nil && ctx.Err() == nil {
		m.log.Warn("leadership not transferred", "error", err)
	}
}

// countNear counts, for each non-voter, the consecutive polls in which it had caught up. A new one must also have the entries
// that preceded it, which health's threshold may not cover.
func (m *Membership) countNear(seen poll, near map[string]int, firstSeen map[string]uint64) {
	for _, s := range seen.servers {
		id := string(s.ID)
		if _, known := firstSeen[id]; !known {
			firstSeen[id], _ = m.deps.Log.Applied()
		}
		a, ok := seen.answers[id]
		if s.Suffrage == raft.Voter || !ok || a.Command < max(a.caughtUpIndex, firstSeen[id]) {
			delete(near, id)
			continue
		}
		near[id]++
	}
}

// reconcile applies the configuration changes that a poll calls for, one at a time, replanning after each. It reports
// whether more changes are likely to follow soon.
func (m *Membership) reconcile(ctx context.Context, seen poll, near map[string]int) (busy bool) {
	failed := map[change]bool{}
	for m.changer.Acquire(ctx, 1) == nil {
		o := m.clusterState(Servers(m.deps.Raft()), seen, near)
		next, ok := o.next(failed)
		if !ok {
			m.changer.Release(1)
			return o.catchingUp()
		}
		err := m.apply(ctx, next)
		m.changer.Release(1)
		if err != nil {
			failed[next] = true
			if ctx.Err() == nil {
				m.log.Warn("raft configuration change failed", "change", string(next.kind), "server", next.id, "error", err)
			}
			continue
		}
		m.log.Info("servers changed", "change", string(next.kind), "server", next.id, "raft", next.addr)
	}
	return false
}

// clusterState gathers the inputs for planning the next configuration change.
func (m *Membership) clusterState(list []raft.Server, seen poll, near map[string]int) *clusterState {
	o := &clusterState{
		self: m.cfg.NodeID, list: list, size: m.deps.Log.Size(), leaderZone: m.cfg.LeaderZone,
		gone: m.tune.gone, patience: m.cfg.ReplaceAfter, nodes: map[string]serverState{}, stalls: m.losesHealthyQuorum,
	}
	for _, s := range list {
		id := string(s.ID)
		a, answers := seen.answers[id]
		o.nodes[id] = serverState{
			answers: answers, noHandshake: a.Unmet, near: near[id] >= 2, silent: m.silence(id), removed: m.deps.Log.Removed(id),
			standby: a.Standby || m.isStandby(id), zone: m.zoneOf(id), leaderZone: a.LeaderZone, sound: m.sound(id, seen),
		}
	}
	for _, i := range m.roster.alive() {
		n := o.nodes[i.ID]
		n.addr = i.Raft
		n.standby = n.standby || m.isStandby(i.ID)
		n.welcome = m.mayAdd(list, i, seen)
		o.nodes[i.ID] = n
	}
	return o
}

// mayAdd reports whether a live gossip member may be added to the Raft configuration. It must have responded to the
// poll, have this cluster's log ID or none, and support the active cluster version.
func (m *Membership) mayAdd(list []raft.Server, i instance, seen poll) bool {
	a, ok := seen.answers[i.ID]
	if _, listed := FindServer(list, i.ID); listed || !ok || a.Run != i.Run || m.deps.Log.Removed(i.ID) {
		return false
	}
	own := m.deps.Log.LogID()
	if own == "" {
		return false // this cluster's log must exist first
	}
	if v := m.deps.Log.ClusterVersion(); !i.supports(v) {
		m.roster.once(i.name+" version", func() {
			m.log.Warn("node not added: it does not support the cluster version", "server", i.ID, "cluster_version", v)
		})
		return false
	}
	// A node can have Raft entries but no log ID if a cluster added it and it has not applied the first event yet. It
	// belongs to this cluster if its configuration shares a server with ours.
	ours := a.LogID == own || a.LogID == "" && (a.LastIndex == 0 || slices.ContainsFunc(a.Servers, func(id string) bool {
		_, ok := FindServer(list, id)
		return ok
	}))
	if !ours {
		m.roster.once(i.name+" entries", func() {
			m.log.Warn("node not added: its Raft log belongs to another cluster", "server", i.ID, "raft", i.Raft)
		})
	}
	return ours
}
