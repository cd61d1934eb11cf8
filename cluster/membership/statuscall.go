package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/nodeid"
	"cairn/internal/space"
)

// This file implements both sides of the status RPC, and keeps each server's last response.

// statusRequest asks a node for its status.
type statusRequest struct {
	ID       string `json:"id"`       // ID of the requesting node
	Standbys bool   `json:"standbys"` // the requester's release knows not to promote standbys
}

// peerStatus is a node's response to the status RPC.
type peerStatus struct {
	ID      string `json:"id"`
	Run     string `json:"run"`
	HTTP    string `json:"http"`
	Gossip  string `json:"gossip"`
	Version string `json:"version"`
	Standby bool   `json:"standby,omitzero"`
	Clock   int64  `json:"clock"` // wall clock in Unix nanoseconds
	LogID   string `json:"log_id"`

	Ancestors []event.Ancestor `json:"ancestors,omitempty"` // logs from which this log was restored or recovered
	Rivals    []string         `json:"rivals,omitempty"`    // IDs of the responder's former peers to which this log yields
	Veto      string           `json:"veto,omitzero"`       // the objection of the responder's Config.MayAppend

	Term      uint64   `json:"term"`
	LastIndex uint64   `json:"last_index"`
	Applied   uint64   `json:"applied"`  // Raft index handed to the state machine
	Command   uint64   `json:"command"`  // Raft index of the last command applied
	Position  uint64   `json:"position"` // last position applied
	Servers   []string `json:"servers"`  // server IDs in the responder's Raft configuration

	Removed bool `json:"removed"` // the responder's log records the requester's removal
	Voter   bool `json:"voter"`   // the requester is a voter in the responder's configuration
	Unmet   bool `json:"unmet"`   // the responder has no handshake with the requester, so it rejects its votes and entries

	Met nodeid.Meeting `json:"met,omitzero"` // the responder's record of the requester

	Zone       string `json:"zone,omitzero"`
	LeaderZone string `json:"leader_zone,omitzero"`
	ZoneNotice string `json:"zone_notice,omitzero"` // why the responder leads although it is outside the leader zone
	Stopping   bool   `json:"stopping,omitzero"`    // the responder has begun to shut down

	Upgrade upgradeReport `json:"upgrade"`

	Room      space.Room `json:"room,omitzero"`       // the responder's free disk space
	NoEntries bool       `json:"no_entries,omitzero"` // the responder rejects entries because its disk is full
	Archive   *Archive   `json:"archive,omitzero"`

	CertificateExpires time.Time     `json:"certificate_expires,omitzero"`
	FailingTasks       []TaskFailure `json:"failing_tasks,omitzero"`
}

// serveStatus handles the status RPC.
func (m *Membership) serveStatus(q statusRequest) (peerStatus, error) {
	s, err := m.ownStatus(q.ID)
	s.Unmet = s.Unmet || s.Standby && !q.Standbys // keeps older releases from promoting a standby; see standby.go
	met := m.cfg.Memory.Met(q.ID)
	s.Met = nodeid.Meeting{Run: met.Run, Reached: met.Reached}
	return s, err
}

// ownStatus returns this node's status as reported to the node with ID asker.
func (m *Membership) ownStatus(asker string) (peerStatus, error) {
	r := m.deps.Raft()
	if r == nil {
		return peerStatus{}, errNotReady
	}
	s := peerStatus{
		ID:        m.cfg.NodeID,
		Run:       m.run,
		HTTP:      m.cfg.HTTP,
		Gossip:    m.GossipAddress(),
		Version:   m.cfg.Version,
		Standby:   m.cfg.Standby,
		LogID:     m.LogID(),
		Ancestors: m.deps.Log.Ancestors(),
		Rivals:    loadIDs(&m.rivals),
		Term:      r.CurrentTerm(),
		LastIndex: r.LastIndex(),
		Applied:   r.AppliedIndex(),
		Removed:   m.deps.Log.Removed(asker),
		Unmet:     asker != m.cfg.NodeID && !m.HandshakeDone(asker),
		Upgrade:   m.upgrade.report(),
		Room:      m.cfg.Room(),
		NoEntries: !m.AcceptsEntries(),

		Zone:       m.cfg.Zone,
		LeaderZone: m.cfg.LeaderZone,
		Stopping:   m.deps.Stopping(),
	}
	s.ZoneNotice = m.preference.report()
	s.Command, s.Position = m.deps.Log.Applied()
	if m.cfg.MayAppend != nil {
		if err := m.cfg.MayAppend(false); err != nil {
			s.Veto = err.Error()
		}
	}
	if m.cfg.Archive != nil {
		s.Archive = m.cfg.Archive()
	}
	if m.cfg.CertificateExpires != nil {
		s.CertificateExpires = m.cfg.CertificateExpires()
	}
	if m.cfg.FailingTasks != nil {
		s.FailingTasks = m.cfg.FailingTasks()
	}
	list := Servers(r)
	for _, server := range list {
		s.Servers = append(s.Servers, string(server.ID))
	}
	s.Voter = slices.Contains(voters(list), asker)
	s.Clock = m.clock.now().UnixNano() // read last, so that it is as accurate as possible
	return s, nil
}

