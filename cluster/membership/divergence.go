package membership

// Detecting diverged histories. Two servers normally agree on all entries that both have applied. They can differ only
// if a disk's rollback or loss went undetected. The cluster may then continue without entries that an absent
// node has applied, with no remaining node aware of it. Raft does not notice different entries with the same index and
// term, and would continue with two histories.
//
// So each handshake identifies the last command that both servers have applied. If the receiver has a different entry
// there, the two stop exchanging votes and entries. The receiver also reports the mismatch, because the sender may be
// unable to compare: it may have no command at that index. A node that learns that it has diverged from the leader
// exits and keeps its data, which may contain acknowledged events.

// Entry is the fingerprint of a command entry in the Raft log. Every command contains random bytes, so fingerprints
// from different histories differ.
type Entry struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Sum   uint32 `json:"sum"` // CRC-32 of the entry's data
}

// appliedIndex returns the Raft index up to which this node has applied entries. It also consults the state machine,
// because Raft's applied index may be too low after a restart.
func (m *Membership) appliedIndex() uint64 {
	command, _ := m.deps.Log.Applied()
	return max(command, m.deps.Raft().AppliedIndex())
}

// maxEmpty limits how many non-command entries lastEntry skips. Such entries cannot reveal divergence, because they may
// be identical in two histories.
const maxEmpty = 16

// lastEntry returns the fingerprint of the last command at or before index through, or the zero Entry if it finds none.
func (m *Membership) lastEntry(through uint64) Entry {
	for i := through; i > 0 && i+maxEmpty > through; i-- {
		if e, command, ok := m.deps.Entry(i); !ok || command {
			return e
		}
	}
	return Entry{}
}

// diverges reports whether the sender of h has applied different entries than this node, and records the result. It
// shuts this node down if the leader reports the divergence.
func (m *Membership) diverges(h *handshake) bool {
	if h.Diverged && h.Leads {
		m.deps.Diverged()
		return true
	}
	diverged := h.Diverged
	if h.Last.Index > 0 && h.Last.Index <= m.appliedIndex() {
		own, _, ok := m.deps.Entry(h.Last.Index)
		diverged = diverged || ok && own != h.Last
	}
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	m.handshakes.applied[h.Server] = h.Applied
	if diverged {
		if !m.handshakes.diverged[h.Server] {
			m.log.Error("another node has applied different events: votes and entries between the two nodes are blocked",
				"server", h.Server, "index", h.Last.Index)
		}
		delete(m.handshakes.known, h.Server)
		delete(m.handshakes.suspicions, h.Server) // that server's evidence of a rollback refers to a different history
		m.handshakes.diverged[h.Server] = true
	}
	return m.handshakes.diverged[h.Server]
}

// AcceptsLeader reports whether this node may accept entries from a leader. That requires a completed handshake, unless
// this node has applied nothing and thus cannot have diverged.
func (m *Membership) AcceptsLeader(leader string) bool {
	if index, _ := m.deps.Log.Applied(); index == 0 {
		return true
	}
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	return m.doneLocked(leader)
}
