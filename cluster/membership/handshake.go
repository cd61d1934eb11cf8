package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// Detecting a rolled-back disk.
//
// A node's disk can be rolled back, for example by restoring a virtual machine snapshot or an old copy of its data
// directory. The node then lacks entries that it acknowledged and votes that it cast. Together with another node that
// lacks them it could form a quorum and lose acknowledged events. The node cannot detect this alone.
//
// So every process start (run) generates a run ID and stores it on disk. Servers exchange their run IDs and applied
// indexes in a handshake, after each start and then every second, initiated by either side. Each server stores the
// latest run ID and highest applied index of every peer. A node has been rolled back if its disk lacks the run ID that
// a peer recorded for it, or if its log ends before the index that a peer recorded. It then rejoins as a non-voter with
// a new server ID (RolledBackError), unless it is at another address and thus probably a copy (copies.go).
//
// Two servers exchange votes only after a handshake in the current run of both. The same applies to entries, if the
// receiver has applied any. A server stores a peer's new run ID only after the peer has confirmed the previously stored
// one. Otherwise a rolled-back node would overwrite the evidence.

// handshake is the message that two servers exchange to detect rolled-back, diverged or cloned data. The JSON field
// names must stay compatible with earlier releases.
type handshake struct {
	To      string `json:"to"` // ID of the intended receiver, because another server may now have its address
	Server  string `json:"server"`
	Run     string `json:"run"`
	Raft    string `json:"raft"`    // the sender's Raft address
	Applied uint64 `json:"applied"` // the sender's applied Raft index
	Since   int64  `json:"since"`   // the sender's uptime in nanoseconds
	Standby bool   `json:"standby,omitzero"`
	Zone    string `json:"zone,omitzero"`

	ToRun  string `json:"to_run,omitzero"` // the intended receiver's run ID; "" for any
	Gossip string `json:"gossip,omitzero"` // the sender's gossip address
	Pin    string `json:"pin,omitzero"`    // equals Run if the sender accepts pinned names (pinned.go)

	Last     Entry `json:"last"`   // the last command that both have applied, as far as the sender knows
	Diverged bool  `json:"parted"` // sender and receiver have applied different entries
	Leads    bool  `json:"leads"`

	Told  bool           `json:"told"`  // the sender has had a handshake from the receiver since starting, so Met is valid
	Met   nodeid.Meeting `json:"met"`   // the receiver's run ID and applied index as recorded by the sender
	Knows string         `json:"knows"` // echoes the sender's run ID as recorded by the receiver, confirming that it is on the sender's disk

	Rival     string `json:"rival"`  // address of another live node with a copy of the receiver's data directory
	EndsOther bool   `json:"second"` // the receiver is a clone of the sender and started later, so it must exit
}

func (h handshake) receiver() string { return h.To }

// RolledBackError is the fatal error of a node whose disk was reverted to an earlier state. After a restart it joins
// under a new server ID, to which its earlier votes and acknowledgements do not apply.
type RolledBackError struct {
	Why    string // the evidence for the rollback
	Server string // the node's new server ID
}

func (e *RolledBackError) Error() string {
	return fmt.Sprintf("the data directory was rolled back: %s; this node no longer votes and rejoins as a new server, %s", e.Why, e.Server)
}

// handshakes is the in-memory state of the rollback detection handshakes with other servers. Config.Memory holds the
// durable part.
type handshakes struct {
	saving     sync.Mutex // serializes disk writes; acquired before mu
	mu         sync.Mutex
	known      map[string]string         // per peer: the run ID that it has recorded for this node; guarded by mu
	last       map[string]time.Time      // by server: time of the last complete handshake; guarded by mu
	suspicions map[string]struct{}       // peers whose records suggest that this node was rolled back; guarded by mu
	diverged   map[string]bool           // peers that have applied different entries than this node; guarded by mu
	applied    map[string]uint64         // per peer: the applied Raft index from its last handshake; guarded by mu
	unsaved    map[string]nodeid.Meeting // per peer: the run ID and applied index not yet persisted; guarded by mu
	earlier    map[string]bool           // per run ID of a clone: whether it started before this node; guarded by mu
	pins       map[string]string         // per peer: the Pin of its last accepted handshake; guarded by mu
	begun      time.Time
	rolledBack atomic.Bool // this node's disk was rolled back, so it no longer votes
	ended      sync.Once   // ensures that a rollback triggers only one shutdown
}

func newHandshakes() handshakes {
	return handshakes{
		known: map[string]string{}, last: map[string]time.Time{}, suspicions: map[string]struct{}{},
		diverged: map[string]bool{}, applied: map[string]uint64{}, pins: map[string]string{},
		unsaved: map[string]nodeid.Meeting{}, earlier: map[string]bool{}, begun: time.Now(),
	}
}

