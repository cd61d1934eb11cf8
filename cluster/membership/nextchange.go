package membership

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/nodeid"
)

// This file plans the leader's changes to the Raft configuration: which servers to add, promote or demote, and which to
// remove as dead (remove.go). A dead voter is replaced after Config.ReplaceAfter (-replace-after, ten minutes by
// default).
//
// A cluster has a target number of voters, its size. All other nodes are non-voters, which replicate all data. When a
// voter is dead and a non-voter has caught up, the leader first removes the dead voter and then promotes the non-voter.
// In the opposite order, a failure of the new voter between the two changes could lose the quorum. A dead server that
// returns becomes a non-voter. A node that returns with an empty disk has a new server ID, and has priority to replace
// its old server as a voter.
//
// The next change depends only on the observed state, not on earlier changes, so a new leader can take over at any
// point.

// usualSize is the target number of voters if the log does not record one, which is the case for clusters bootstrapped
// by one or three nodes.
const usualSize = 3

// serverState is what the leader knows about a server, whether it is in the configuration or not.
type serverState struct {
	addr        string        // the server's Raft address from gossip; "" if gossip does not report it alive
	answers     bool          // the server responded to the last status poll
	noHandshake bool          // the server has no handshake with the leader, so it rejects entries and may have been rolled back
	near        bool          // the server has caught up enough to be promoted
	silent      time.Duration // how long the server has been unreachable
	removed     bool          // the event log records the server's permanent removal
	welcome     bool          // the server is not in the configuration and may be added
	standby     bool          // the server must never be promoted (standby.go)
	zone        string        // "" if unknown
	leaderZone  string        // the server's own preference
	sound       bool          // the server shows no sign of any fault
}

// clusterState is the input for planning the next Raft configuration change.
type clusterState struct {
	self       string
	list       []raft.Server // the committed configuration
	size       int           // target number of voters; 0 if the log does not record one
	gone       time.Duration // time until an unreachable server counts as dead if it already has a replacement
	patience   time.Duration // time until any unreachable server counts as dead
	leaderZone string
	nodes      map[string]serverState

	// stalls is Membership.losesHealthyQuorum. If it is nil, all live voters count as healthy.
	stalls func(before, after []string, alive func(id string) bool) bool
}

// next returns the highest-priority configuration change that is needed, if any. It skips changes that have failed and
// those that would leave no live quorum.
func (o *clusterState) next(failed map[change]bool) (change, bool) {
	for _, wanted := range []func() []change{
		o.removals, o.moves, o.votingStandbys, o.promotions, o.demotions, o.deadVoters, o.deadNonVoters, o.additions, o.spreads,
	} {
		for _, c := range wanted() {
			if !failed[c] && o.safe(c) {
				return c, true
			}
		}
	}
	return change{}, false
}

// removals returns changes that remove the servers whose removal is recorded in the event log.
func (o *clusterState) removals() (list []change) {
	for _, s := range o.list {
		if id := string(s.ID); o.nodes[id].removed && id != o.self {
			list = append(list, change{kind: changeRemove, id: id})
		}
	}
	return list
}

// moves returns address updates for the servers whose gossip address differs from the configured one.
func (o *clusterState) moves() (list []change) {
	for _, s := range o.list {
		if addr := o.nodes[string(s.ID)].addr; addr != "" && addr != string(s.Address) {
			list = append(list, o.freeing(change{changeMove, string(s.ID), addr})...)
		}
	}
	return list
}

// promotions returns the possible promotions if there are fewer voters than the target.
func (o *clusterState) promotions() []change {
	if o.voters() >= o.wantedVoters() {
		return nil
	}
	return o.promotable()
}

// promotable returns promotions for the non-voters that are ready to vote. A node whose former server ID is still in
// the configuration comes first, so that it regains its own vote. The others are ordered by zone.
func (o *clusterState) promotable() []change {
	var returned, others []change
	for _, s := range o.list {
		id := string(s.ID)
		if s.Suffrage == raft.Voter || !o.nodes[id].mayVote() {
			continue
		}
		c := change{changePromote, id, string(s.Address)}
		if slices.ContainsFunc(o.list, func(old raft.Server) bool { return sameNode(string(old.ID), id) }) {
			returned = append(returned, c)
		} else {
			others = append(others, c)
		}
	}
	slices.SortStableFunc(others, o.betterPlaced)
	return append(returned, others...)
}

