package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/nodeid"
)

// ErrRemoved is the fatal error of a node that was removed from the cluster.
var ErrRemoved = errors.New("this node was removed from the cluster; to take part again it needs an empty data directory")

// removeCall is the request body of the remove RPC.
type removeCall struct {
	asker
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // what the client specified; older releases omit it
}

// Servers leave Raft's configuration in three ways, and the leader makes the change:
//
//   - an operator removes one permanently: Remove, below
//   - a voter or non-voter is dead for -replace-after: clusterState.deadVoters, deadNonVoters
//   - a node's disk was lost, and a new server of the node has taken its place:
//     clusterState.replaced
//

// Remove removes a member permanently and returns its server ID. Any node forwards the request to the leader, which
// transfers leadership first if it is the one to be removed.
//
// A voter is demoted before its removal is recorded in the event log, because it exits when it applies that event, and
// its vote may be needed until then. The recorded removal is final: every later leader removes the server from the Raft
// configuration. After an *UnknownError the removal may have been recorded.
//
// name is a server ID or a node ID. Once a server has been removed, its node ID no longer selects another server.
func (m *Membership) Remove(ctx context.Context, name string) (server string, err error) {
	m.removals.Add(1)
	defer m.removals.Add(-1)
	err = m.retry(ctx, func() (err error) {
		// Resolve the name only once, because it may refer to another server after the removal.
		if server == "" {
			if server, err = m.find(ctx, name); err != nil {
				return err
			}
		}
		// The leader checks this too, unless it runs an older release.
		if err := m.checkNotRepeated(name, server); err != nil {
			return err
		}
		return atLeader(ctx, m, "remove", removeCall{askerOf(ctx), server, name}, m.removeHere)
	})
	return server, err
}

// find resolves a node ID or server ID to the server to remove. If a node has several server IDs, it selects the dead
// one, because the live one is the node's current identity.
func (m *Membership) find(ctx context.Context, name string) (string, error) {
	if _, leader := m.deps.Raft().LeaderWithID(); leader == "" {
		return "", wire.ErrNotLeader // this node may not know the others yet
	}
	addrs := m.removable()
	server, err := Resolve(name, slices.Collect(maps.Keys(addrs)))
	switch {
	case err == nil:
		return server, nil
	case errors.Is(err, wire.ErrUnknownMember):
		if removed := m.findRemoved(name); removed != "" {
			return removed, nil // already removed, so repeating the request succeeds
		}
		return "", err
	}

	maps.DeleteFunc(addrs, func(id, _ string) bool { return nodeid.Of(id) != name })
	answers := m.askAll(ctx, addrs, m.tune.call)
	maps.DeleteFunc(addrs, func(id, _ string) bool { _, ok := answers[id]; return ok })
	if len(addrs) != 1 {
		return "", err
	}
	return slices.Collect(maps.Keys(addrs))[0], nil
}

// removable returns the addresses of the servers that are in Raft's configuration or alive in gossip, and have not been
// removed.
func (m *Membership) removable() map[string]string {
	addrs := m.addresses(Servers(m.deps.Raft()))
	for _, i := range m.roster.alive() {
		addrs[i.ID] = i.Raft
	}
	maps.DeleteFunc(addrs, func(id, _ string) bool { return m.deps.Log.Removed(id) })
	return addrs
}

// findRemoved returns a removed server with the given node ID or server ID, or "" if there is none.
func (m *Membership) findRemoved(name string) string {
	for _, removed := range slices.Backward(m.deps.Log.RemovedServers()) {
		if removed == name || nodeid.Of(removed) == name {
			return removed
		}
	}
	return ""
}

// checkNotRepeated rejects the removal of another server by a node ID under which the log already records a removal. Such a
// request may repeat that removal or ask for a new one, and only a server ID shows which. That holds for a dead server too,
// because it may only be restarting. Reporting success without a change would be wrong, because the caller might then stop
// a node that still votes.
func (m *Membership) checkNotRepeated(name, server string) error {
	earlier := m.findRemoved(name)
	if name == server || earlier == "" || m.deps.Log.Removed(server) {
		return nil
	}
	return wire.NotPossible("%s has already been removed as server %s, and has rejoined since; nothing was changed. "+
		"To remove the new server too, specify its server ID: cairn cluster remove %s", name, earlier, server)
}

