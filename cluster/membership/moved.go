package membership

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// Returning to the cluster after a move. A node that has left its place (place.go) may be a moved node or a copy. Its
// settings show which the operator meant:
//
//   - If -join still means the same machines, it means the same cluster.
//   - If the node never had a -join, the settings leave it open. The node first
//     waits for other copies to find it, and continues only while it is alone.
//   - Any other node reaches only the nodes to which its -join leads.
//
// In the first two cases it sends status RPCs, which change nothing, to its former addresses. It trusts them only if its seat
// in that cluster is vacant. A copy passes this test only if its original has been stopped since it was copied, which is
// exactly what a move is.

// seat is the state of this server's membership in its former cluster.
type seat int

const (
	seatUnknown seat = iota // no former peer has responded
	seatVacant
	seatTaken // another process runs as this server, or has done so since this directory last did
)

// placeLoop looks for the former cluster if the settings allow that, and ends when this run's place and -join are recorded.
func (m *Membership) placeLoop(ctx context.Context, previous nodeid.Meeting) {
	begun := time.Now()
	found := seatUnknown
	for {
		join := m.resolvedJoin(ctx)
		waited := time.Since(begun) >= 2*m.tune.joinMax // longer than the other nodes' backoff
		if found == seatUnknown && m.mayAskFormer(previous, join, waited) {
			found = m.claimSeat(ctx, previous.From)
		}
		if ctx.Err() != nil || m.recordPlace(previous, join) {
			return
		}
		if !Pause(ctx, m.tune.joinMax, nil) {
			return
		}
	}
}

// mayAskFormer reports whether the settings allow this node to query the peers of its former place.
func (m *Membership) mayAskFormer(previous nodeid.Meeting, join []string, waited bool) bool {
	if previous.From == m.cfg.place() {
		return false
	}
	before := strings.Fields(previous.Join)
	dropped := func(entry string) bool { return isUnresolved(entry) || !slices.Contains(join, entry) }
	if len(before) > 0 && !slices.ContainsFunc(before, dropped) {
		return true
	}
	neverJoined := len(before) == 0 && len(join) == 0
	return neverJoined && waited && len(m.roster.alive()) <= 1
}

// claimSeat queries this node's former address and the peers that it met from there. If its seat is vacant, it trusts their
// addresses for this run.
func (m *Membership) claimSeat(ctx context.Context, former string) seat {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	seats := parallel.Map(Servers(m.deps.Raft()), func(s raft.Server) seat { return m.askSeat(ctx, string(s.ID), former) })
	switch {
	case slices.Contains(seats, seatTaken):
		m.log.Warn("this node stays out of its former cluster, which has continued without this data directory",
			"hint", "to run a copy, list only the other copies in -join; to rejoin, start with an empty data directory and a running node in -join")
		return seatTaken
	case slices.Contains(seats, seatVacant):
		m.formerPlace.Store(&former)
		m.handshakeSignal.notify()
		m.pollSignal.notify()
		return seatVacant
	}
	return seatUnknown
}

// askSeat returns what one server, at the address that it had at the former place, knows about this server's seat.
func (m *Membership) askSeat(ctx context.Context, server, former string) seat {
	met := m.cfg.Memory.Met(server)
	if met.From != former {
		return seatUnknown
	}
	isSelf := server == m.cfg.NodeID
	if isSelf {
		met.Raft = raftOf(former)
	}
	s, err := m.askStatus(ctx, met.Raft)
	if errors.As(err, new(*wire.PastError)) {
		return seatVacant // the polls must reach that server, to learn that this log is superseded
	}
	if err != nil || s.ID != server || s.Run == m.run {
		return seatUnknown
	}
	hasSuccessor := slices.ContainsFunc(s.Servers, func(id string) bool { return sameNode(id, m.cfg.NodeID) })
	replaced := hasSuccessor && !slices.Contains(s.Servers, m.cfg.NodeID)
	if isSelf || replaced || m.contradiction(server, s.Met) != "" {
		return seatTaken
	}
	return seatVacant
}

// recordPlace stores this run's place and -join, and reports whether that record is final. The former record is replaced only
// when a peer has been met from here, so a move can be retried.
func (m *Membership) recordPlace(previous nodeid.Meeting, join []string) (final bool) {
	here := m.cfg.place()
	list := Servers(m.deps.Raft())
	metFromHere := func(s raft.Server) bool { return m.cfg.Memory.Met(string(s.ID)).From == here }
	if previous.From != here && len(list) > 1 && !slices.ContainsFunc(list, metFromHere) {
		return false
	}
	m.handshakes.mu.Lock()
	m.handshakes.unsaved[m.cfg.NodeID] = nodeid.Meeting{From: here, Join: strings.Join(join, " "), Gossip: m.GossipAddress()}
	m.handshakes.mu.Unlock()
	err := m.saveRuns() // handshakeLoop retries the write, and reports its error
	return err == nil && !slices.ContainsFunc(join, isUnresolved)
}

// resolvedJoin returns each -join address followed by "=" and each of its IP addresses, because a name can mean other
// machines in another network or namespace.
func (m *Membership) resolvedJoin(ctx context.Context) []string {
	return parallel.Map(m.cfg.Join, func(target string) string {
		addrs, _ := m.lookupAll(ctx, target, netip.Addr{}) // joinLoop reports a failed lookup
		slices.SortFunc(addrs, netip.AddrPort.Compare)
		for _, a := range addrs {
			target += "=" + a.Addr().String()
		}
		return target
	})
}

func isUnresolved(entry string) bool { return !strings.Contains(entry, "=") }

// mayBeCopy reports whether this node has left its place, and no peer has accepted it since it started.
func (m *Membership) mayBeCopy() bool {
	from := m.cfg.Memory.Met(m.cfg.NodeID).From
	return from != "" && from != m.cfg.place() && !m.accepted()
}

// accepted reports whether any peer has accepted this run in a handshake.
func (m *Membership) accepted() bool {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	return len(m.handshakes.known) > 0
}
