package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/cluster/wire"
)

// Nodes can be downgraded one by one until the cluster version is raised. That happens automatically once all nodes
// have supported the next version for a while, unless an operator has placed a hold. Earlier cluster versions have no
// event for either fact, so each node stores both on its own disk and reports them in every status poll. The leader
// uses the shortest duration that any node reports, and honours a hold that any node knows about.

// upgradeNote is the state of a cluster version upgrade that a node persists.
type upgradeNote struct {
	Knows uint32    `json:"knows,omitempty"` // newest cluster version that all servers support
	Since time.Time `json:"since,omitzero"`  // since when all servers have supported version Knows
	// Term is the Raft term when the note was last updated. A different term at startup suggests that the node ran an
	// older release meanwhile, which a single node cannot otherwise detect, so the upgrade delay restarts.
	Term uint64 `json:"term,omitempty"`
	upgradeHold
}

// upgradeReport is the form of upgradeNote that a node sends in status responses.
type upgradeReport struct {
	Knows uint32        `json:"knows"`
	For   time.Duration `json:"known_for"`
	upgradeHold
}

// lasts returns how long all servers have supported the given cluster version.
func (n upgradeReport) lasts(version uint32) time.Duration {
	if n.Knows < version {
		return 0
	}
	return n.For
}

// upgrade tracks a node's state of a pending cluster version upgrade.
type upgrade struct {
	memory  Memory
	now     func() time.Time
	raising sync.Mutex // serializes raising the cluster version with placing a hold

	mu   sync.Mutex
	note upgradeNote // guarded by mu
}

// begin loads the upgrade state at startup. If the Raft term has changed since it was stored, only the hold is kept.
func (u *upgrade) begin(term uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if json.Unmarshal(u.memory.Upgrade(), &u.note) != nil {
		u.note = upgradeNote{}
	}
	if u.note.Term != term {
		u.note = upgradeNote{upgradeHold: u.note.upgradeHold, Term: term}
	}
}

func (u *upgrade) report() upgradeReport {
	u.mu.Lock()
	defer u.mu.Unlock()
	n := upgradeReport{Knows: u.note.Knows, upgradeHold: u.note.upgradeHold}
	if n.Knows > 0 {
		n.For = max(0, u.now().Sub(u.note.Since))
	}
	return n
}

// change applies f to the upgrade state, and persists the result if durable is set or the hold has changed.
func (u *upgrade) change(durable bool, f func(n *upgradeNote)) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	next := u.note
	f(&next)
	if next == u.note {
		return nil
	}
	if durable || next.upgradeHold != u.note.upgradeHold {
		b, err := json.Marshal(next)
		if err == nil {
			err = u.memory.SetUpgrade(b)
		}
		if err != nil {
			return fmt.Errorf("store the state of an upgrade: %w", err)
		}
	}
	u.note = next
	return nil
}

// followUpgrade updates, from a status poll, since when all servers have supported a version. A node with no record
// adopts the time that its peers report. A node that observes the change itself uses the current time, because a
// temporarily downgraded peer may still report a stale one.
func (m *Membership) followUpgrade(seen poll) {
	knows := uint32(newestClusterVersion)
	for _, s := range seen.servers {
		if m.longAway(s) {
			continue
		}
		i, ok := m.roster.get(string(s.ID))
		if !ok {
			return // gossip has not reported this server's supported versions yet
		}
		knows = min(knows, i.Forms[1])
	}
	since := m.clock.mono()
	reported := false
	for id, a := range seen.answers {
		if id != m.cfg.NodeID && a.Upgrade.Knows == knows {
			if begun := a.at.Add(-a.Upgrade.For); !reported || begun.After(since) {
				since, reported = begun, true
			}
		}
	}
	pending := m.deps.Log.ClusterVersion() < newestClusterVersion
	if err := m.upgrade.change(pending, func(n *upgradeNote) {
		n.Term = m.deps.Raft().CurrentTerm()
		n.upgradeHold = n.merged(seen)
		switch {
		case n.Knows == 0:
			n.Knows, n.Since = knows, since
		case n.Knows != knows:
			n.Knows, n.Since = knows, m.clock.mono()
		}
	}); err != nil {
		m.log.Warn("could not store the upgrade state", "error", err)
	}
}

// upgradeCall is the request body of the upgrade RPC.
type upgradeCall struct {
	asker
	Hold bool `json:"hold"`
}

// Upgrade raises the cluster version immediately. If hold is set, it instead suspends upgrades until it is called
// without hold. It may be called on any node. A hold stored on one server is sufficient, because a leader polls all
// servers before it raises the version.
func (m *Membership) Upgrade(ctx context.Context, hold bool) error {
	if !hold {
		return m.retry(ctx, func() error {
			return atLeader(ctx, m, "upgrade", upgradeCall{asker: askerOf(ctx)}, m.upgradeHere)
		})
	}
	if err := m.holdHere(); err != nil {
		return err
	}
	return m.retry(ctx, func() error {
		if _, leader := m.deps.Raft().LeaderWithID(); leader == "" {
			return nil
		}
		// Also send the hold to the leader, which may have already polled this node and be about to raise the version.
		err := atLeader(ctx, m, "upgrade", upgradeCall{Hold: true}, m.upgradeHere)
		if errors.Is(err, wire.ErrNotPossible) {
			return nil // the leader runs an older release, so it cannot raise the version anyway
		}
		return err
	})
}

// upgradeHere executes an upgrade request on the leader. It records a hold, or raises the cluster version to the newest
// that this binary supports.
func (m *Membership) upgradeHere(ctx context.Context, call upgradeCall) error {
	if call.Hold {
		return m.holdHere()
	}
	m.upgrade.raising.Lock()
	defer m.upgrade.raising.Unlock()
	for begun := time.Now(); ; {
		seen := m.pollAll(ctx)
		next := m.nextRise(seen)
		if next.to == 0 {
			return m.liftHold(ctx, seen)
		}
		if next.busy && time.Since(begun) < m.tune.change && Pause(ctx, m.tune.busyTick, nil) {
			continue
		}
		if len(next.lacks) > 0 {
			slices.Sort(next.lacks)
			return wire.NotPossible("cluster version %d needs all nodes: %s must run, with a release that supports it", next.to, strings.Join(next.lacks, ", "))
		}
		if err := m.raise(ctx, next.to); err != nil {
			return err
		}
	}
}