// removeHere executes a removal request on the leader.
func (m *Membership) removeHere(ctx context.Context, call removeCall) error {
	r := m.deps.Raft()
	if r == nil || r.State() != raft.Leader {
		return wire.ErrNotLeader
	}
	id, err := m.find(ctx, call.ID) // older releases forward the name without resolving it
	if err != nil {
		return err
	}
	// The node that resolved the name may not have applied a concurrent removal yet.
	if err := m.checkNotRepeated(cmp.Or(call.Name, call.ID), id); err != nil {
		return err
	}
	if err := m.mayRemove(ctx, Servers(r), id); err != nil {
		return err
	}
	if id == m.cfg.NodeID {
		if err := m.deps.Handover(ctx); err != nil {
			return fmt.Errorf("%w: transfer leadership before the removal: %w", wire.ErrNotLeader, err)
		}
		return wire.ErrNotLeader // the next leader removes this node
	}
	return m.removeServer(ctx, id)
}

// removeServer demotes a server, records its removal and deletes it from the Raft configuration. It holds m.changer
// throughout, so that the leader loop cannot promote the server again in between.
func (m *Membership) removeServer(ctx context.Context, id string) error {
	if err := m.changer.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("%w: another change is in progress: %w", wire.ErrNotLeader, err)
	}
	defer m.changer.Release(1)
	if !m.deps.Log.Removed(id) {
		if m.votes(id) {
			if err := m.apply(ctx, change{kind: changeDemote, id: id}); err != nil {
				return fmt.Errorf("%w: demote %s: %w", wire.ErrNotLeader, id, err) // retryable, because the removal is not recorded yet
			}
		}
		if err := m.declareRemoved(ctx, id); err != nil {
			return err
		}
	}
	if err := m.apply(ctx, change{kind: changeRemove, id: id}); err != nil {
		return fmt.Errorf("%w: remove %s from the configuration: %w", wire.ErrUndecided, id, err)
	}
	return nil
}

// votes reports whether a server is a voter in the latest configuration that this node has.
func (m *Membership) votes(id string) bool {
	return slices.Contains(voters(Servers(m.deps.Raft())), id)
}

// declareRemoved writes the removal to the log.
func (m *Membership) declareRemoved(ctx context.Context, id string) error {
	if err := m.proposeEvent(ctx, event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: id}); err != nil {
		return fmt.Errorf("write the removal of %s: %w", id, err)
	}
	m.log.Info("member removed", "server", id)
	return nil
}

// mayRemove rejects a removal that would leave no live quorum. Raft commits a removal by a quorum of the remaining
// voters, so without one neither the removal nor any later entry could commit. It also rejects a removal after which the
// quorum would need a voter that is behind or faulty.
func (m *Membership) mayRemove(ctx context.Context, list []raft.Server, id string) error {
	if !slices.Contains(voters(list), id) {
		return nil
	}
	remaining := slices.DeleteFunc(voters(list), func(voter string) bool { return voter == id })
	if len(remaining) == 0 {
		return wire.ErrLastVoter
	}
	// Retry while slow voters, or voters without a handshake, could still complete the quorum. The latter do not count
	// yet: the handshake usually follows soon, but a rolled-back node responds briefly and then exits.
	ctx, cancel := context.WithTimeout(ctx, m.tune.change)
	defer cancel()
	for begun := time.Now(); ; {
		var silent, noHandshake []string
		busy := 0
		answers := m.askAll(ctx, m.addresses(list), m.tune.call)
		for _, voter := range remaining {
			if a, ok := answers[voter]; !ok {
				silent = append(silent, nodeid.Of(voter))
				if !m.lastAnswer(voter).gone {
					busy++
				}
			} else if a.Unmet {
				noHandshake = append(noHandshake, nodeid.Of(voter))
			}
		}

		alive := len(remaining) - len(silent) - len(noHandshake)
		if alive > len(remaining)/2 {
			accepts := func(voter string) bool { a, ok := answers[voter]; return ok && !a.Unmet }
			if !m.losesHealthyQuorum(voters(list), remaining, accepts) {
				return nil
			}
			if time.Since(begun) < m.tune.change/2 && Pause(ctx, 50*time.Millisecond, nil) { // the next probes may clear the fault
				continue
			}
			return wire.NotPossible("without %s, appends would wait for a voter that is behind or faulty; retry when 'cairn cluster status' reports no problem",
				nodeid.Of(id))
		}
		if alive+len(noHandshake)+busy <= len(remaining)/2 || !Pause(ctx, 50*time.Millisecond, nil) {
			return fmt.Errorf("%w: without %s %d of %d; start %s, or remove first those that are gone permanently",
				wire.ErrNoQuorum, nodeid.Of(id), alive, len(remaining), strings.Join(append(silent, noHandshake...), ", "))
		}
	}
}

