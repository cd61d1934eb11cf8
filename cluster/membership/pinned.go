package membership

import (
	"maps"

	"cairn/event"
)

// Pinning messages to one process. A copy and its original have the same log ID and server IDs, and may have the same secret.
// A stale DNS record or a copied host name can therefore lead a node to the wrong one, long after its handshake. So Raft
// connections, and the RPCs that serve requests of clients, also name the run for which they are meant. Any other process
// rejects them. After a restart they fail until the next handshake, and their callers retry.

// pinningVersion is the newest cluster version of the first release that accepts pinned names.
const pinningVersion = event.ClusterVersionReleases

// Pinned returns the form of an RPC name or server ID that only the known run of a server accepts. That is the run of the last
// handshake or, before the first, the one in gossip. It returns name itself if there is none, or if that run's release is older.
func (m *Membership) Pinned(server, name string) string {
	run := m.knownRun(server)
	if run == "" {
		return name
	}
	return name + "/" + run
}

func (m *Membership) knownRun(server string) string {
	if server == m.cfg.NodeID {
		return m.run
	}
	m.handshakes.mu.Lock()
	run, met := m.handshakes.pins[server]
	m.handshakes.mu.Unlock()
	if met {
		return run
	}
	gossiped, _ := m.roster.get(server)
	if gossiped.Forms[1] < pinningVersion {
		return ""
	}
	return gossiped.Run
}

// handlePinned makes the RPCs registered so far available under their pinned names too.
func (m *Membership) handlePinned() {
	for name, handler := range maps.Clone(m.deps.Server) {
		m.deps.Server.Handle(m.Pinned(m.cfg.NodeID, name), handler)
	}
}