// askStatus asks the node at a Raft address for its status.
func (m *Membership) askStatus(ctx context.Context, addr string) (peerStatus, error) {
	var s peerStatus
	err := m.deps.Peers.Ask(ctx, addr, "status", statusRequest{ID: m.cfg.NodeID, Standbys: true}, &s)
	return s, err
}

// answer is a peer's status response together with metadata about the RPC.
type answer struct {
	peerStatus
	at   time.Time     // when the response arrived
	gone bool          // a later RPC failed without timing out: nothing, or another node, was at the address
	why  error         // the RPC error, if gone is set
	trip time.Duration // round-trip time
	had  uint64        // this node's last position before the call

	caughtUpIndex uint64 // health's threshold from before the call, so that a slow poll does not count as lag
}

func (a answer) sent() time.Time { return a.at.Add(-a.trip) }

// askAll sends concurrent status RPCs to addrs, which maps IDs to Raft addresses and may include this node. It returns
// the responses that arrive in time.
func (m *Membership) askAll(ctx context.Context, addrs map[string]string, within time.Duration) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var mu sync.Mutex
	answers := make(map[string]answer, len(addrs))
	before := answer{caughtUpIndex: m.deps.Health().CaughtUpIndex()}
	_, before.had = m.deps.Log.Applied()
	var calls sync.WaitGroup
	for id, addr := range addrs {
		calls.Go(func() {
			a := before
			sent := m.clock.mono()
			var err error
			if id == m.cfg.NodeID {
				a.peerStatus, err = m.ownStatus(id)
			} else if addr == wire.NoAddress {
				err = wire.ErrNoAddress
			} else {
				a.peerStatus, err = m.askStatus(ctx, addr)
			}
			a.at = m.clock.mono()
			a.trip = a.at.Sub(sent)
			if err == nil && a.ID != id {
				err = otherServerError(id, a.ID, addr)
			}
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[id] = a
			} else if ctx.Err() == nil {
				m.noteFailure(id, sent, err)
			}
		})
	}
	calls.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, a := range answers {
		if !a.sent().Before(m.seen[id].sent()) { // a slow poll must not replace the result of a later one
			m.seen[id] = a
		}
	}
	return answers
}

// otherServerError describes that server found, rather than server id, responded at addr.
func otherServerError(id, found, addr string) error {
	if nodeid.Of(id) == nodeid.Of(found) {
		return errors.New("its disk was emptied or rolled back, so it has joined as a new server")
	}
	return fmt.Errorf("another node is at %s", addr)
}

// noteFailure records that a status RPC failed or reached the wrong node. Unlike a timeout, this marks the node as dead
// immediately, unless it has responded to another RPC since this one began.
func (m *Membership) noteFailure(id string, asked time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last := m.seen[id]; last.at.Before(asked) {
		last.at = time.Time{}
		last.gone = true
		last.why = err
		m.seen[id] = last
	}
}

// lastAnswer returns the last status response of a server, or the zero value.
func (m *Membership) lastAnswer(id string) answer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen[id]
}

// addresses returns the Raft addresses of servers by id.
func (m *Membership) addresses(list []raft.Server) map[string]string {
	addrs := make(map[string]string, len(list))
	for _, s := range list {
		known, _ := m.Address(s.ID)
		addrs[string(s.ID)] = string(known)
	}
	return addrs
}