// HandshakeDone reports whether this process has completed a handshake with a server and is not suspected of a
// rollback, so that the two may exchange votes. It triggers a handshake if there was none.
func (m *Membership) HandshakeDone(server string) bool {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	return m.doneLocked(server) && len(m.handshakes.suspicions) == 0
}

func (m *Membership) doneLocked(server string) bool {
	_, met := m.handshakes.known[server]
	if !met {
		m.handshakeSignal.notify()
	}
	return met && !m.handshakes.rolledBack.Load()
}

// Handshake repeats the handshake with a server before requesting its vote, unless the last one was very recent. This
// is how a virtual machine that was reverted together with its memory detects the rollback.
func (m *Membership) Handshake(server string) {
	if m.gossip.Load() == nil {
		return // Raft is not running yet
	}
	if s, ok := FindServer(Servers(m.deps.Raft()), server); ok && !m.freshHandshake(server) {
		m.handshakeWith(context.Background(), server, m.addresses([]raft.Server{s})[server])
	}
}

// handshakeLoop performs a handshake with every server at startup and then every second.
func (m *Membership) handshakeLoop(ctx context.Context) {
	for {
		list := Servers(m.deps.Raft())
		var calls sync.WaitGroup
		for server, addr := range m.addresses(list) {
			if server != m.cfg.NodeID && !m.freshHandshake(server) {
				calls.Go(func() { m.handshakeWith(ctx, server, addr) })
			}
		}
		calls.Wait()
		if err := m.saveRuns(); err != nil {
			m.log.Warn("could not store the applied indexes of the other servers", "error", err)
		}
		if !Pause(ctx, m.tune.handshakeTick, m.handshakeSignal) {
			return
		}
	}
}

// handshakeWith performs a handshake with a server. After a restart it takes two round trips, because only the second
// confirms that this node has recorded the server's run ID, which the server requires before it votes.
func (m *Membership) handshakeWith(ctx context.Context, server, addr string) {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	for range 2 {
		own, reply := m.newHandshake(server), handshake{}
		own.ToRun = m.expectedRun(server)
		err := m.deps.Peers.Ask(ctx, addr, "meet", own, &reply)
		if refused, ok := errors.AsType[*wire.PeerError](err); ok && refused.Code == wire.CodeNoHandler {
			reply, err = handshake{Server: server, Told: true}, nil // the peer runs an older release without handshakes
		}
		if reply.Rival == m.raftAddress() && !m.accepted() {
			m.deps.Expel(ErrCopied) // for the peer, this node's host name leads to the original
			return
		}
		if reply.Rival != "" {
			m.handshakeWithCopy(ctx, reply.Rival)
			return
		}
		if err == nil && reply.Server == server {
			if m.otherRun(ctx, &reply) != "" {
				return // the peer is a clone, and is told so when it initiates a handshake
			}
			if m.diverges(&reply) {
				if own := m.newHandshake(server); own.Leads {
					_ = m.deps.Peers.Ask(ctx, addr, "meet", own, &reply) // tell the peer that it diverged from the leader; the next handshake retries on error
				}
				return
			}
			err = m.receive(&reply)
		}
		if err != nil {
			m.log.Debug("no handshake", "server", server, "error", err)
			return
		}
		if reply.Met.Run == m.run && own.Told || reply.Run == "" {
			m.noteHandshake(server)
			return
		}
	}
}

// serveHandshake handles a peer's handshake and returns this node's own.
func (m *Membership) serveHandshake(ctx context.Context, h handshake) (reply handshake, err error) {
	if h.Server == m.cfg.NodeID {
		return m.serveCopy(&h), nil
	}
	if h.ToRun != "" && h.ToRun != m.run {
		return reply, fmt.Errorf("meant for run %s of this server, this is run %s", h.ToRun, m.run)
	}
	if rival := m.otherRun(ctx, &h); rival != "" {
		return handshake{To: h.Server, Server: m.cfg.NodeID, Rival: rival}, nil
	}
	if !m.diverges(&h) {
		err := m.receive(&h)
		if err != nil && !errors.Is(err, errSuspected) {
			return reply, err
		}
		if err == nil && h.Met.Run == m.run {
			m.noteHandshake(h.Server)
		}
	}
	return m.newHandshake(h.Server), nil
}

// noteHandshake records the time of a completed handshake, after which each side knows the other's run ID.
func (m *Membership) noteHandshake(server string) {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	m.handshakes.last[server] = time.Now()
}

// freshHandshake reports whether a handshake with server completed within the last half handshakeTick.
func (m *Membership) freshHandshake(server string) bool {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	return time.Since(m.handshakes.last[server]) < m.tune.handshakeTick/2
}

