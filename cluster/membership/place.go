package membership

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// Keeping a copy away from its original. A copied data directory has the log ID, the keys and the Raft configuration of
// the original cluster. If the copy dialed the addresses in that configuration, it could join that cluster. So could an
// empty node that receives the configuration from a copy.
//
// A node therefore never dials an address merely because the configuration lists it. It dials the address that gossip
// reports, or else the one at which it has met the server from its present place. A node's place is the pair of its own Raft
// and gossip addresses. A copy runs at another place, so it reaches only the nodes to which its -join leads.
//
// A clone can keep its original's host names, so a node with a new IP address and a replaced -join has also left its place.
//
// A node that was moved may be unable to find its peers through -join, because it has none or because all its addresses are
// dead. moved.go decides when it may return to the servers that it met from its former place.
//
// Memory holds each peer's address and the place from which it was met. The record under this node's own server ID holds the
// place, the gossip IP address and the -join addresses with which it last took part in the cluster.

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

// raftOf returns the Raft address in a place.
func raftOf(place string) string {
	address, _, _ := strings.Cut(place, " ")
	return address
}

// leftSuffix marks a recorded place that must not equal the present one.
const leftSuffix = " left"

// notePlace returns this node's record of itself, and creates it if there is none. Releases before 0.8 kept none, so the
// addresses in the Raft configuration then count as met from the address at which it lists this node.
func (m *Membership) notePlace() (nodeid.Meeting, error) {
	here := m.cfg.place()
	stored := m.cfg.Memory.Met(m.cfg.NodeID)
	own := stored
	list := Servers(m.deps.Raft())
	listed, isListed := FindServer(list, m.cfg.NodeID)
	adopts := stored.From == "" && !m.cfg.Fresh && isListed
	otherMachine := stored.Gossip != "" && stored.Gossip != m.GossipAddress()
	switch {
	case adopts && string(listed.Address) != m.raftAddress():
		own.From = string(listed.Address) + leftSuffix
	case stored.From == "":
		own = nodeid.Meeting{From: here, Join: strings.Join(m.cfg.Join, " ")}
	case stored.From == here && otherMachine && m.replacedJoin(stored):
		own.From = here + leftSuffix
		m.log.Info("-join was replaced, so this node looks for its peers there instead of at their stored addresses")
	default:
		return own, nil
	}
	m.handshakes.mu.Lock()
	for _, s := range list {
		met := m.metLocked(string(s.ID))
		if met.From != stored.From {
			continue
		}
		if adopts {
			met.Raft = string(s.Address)
		}
		met.From = own.From
		m.handshakes.unsaved[string(s.ID)] = met
	}
	m.handshakes.unsaved[m.cfg.NodeID] = own
	m.handshakes.mu.Unlock()
	if err := m.saveRuns(); err != nil {
		return own, fmt.Errorf("store this node's addresses: %w", err)
	}
	return own, nil
}

// replacedJoin reports whether this node has a -join that shares no address with the recorded one.
func (m *Membership) replacedJoin(own nodeid.Meeting) bool {
	for entry := range strings.FieldsSeq(own.Join) {
		target, _, _ := strings.Cut(entry, "=")
		if slices.Contains(m.cfg.Join, target) {
			return false
		}
	}
	return len(m.cfg.Join) > 0
}

// expectedRun returns the run that must respond at a server's address, or "" if any may. A copy can advertise a host name
// that leads to its original, so an address from gossip is valid only for the run that advertised it.
func (m *Membership) expectedRun(server string) string {
	i, _ := m.roster.get(server)
	if !i.alive && m.trusts(m.cfg.Memory.Met(server)) {
		return ""
	}
	return i.Run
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
