package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// Keeping a copy away from its original. A copied data directory has the log ID, the keys and the Raft configuration of
// the original cluster. If the copy dialed the addresses in that configuration, it could join that cluster. So could an
// empty node that receives the configuration from a copy.
//
// A node therefore never dials an address merely because the configuration lists it. It dials the address that gossip
// reports, or else the one at which it has met the server from its present place. A node's place is the pair of its own Raft
// and gossip addresses. A copy runs at another place, so it reaches only the nodes to which its -join leads.
//
// A node that was moved also finds its peers through -join. If -join still names everything that it named at the former
// place, it means the same cluster, and the node may also dial the servers that it met from there. The last node of a
// cluster that moves one node at a time needs that, because all the addresses in its -join are dead.
//
// Memory holds each peer's address and the place from which it was met. The record under this node's own server ID holds the
// place and the -join addresses with which it last took part in the cluster.

// place identifies where this node runs. It includes the gossip address, because a relative host name can be the same for a
// copy and its original.
func (c *Config) place() string {
	return cmp.Or(c.Raft.Advertise, c.Raft.Bind) + " " + cmp.Or(c.Gossip.Advertise, c.Gossip.Bind)
}

// Address returns the Raft address at which this node may dial a server. If there is none, it returns wire.NoAddress and false.
func (m *Membership) Address(id raft.ServerID) (raft.ServerAddress, bool) {
	if i, ok := m.roster.get(string(id)); ok {
		return raft.ServerAddress(i.Raft), true
	}
	if met := m.cfg.Memory.Met(string(id)); m.trusts(met) {
		return raft.ServerAddress(met.Raft), true
	}
	return wire.NoAddress, false
}

// trusts reports whether this node may dial the address in a record of a peer.
func (m *Membership) trusts(met nodeid.Meeting) bool {
	former := m.formerPlace.Load()
	return met.Raft != "" && (met.From == m.cfg.place() || former != nil && met.From == *former)
}

// MayDial reports whether a node that cannot start may dial a peer at a stored address. own and peer are its Memory's records
// of itself and of that peer. If they are lost, or were written by release 0.7, nothing shows that the node is a copy.
func (c *Config) MayDial(own, peer nodeid.Meeting, address string) bool {
	return own.From == "" || peer.From == c.place() && peer.Raft == address
}

// notePlace returns this node's record of itself, and creates it if there is none. Releases before 0.8 kept none, so the
// addresses in the Raft configuration are then adopted, provided that it lists this node at its present address.
func (m *Membership) notePlace() (previous nodeid.Meeting, err error) {
	here := m.cfg.place()
	previous = m.cfg.Memory.Met(m.cfg.NodeID)
	if previous.From != "" {
		return previous, nil
	}
	list := Servers(m.deps.Raft())
	listed, _ := FindServer(list, m.cfg.NodeID)
	adopts := !m.cfg.Fresh && string(listed.Address) == m.raftAddress()
	m.handshakes.mu.Lock()
	for _, s := range list {
		if met := m.metLocked(string(s.ID)); adopts && met.From == "" {
			met.Raft, met.From = string(s.Address), here
			m.handshakes.unsaved[string(s.ID)] = met
		}
	}
	m.handshakes.unsaved[m.cfg.NodeID] = nodeid.Meeting{From: here}
	m.handshakes.mu.Unlock()
	if err := m.saveRuns(); err != nil {
		return previous, fmt.Errorf("store this node's addresses: %w", err)
	}
	return m.cfg.Memory.Met(m.cfg.NodeID), nil
}

// placeLoop repeats compareJoin until this run's place and -join are recorded.
func (m *Membership) placeLoop(ctx context.Context, previous nodeid.Meeting) {
	for !m.compareJoin(ctx, previous) {
		if !Pause(ctx, m.tune.joinMax, nil) {
			return
		}
	}
}

// compareJoin trusts the former place's peers for this run if -join still means the same nodes. A clone that boots with its
// original's settings is rejected while the original runs, and keeps no trust. If the original is down, the clone takes its
// role like any moved node. The former record is replaced only when a peer has been met from here, so a move can be retried.
func (m *Membership) compareJoin(ctx context.Context, previous nodeid.Meeting) (recorded bool) {
	now := parallel.Map(m.cfg.Join, func(target string) string { return m.resolved(ctx, target) })
	before := strings.Fields(previous.Join)
	dropped := slices.ContainsFunc(before, func(entry string) bool { return !slices.Contains(now, entry) })
	if len(before) > 0 && !dropped {
		m.formerPlace.Store(&previous.From)
		m.handshakeSignal.notify()
		m.pollSignal.notify()
	}
	if slices.Contains(now, "") {
		return false // an incomplete list would match too easily
	}
	metFromHere := func(s raft.Server) bool { return m.cfg.Memory.Met(string(s.ID)).From == m.cfg.place() }
	if previous.From != m.cfg.place() && !slices.ContainsFunc(Servers(m.deps.Raft()), metFromHere) {
		return false
	}
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	m.handshakes.unsaved[m.cfg.NodeID] = nodeid.Meeting{From: m.cfg.place(), Join: strings.Join(now, " ")}
	return true
}

// resolved returns a -join address together with its IP addresses, because a name can mean other machines in another network
// or namespace. It returns "" if the lookup fails, which joinLoop reports.
func (m *Membership) resolved(ctx context.Context, target string) string {
	addrs, err := m.lookupAll(ctx, target, netip.Addr{})
	if err != nil {
		return ""
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	for _, a := range addrs {
		target += "=" + a.Addr().String()
	}
	return target
}

// ByGossip returns the live server whose Raft address is the given host name and port, and that address with the server's
// gossip IP address as the host. It returns empty strings if there is none, or if the host already is an IP address.
func (m *Membership) ByGossip(addr string) (server, direct string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || net.ParseIP(host) != nil {
		return "", ""
	}
	for _, i := range m.roster.alive() {
		if ip, _, err := net.SplitHostPort(i.gossip); err == nil && i.Raft == addr {
			return i.ID, net.JoinHostPort(ip, port)
		}
	}
	return "", ""
}