// newHandshake builds this node's handshake message for a server. While this node suspects that it was rolled back, it
// omits its stored record of the receiver, but still includes its applied state so that divergence can be detected.
func (m *Membership) newHandshake(server string) handshake {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	h := handshake{
		To: server, Server: m.cfg.NodeID, Run: m.run, Raft: m.raftAddress(), Applied: m.appliedIndex(),
		Since: int64(time.Since(m.handshakes.begun)), Knows: m.handshakes.known[server],
		Diverged: m.handshakes.diverged[server], Leads: m.deps.Raft().State() == raft.Leader, Standby: m.cfg.Standby, Zone: m.cfg.Zone,
		Gossip: m.GossipAddress(), Pin: m.run,
	}
	through := h.Applied
	applied, heard := m.handshakes.applied[server]
	if heard {
		through = min(through, applied)
	}
	if heard && len(m.handshakes.suspicions) == 0 {
		h.Told, h.Met = true, m.metLocked(server)
	}
	h.Last = m.lastEntry(through)
	return h
}

// metLocked returns the recorded run ID and applied index of a server, preferring values that are not yet persisted.
func (m *Membership) metLocked(server string) nodeid.Meeting {
	if now, ok := m.handshakes.unsaved[server]; ok {
		return now
	}
	return m.cfg.Memory.Met(server)
}

// contradiction describes what a server's record of this node has that the data directory lacks, or returns "".
func (m *Membership) contradiction(server string, met nodeid.Meeting) string {
	last := max(m.deps.Raft().LastIndex(), m.appliedIndex())
	switch {
	case met.Run != "" && !m.cfg.Memory.Knows(met.Run):
		return fmt.Sprintf("%s recorded a start of this node (%s) that the directory lacks", nodeid.Of(server), met.Run)
	case met.Reached > last:
		return fmt.Sprintf("%s knows that this node had applied entry %d, and its log ends at %d", nodeid.Of(server), met.Reached, last)
	}
	return ""
}

// receive checks a handshake for evidence that this node was rolled back, and then records the sender's run ID and
// applied index.
func (m *Membership) receive(h *handshake) error {
	if why := m.contradiction(h.Server, h.Met); h.Told && why != "" {
		return m.suspectRollback(h.Server, why, h.Met.Raft)
	}
	m.handshakes.mu.Lock()
	if h.Told {
		m.handshakes.known[h.Server] = h.Met.Run
	}
	before := m.metLocked(h.Server)
	known := before.Run == "" || before.Run == h.Run || before.Run == h.Knows
	if h.Run == "" || !known {
		m.handshakes.mu.Unlock()
		return nil
	}
	now := nodeid.Meeting{
		Run: h.Run, Reached: max(before.Reached, h.Applied), Standby: h.Standby, Zone: h.Zone, Raft: h.Raft, From: m.cfg.place(),
		Join: strings.Join(m.cfg.Join, " "),
	}
	m.handshakes.unsaved[h.Server] = now
	m.handshakes.pins[h.Server] = h.Pin
	m.handshakes.mu.Unlock()
	if before.Run == now.Run && before.From == now.From {
		return nil // only the applied index changed, and handshakeLoop persists that later
	}
	return m.saveRuns()
}

// saveRuns persists the peers' run IDs and applied indexes that changed since the last call.
func (m *Membership) saveRuns() error {
	m.handshakes.saving.Lock() // keeps a concurrent call from overwriting newer values with older ones
	defer m.handshakes.saving.Unlock()
	m.handshakes.mu.Lock()
	met := maps.Clone(m.handshakes.unsaved)
	m.handshakes.mu.Unlock()
	if len(met) == 0 {
		return nil
	}
	if err := m.cfg.Memory.Meet(met); err != nil {
		return err
	}
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	maps.DeleteFunc(m.handshakes.unsaved, func(server string, now nodeid.Meeting) bool { return met[server] == now })
	return nil
}

// errSuspected indicates that this node's disk may have been rolled back.
var errSuspected = errors.New("this node may have been rolled back, and does not vote until that is clear")

// suspectRollback records that a peer's record contradicts this node's disk, and shuts this node down if the suspicion
// remains after two handshake intervals. The delay lets diverges clear the suspicion if the peer belongs to a diverged
// history. ranAt is the Raft address in that record.
func (m *Membership) suspectRollback(server, why, ranAt string) error {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	if _, doubted := m.handshakes.suspicions[server]; !doubted {
		m.handshakes.suspicions[server] = struct{}{}
		time.AfterFunc(2*m.tune.handshakeTick, func() {
			m.handshakes.mu.Lock()
			_, still := m.handshakes.suspicions[server]
			m.handshakes.mu.Unlock()
			if still && !m.closed.Load() {
				m.outdated(why, ranAt)
			}
		})
	}
	return errSuspected
}

// rolledBack stores a new server ID for the next start and shuts this node down.
func (m *Membership) rolledBack(why string) {
	err := &RolledBackError{Why: why, Server: nodeid.NewServer(m.cfg.NodeID)}
	m.handshakes.rolledBack.Store(true)
	m.handshakes.ended.Do(func() {
		if renewed := m.cfg.Memory.Renew(err.Server); renewed != nil {
			m.deps.Expel(errors.Join(err, renewed))
			return
		}
		m.deps.Expel(err)
	})
}
