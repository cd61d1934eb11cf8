package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// A disaster recovery creates a successor log, which risks a split brain: the old cluster's voters may return, or an
// operator may have recovered several nodes separately. Nodes that cannot reach each other cannot detect this. Nodes
// that detect it reject appends until an operator chooses one log. Of two recovered logs, one that a majority has
// joined keeps serving, so that a mistaken recovery cannot stop it. If majorities have joined both, the earlier one does.

// succession records that a standby of this cluster was recovered as a new cluster with the given log ID.
type succession struct{ server, log string }

// noteSuccession detects whether a standby was recovered as a new cluster. That state lasts until the standby is
// removed or rejoins this log. Voters are ignored, so that a restore on the wrong machine cannot stop the rest of the
// cluster.
func (m *Membership) noteSuccession(seen poll) {
	if known := m.succeeded.Load(); known != nil {
		_, listed := FindServer(seen.servers, known.server)
		if _, answers := seen.answers[known.server]; answers || !listed {
			m.succeeded.Store(nil)
		}
	}
	for _, s := range seen.servers {
		callErr := m.lastAnswer(string(s.ID)).why
		if past, ok := errors.AsType[*wire.PastError](callErr); ok && m.isFar(s) {
			m.succeeded.Store(&succession{string(s.ID), past.Log})
		}
	}
}

// rejoinAdvice tells the operator how a node of a superseded log joins the successor without losing events.
const rejoinAdvice = "This node may have acknowledged events that the recovered log lacks: stop it, save them with 'cairn export --data', " +
	"move the contents of its data directory into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead), and start it to join that log"

// Superseded returns an error if this node knows that a standby of its cluster was recovered as a new log. It does not
// block.
func (m *Membership) Superseded() error {
	s := m.succeeded.Load()
	if s == nil {
		return nil
	}
	return unjoinedError(fmt.Sprintf("this log accepts no appends or linearizable reads, because its standby %[1]s was recovered as log %[2]s. %[3]s "+
		"(docs/recovery.md#lost-a-region). If no application has used the recovered log, 'cairn cluster remove %[1]s --pin --node ADDRESS' keeps "+
		"this one instead; use this node's own address, because proxies skip nodes that fail /readyz",
		nodeid.Of(s.server), s.log, rejoinAdvice))
}

// rivalry returns an error if this node must reject appends because a recovery or restore created a competing log.
func (m *Membership) rivalry() error {
	if err := m.Superseded(); err != nil {
		return err
	}
	if siblings := m.siblings(); len(siblings) > 0 {
		return unjoinedError(fmt.Sprintf("this log accepts no appends, because the old one was also recovered or restored on %s: each log may have events that "+
			"the others lack, so keep one, and export the others before you move their data aside (docs/recovery.md#two-clusters-met)", strings.Join(siblings, ", ")))
	}
	return nil
}

// Rival is a former peer that continues the old log as another log than this node's.
type Rival struct {
	Node string
	wire.PastError
}

// outranks reports whether the recovered log own must yield to r although a majority has joined it. Since release 0.7,
// recoveries and restores create version 7 UUIDs, which sort by time.
func (r Rival) outranks(own string) bool {
	id, err := uuid.Parse(r.Log)
	return r.Joined && err == nil && id.Version() == 7 && r.Log < own
}

