package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// Detecting cloned data directories. Two processes that run from copies of one data directory have the same server ID.
// Raft must never talk to both, or one voter could vote twice. So while the recorded run (process start) of a server is
// alive, other nodes refuse handshakes from a different run of that server at another address. They return the first
// run's address instead, and the two clones perform a handshake with each other.
//
// The clone that started later must exit. Only the one with the smaller run ID makes that decision. If both decided,
// network delay could skew the uptimes that they compare, and both might exit.

// ErrCopied is the fatal error of a node whose data directory is a clone of a running node's.
var ErrCopied = errors.New("another node runs with a copy of this data directory, and started earlier: keep that one running, move the contents of this directory into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead), and start this node again")

// otherRun detects whether the sender of h is a clone. If the previously recorded run of that server is still alive,
// it returns that run's address. Otherwise it returns "".
func (m *Membership) otherRun(ctx context.Context, h *handshake) string {
	m.handshakes.mu.Lock()
	before := m.metLocked(h.Server)
	m.handshakes.mu.Unlock()
	if before.Run == "" || h.Run == "" || before.Run == h.Run {
		return ""
	}
	var at []string
	if m.trusts(before) {
		at = append(at, before.Raft)
	}
	// The sender's own address normally leads to the sender, but a clone on another machine can have its original's host name.
	otherMachine := false
	chosen, _ := m.roster.get(h.Server)
	for _, i := range append([]instance{chosen}, m.roster.duplicates()[h.Server]...) {
		at = append(at, i.Raft)
		if i.alive && i.Run == before.Run {
			otherMachine = h.Gossip != "" && h.Gossip != i.gossip
		}
	}
	slices.Sort(at)
	limit := m.tune.call
	if otherMachine && before.Raft == h.Raft {
		limit /= 3 // a restarted pod's name may still lead to its dead IP address, and both rounds of its handshake must finish
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, addr := range slices.Compact(at) {
		if addr == "" || addr == h.Raft && !otherMachine {
			continue
		}
		if s, err := m.askStatus(ctx, addr); err == nil && s.ID == h.Server && s.Run == before.Run {
			return addr
		}
	}
	return ""
}

// handshakeWithCopy contacts another live node with this server's ID, to determine which of the two must exit.
func (m *Membership) handshakeWithCopy(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	own := m.newHandshake(m.cfg.NodeID)
	for range 2 {
		var other handshake
		if err := m.deps.Peers.Ask(ctx, addr, "meet", own, &other); err != nil || other.Server != m.cfg.NodeID || other.Run == m.run {
			return
		}
		switch {
		case other.EndsOther, m.mustDecide(&other) && m.startedEarlier(&other):
			m.deps.Expel(ErrCopied)
			return
		case !m.mustDecide(&other):
			return // the clone has decided to exit, so this node keeps running
		}
		own.EndsOther = true
	}
}

// serveCopy handles a handshake from a node with this server's ID, and determines which of the two must exit.
func (m *Membership) serveCopy(h *handshake) handshake {
	reply := m.newHandshake(m.cfg.NodeID)
	switch {
	case h.Run == m.run: // the handshake came from this very process
	case h.EndsOther, m.mustDecide(h) && m.startedEarlier(h):
		m.deps.Expel(ErrCopied)
	case m.mustDecide(h):
		reply.EndsOther = true
	}
	return reply
}

// mustDecide reports whether this node, rather than its clone, decides which of the two exits.
func (m *Membership) mustDecide(other *handshake) bool { return m.run < other.Run }

// startedEarlier reports whether the clone started before this node. The first result is cached, because network delay
// could make a second comparison of uptimes come out differently.
func (m *Membership) startedEarlier(other *handshake) bool {
	m.handshakes.mu.Lock()
	defer m.handshakes.mu.Unlock()
	earlier, decided := m.handshakes.earlier[other.Run]
	if !decided {
		earlier = other.Since > int64(time.Since(m.handshakes.begun))
		m.handshakes.earlier[other.Run] = earlier
	}
	return earlier
}

// outdatedCopyError is the fatal error of a copy whose original has run since, even if it does not respond now. It matches ErrCopied.
type outdatedCopyError struct{ why, original string }

func (e *outdatedCopyError) Error() string {
	return fmt.Sprintf("this data directory is an outdated copy of the node at %s: %s. To run a separate copy, list only the other copies in -join. "+
		"To replace that node, move the contents of this directory into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead), and start this node again", e.original, e.why)
}

func (e *outdatedCopyError) Unwrap() error { return ErrCopied }

// outdated shuts this node down because its server has run at the Raft address ranAt with newer data. Only a node at that
// address was rolled back and may rejoin. Peers of release 0.7 report no address, so this node's own record is then used.
func (m *Membership) outdated(why, ranAt string) {
	ranAt = cmp.Or(ranAt, raftOf(m.cfg.Memory.Met(m.cfg.NodeID).From), m.raftAddress())
	if ranAt == m.raftAddress() {
		m.rolledBack(why)
		return
	}
	m.handshakes.rolledBack.Store(true)
	m.handshakes.ended.Do(func() { m.deps.Expel(&outdatedCopyError{why, ranAt}) })
}

var errCopiedCluster = errors.New("the nodes there are a copy of this cluster, or its original: list only this cluster's nodes in -join")

// NotifyMerge runs on both sides of a join. It keeps two separate gossip groups apart if one server is alive in both, on
// different machines. If that server has merely restarted, a later join succeeds, once its old run is known to be dead. A lone
// node is admitted, because that is the usual restart, and the handshake detects a lone clone.
func (e *gossipEvents) NotifyMerge(remote []*memberlist.Node) error {
	r := (*roster)(e)
	own := r.alive()
	alive, twins := 0, false
	for _, n := range remote {
		var p profile
		if n.State != memberlist.StateAlive || json.Unmarshal(n.Meta, &p) != nil {
			continue
		}
		alive++
		i, _ := r.get(p.ID)
		if !i.alive || i.LogID != p.LogID {
			continue
		}
		if i.Run == p.Run {
			return nil // the groups overlap
		}
		twins = twins || i.gossip != n.Address()
	}
	if twins && alive > 1 && len(own) > 1 {
		return errCopiedCluster
	}
	return nil
}