// losesHealthyQuorum reports whether the live voters include a quorum that is healthy and has caught up before a change, but
// not after it.
func (m *Membership) losesHealthyQuorum(before, after []string, alive func(id string) bool) bool {
	evidence := m.deps.Health()
	healthy := func(voters []string) bool {
		live := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !alive(id) })
		return evidence.Quorum(voters).Among(live)
	}
	return healthy(before) && !healthy(after)
}

// deadVoters returns changes that remove dead voters, provided that a non-voter is ready to replace them. With an even
// number of voters it needs no replacement, because removing one shrinks the quorum. The promotion follows as a
// separate change (see clusterState.next for the order).
//
// If the dead voter's node has returned with a new server ID, other non-voters wait for it to catch up, for at most
// o.patience. The old server is then only demoted, so that any leader can see which node has priority, and is removed
// after the promotion.
func (o *clusterState) deadVoters() (list []change) {
	ready := o.promotable()
	if o.voters()%2 != 0 && len(ready) == 0 {
		return nil
	}
	for _, drop := range o.dead(raft.Voter) {
		successor := o.successor(drop.id)
		contested := successor != "" && slices.ContainsFunc(ready, func(c change) bool { return c.id != successor })
		switch {
		case contested && o.nodes[successor].mayVote():
			list = append(list, change{kind: changeDemote, id: drop.id})
		case !contested || o.nodes[drop.id].silent >= o.patience:
			list = append(list, drop)
		}
	}
	return list
}

// successor returns the new server ID of a dead server's node if that server is alive, is not yet a voter and may
// become one. Otherwise it returns "".
func (o *clusterState) successor(dead string) string {
	for _, id := range slices.Sorted(maps.Keys(o.nodes)) {
		n := o.nodes[id]
		ours := n.addr != "" && (n.welcome || o.listed(id))
		if ours && sameNode(id, dead) && !n.standby && !slices.Contains(voters(o.list), id) {
			return id
		}
	}
	return ""
}

// deadNonVoters returns changes that remove dead non-voters, which would otherwise block cluster version upgrades.
func (o *clusterState) deadNonVoters() []change { return o.dead(raft.Nonvoter) }

// dead returns changes that remove the dead servers with the given suffrage. The timeout is shorter for a server that
// already has a replacement. A standby is removed only once it has a replacement, so that the status and alerts keep
// reporting it as down, and erasures keep reporting that it still holds the data.
func (o *clusterState) dead(suffrage raft.ServerSuffrage) (list []change) {
	for _, s := range o.list {
		n := o.nodes[string(s.ID)]
		id := string(s.ID)
		if s.Suffrage != suffrage || id == o.self || n.answers {
			continue
		}
		expired := n.silent >= o.patience && !(n.standby && suffrage == raft.Nonvoter)
		gone := n.silent >= o.gone && n.addr == ""
		if expired || gone && o.replaced(s) {
			list = append(list, change{kind: changeDrop, id: id})
		}
	}
	return list
}

// replaced reports whether a dead server can't come back as it was, because its disk was lost or
// rolled back: its node has a new server now, or another server has its address.
func (o *clusterState) replaced(dead raft.Server) bool {
	id := string(dead.ID)
	if string(dead.Address) == vacant(id) {
		return true
	}
	for other, n := range o.nodes {
		ours := n.welcome || o.listed(other)
		takesItsPlace := nodeid.Of(other) == nodeid.Of(id) || n.addr == string(dead.Address)
		if other != id && n.addr != "" && ours && takesItsPlace {
			return true
		}
	}
	return false
}