// MajorityJoined reports whether a majority of the intended voters have joined this log, and have a leader. Without one,
// the node may be the remnant of an abandoned recovery. It does not block.
func (m *Membership) MajorityJoined() bool {
	r := m.deps.Raft()
	if r == nil {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader != "" && !m.lacksMajority()
}

// rivalTicks is how long an outranking rival is remembered, so that a lost call or its elections do not let both logs serve.
const rivalTicks = 10

// rivalsLoop contacts the former peers of a recovered node, because -join may name none of them. Its first round ends
// before the node can elect itself.
func (m *Membership) rivalsLoop(ctx context.Context) {
	joined := false                 // stays true if the operator raises the intended size
	until := map[string]time.Time{} // by node ID
	ancestors := m.deps.Log.Ancestors()
	if m.cfg.Rivals == nil || len(ancestors) == 0 {
		return
	}

	warned := false
	for {
		round, cancel := context.WithTimeout(ctx, m.tune.call)
		found, err := m.cfg.Rivals(round, ancestors[len(ancestors)-1].Log, m.skipsFormer)
		cancel()
		if err != nil && !warned {
			m.log.Warn("cannot contact the former peers", "error", err, "hint", "make sure that none of them was recovered too")
		}
		warned = err != nil
		joined = joined || !m.lacksMajority()
		now := m.clock.mono()
		for _, r := range found {
			if r.outranks(m.deps.Log.LogID()) {
				until[r.Node] = now.Add(rivalTicks * m.tune.leaderTick)
			} else if !joined {
				until[r.Node] = now
			}
		}
		maps.DeleteFunc(until, func(_ string, t time.Time) bool { return t.Before(now) })
		ids := slices.Sorted(maps.Keys(until))
		m.rivals.Store(&ids)
		if !Pause(ctx, m.tune.leaderTick, nil) {
			return
		}
	}
}

// skipsFormer reports whether the search for rivals omits a former peer: it has rejoined, or this node is set up as a copy, with
// another Raft address and another -join than when they met. A node that has merely moved must still find its rivals.
func (m *Membership) skipsFormer(s raft.Server) bool {
	met := m.cfg.Memory.Met(string(s.ID))
	moved := met.From != "" && raftOf(met.From) != m.raftAddress()
	return m.servesAt(s.Address) || moved && m.replacedJoin(met)
}

// servesAt reports whether a live node of this log has the given Raft address, as a former peer does once it has rejoined.
func (m *Membership) servesAt(address raft.ServerAddress) bool {
	return slices.ContainsFunc(m.roster.alive(), func(i instance) bool { return i.Raft == string(address) })
}

// noteRivals collects the rivals that other members have found. Only the recovered node knows its former peers, and it may
// not be the leader.
func (m *Membership) noteRivals(seen poll) {
	var ids []string
	for _, s := range seen.servers {
		a := m.lastAnswer(string(s.ID))
		if a.ID != m.cfg.NodeID && m.clock.mono().Sub(a.at) < rivalTicks*m.tune.leaderTick {
			ids = append(ids, a.Rivals...)
		}
	}
	m.reported.Store(&ids)
}

func loadIDs(p *atomic.Pointer[[]string]) []string {
	if ids := p.Load(); ids != nil {
		return *ids
	}
	return nil
}

// siblings returns the former peers and gossip members to which this log yields. Their logs were restored or recovered from
// the same parent as this one.
func (m *Membership) siblings() []string {
	ids := slices.Concat(loadIDs(&m.rivals), loadIDs(&m.reported))
	for _, i := range m.roster.state.Load().strangers {
		if i.Parent != "" && i.Parent == m.parent() && m.lacksMajority() {
			ids = append(ids, nodeid.Of(i.ID))
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// otherLogs returns a problem for each gossip member that has another log. That log may be the real one, if a majority of the
// nodes lost their disks and formed a new cluster.
func (m *Membership) otherLogs() (problems []health.Problem) {
	for _, i := range m.roster.state.Load().strangers {
		node := nodeid.Of(i.ID)
		detail := fmt.Sprintf("%s has another log, %s: delete no data, and see docs/recovery.md#two-clusters-met", node, i.LogID)
		problems = append(problems, health.Problem{Kind: "gossip", Nodes: []string{node}, Detail: detail})
	}
	return problems
}

// parent returns the ID of the log from which this one was restored or recovered, or "" if there is none. It keeps only
// the last 12 characters, because gossip metadata is limited in size.
func (m *Membership) parent() string {
	ancestors := m.deps.Log.Ancestors()
	if len(ancestors) == 0 {
		return ""
	}
	id := ancestors[len(ancestors)-1].Log
	return id[max(0, len(id)-12):]
}
