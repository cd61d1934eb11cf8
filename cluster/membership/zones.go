package membership

import (
	"cmp"
	"math"
	"slices"

	"cairn/cluster/health"
	"cairn/internal/nodeid"
)

// A zone is a set of nodes that can fail together. Like the standby setting, a node's zone is not in the log: the node reports
// it in each status response, and its peers persist it from handshakes. Nodes of release 0.7 have none.

// Zones describes how the voters are spread over zones. api.Zones documents the fields.
type Zones struct {
	SurvivesLoss bool
	Critical     []string
	Unassigned   []string
	LeaderZone   string
	Notice       string
}

// zoneOf returns a server's zone at its last contact with this node, or "".
func (m *Membership) zoneOf(id string) string {
	if id == m.cfg.NodeID {
		return m.cfg.Zone
	}
	if last := m.lastAnswer(id); last.ID != "" {
		return last.Zone
	}
	return m.cfg.Memory.Met(id).Zone
}

// zones describes the zones of the members, or returns nil if none has a zone setting. able lists the voters that can accept appends.
func (s *Status) zones(q *health.Quorum, able []string) *Zones {
	if !slices.ContainsFunc(s.Members, func(m Member) bool { return m.Zone != "" || m.LeaderZone != "" }) {
		return nil
	}
	z := &Zones{}
	zoneOf := map[string]string{}
	var names []string
	for _, m := range s.Members {
		zoneOf[m.ID] = m.Zone
		switch {
		case m.Role == RoleNonVoter:
		case m.Zone == "":
			z.Unassigned = append(z.Unassigned, nodeid.Of(m.ID))
		default:
			names = append(names, m.Zone)
		}
	}
	outside := func(lost ...string) []string {
		return slices.DeleteFunc(slices.Clone(able), func(id string) bool { return slices.Contains(lost, zoneOf[id]) })
	}
	slices.Sort(names)
	z.SurvivesLoss = len(names) > 0
	for _, zone := range slices.Compact(names) {
		if !q.Among(outside(zone)) {
			z.Critical = append(z.Critical, zone)
		}
		if !q.Among(outside(zone, "")) { // a voter without a zone may be in this one
			z.SurvivesLoss = false
		}
	}
	return z
}

// crowd returns the number of voters in a server's zone. An unknown zone counts as the most crowded.
func (o *clusterState) crowd(id string) (n int) {
	zone := o.nodes[id].zone
	if zone == "" {
		return math.MaxInt
	}
	for _, voter := range voters(o.list) {
		if o.nodes[voter].zone == zone {
			n++
		}
	}
	return n
}

// betterPlaced orders two changes by how much their servers' zones need a voter: the emptier zone comes first, and then the
// leader zone.
func (o *clusterState) betterPlaced(a, b change) int {
	rank := func(id string) int {
		if o.leaderZone != "" && o.nodes[id].zone == o.leaderZone {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(o.crowd(a.id), o.crowd(b.id)), rank(a.id)-rank(b.id))
}

// spreads returns promotions that even out the zones, for example when a zone returns after its voter was replaced. The surplus
// voter is then demoted from the most crowded zone. In that order, the cluster never tolerates fewer failures than before. The
// exchange is not urgent, so it waits until all voters are healthy. It needs a recorded size, because the surplus voter would
// otherwise raise the target.
func (o *clusterState) spreads() []change {
	if o.voters() != o.size {
		return nil
	}
	most := 0
	// The leader zone also gets a voter, unless another leader would undo that, or only the leader could give up its vote.
	agreed := o.size > 1
	for _, id := range voters(o.list) {
		if n := o.nodes[id]; n.zone == "" || !n.sound {
			return nil
		}
		most = max(most, o.crowd(id))
		agreed = agreed && o.nodes[id].leaderZone == o.leaderZone
	}
	return slices.DeleteFunc(o.promotable(), func(c change) bool {
		n := o.nodes[c.id]
		preferred := agreed && n.zone == o.leaderZone && n.leaderZone == o.leaderZone
		gains := o.crowd(c.id) < most-1 || preferred && o.crowd(c.id) == 0
		return !n.sound || !gains
	})
}

// sound reports whether a server has responded to a poll, and shows no sign of any fault.
func (m *Membership) sound(id string, seen poll) bool {
	a, answers := seen.answers[id]
	usable := answers && !a.Unmet && !a.Room.Low
	return usable && notable(m.clock.off(id)) == 0 && m.deps.Health().Sound(id)
}