// mayVote reports whether a non-voter is ready for promotion.
func (n serverState) mayVote() bool {
	return n.answers && !n.noHandshake && n.near && !n.removed && !n.standby
}

// sameNode reports whether a and b are different server IDs of the same node, as after a disk replacement.
func sameNode(a, b string) bool { return a != b && nodeid.Of(a) == nodeid.Of(b) }

// demotions returns the possible demotions if there are more voters than the target: unresponsive servers first, then
// those in the most crowded zone, then the newest, and never the leader.
func (o *clusterState) demotions() (list []change) {
	if o.voters() <= o.wantedVoters() {
		return nil
	}
	for _, answers := range []bool{false, true} {
		var group []change
		for _, s := range o.list {
			if id := string(s.ID); s.Suffrage == raft.Voter && id != o.self && o.nodes[id].answers == answers {
				group = append(group, change{kind: changeDemote, id: id})
			}
		}
		slices.SortStableFunc(group, o.betterPlaced)
		slices.Reverse(group)
		list = append(list, group...)
	}
	return list
}

// additions returns changes that add eligible live nodes as non-voters.
func (o *clusterState) additions() (list []change) {
	for id, n := range o.nodes {
		if n.welcome && !o.listed(id) {
			list = append(list, o.freeing(change{changeAdd, id, n.addr})...)
		}
	}
	slices.SortFunc(list, func(a, b change) int { return strings.Compare(a.id, b.id) })
	return list
}

// freeing returns c, or the change that must first free c's address. Raft rejects duplicate addresses, but a node that
// lost its disk returns at its old address with a new server ID. Once gossip reports the old server as dead, that
// server gets a placeholder address, which is updated again if it returns elsewhere.
func (o *clusterState) freeing(c change) []change {
	for _, s := range o.list {
		if id := string(s.ID); string(s.Address) == c.addr && id != c.id {
			if o.nodes[id].addr == c.addr {
				return nil
			}
			return []change{{changeVacate, id, vacant(id)}}
		}
	}
	return []change{c}
}

// vacant returns a placeholder address that never resolves (RFC 6761).
func vacant(id string) string { return id + ".invalid:0" }

// catchingUp reports whether any live non-voter other than a standby is still catching up.
func (o *clusterState) catchingUp() bool {
	return slices.ContainsFunc(o.list, func(s raft.Server) bool {
		n := o.nodes[string(s.ID)]
		return s.Suffrage != raft.Voter && n.answers && !n.near && !n.standby
	})
}

// wantedVoters returns how many voters the cluster should have. If the log does not record the
// size, it is the current number of voters, but at least three. An even number is rounded up,
// because a dead voter is removed before a non-voter is promoted in its place.
func (o *clusterState) wantedVoters() int { return cmp.Or(o.size, max(usualSize, o.voters()|1)) }

func (o *clusterState) voters() int { return len(voters(o.list)) }

func (o *clusterState) listed(id string) bool {
	_, ok := FindServer(o.list, id)
	return ok
}

// safe reports whether c leaves the voters unchanged, or there is a live quorum both before and after it. Raft commits
// a change by the new configuration's quorum, so without one neither the change nor any later entry could commit. Nor may c
// take away a vote if appends would then wait for a voter that is behind or faulty.
func (o *clusterState) safe(c change) bool {
	list := c.on(o.list)
	takesVote := len(voters(list)) < o.voters()
	if takesVote && o.stalls != nil && o.stalls(voters(o.list), voters(list), o.acceptsEntries) {
		return false
	}
	return slices.Equal(voters(list), voters(o.list)) || o.decides(o.list) && o.decides(list)
}

// decides reports whether a quorum of the voters in list is responding and accepting entries.
func (o *clusterState) decides(list []raft.Server) bool {
	alive := 0
	for _, id := range voters(list) {
		if o.acceptsEntries(id) {
			alive++
		}
	}
	return alive > len(voters(list))/2
}

func (o *clusterState) acceptsEntries(id string) bool {
	return id == o.self || o.nodes[id].answers && !o.nodes[id].noHandshake
}
