package fsm

import (
	"maps"
	"sync"
	"time"

	"cairn/fsm/group"
	"cairn/fsm/removed"
)

// Idle caches the results of this node's earlier searches for events to deliver to a consumer group, so that the next
// search covers only new events. The zero value means that nothing is cached.
type Idle struct {
	match uint64 // Group.Matched when this was cached; a changed filter invalidates the cache
	// Through is the position up to which the log was searched. No event between the group's cursor and Through matches
	// the group. A rename can add types to the group without changing its filter, so searches use Searched and NoteSearched.
	Through uint64
	types   int // the number of type names for which Through holds
	// Since is a lower bound on the due times of the group's leases and retries. Without it, a search would have to
	// skip the tombstones of everything that fell due since the last savepoint.
	Since int64
	// At is the log's last position when a search found nothing to deliver and nothing due before the time Next. Ahead
	// is how far into the future that search looked.
	At    uint64
	Next  int64
	Ahead time.Duration
	// Checked is true if a search found that none of the group's parked or delayed events is deleted. Deletions is the set of
	// deletions that it checked against. New deletions cause the check to be repeated.
	Deletions *removed.Deletions
	Checked   bool
	// Attended is the group's most recent worker activity.
	Attended Attended
}

// Searched returns Through if it holds for d, which is the group's definition with all names of its types, and otherwise 0.
func (i Idle) Searched(d *group.Definition) uint64 {
	if i.types != len(d.Match.Types) { // a rename only adds names
		return 0
	}
	return i.Through
}

// NoteSearched records that no event between the group's cursor and position through matches d.
func (i *Idle) NoteSearched(d *group.Definition, through uint64) {
	i.Through = max(i.Searched(d), through)
	i.types = len(d.Match.Types)
}

// Attended summarizes the worker activity recorded in a consumer group's stream, up to a log position.
type Attended struct {
	Through uint64 // the stream was read up to this position
	Worker  string // name of the most recent named worker, or ""
	At      int64  // when Worker last leased an event or reported a result
	Last    int64  // when any worker last leased an event or reported a result
}

// idleGroups holds the cached search results of each consumer group. It is safe for concurrent use.
type idleGroups struct {
	mu sync.Mutex
	of map[uint64]Idle // guarded by mu; keyed by group.Group.Begin
}

// Idle returns this node's cached search results for a consumer group.
func (m *Machine) Idle(g *group.Group) Idle {
	m.idle.mu.Lock()
	defer m.idle.mu.Unlock()
	return m.idle.about(g)
}

// about returns the cached search results for g, or an empty value if g's event filter has changed. mu must be held.
func (i *idleGroups) about(g *group.Group) Idle {
	if known := i.of[g.Begin]; known.match == g.Matched {
		return known
	}
	return Idle{match: g.Matched}
}

// NoteIdle calls note under a lock to update the cached search results of each given consumer group. It skips deleted
// groups, and groups whose cache entry belongs to a newer event filter.
func (m *Machine) NoteIdle(note func(*Idle), some ...*group.Group) {
	groups := m.Groups()
	m.idle.mu.Lock()
	defer m.idle.mu.Unlock()
	if m.idle.of == nil {
		m.idle.of = map[uint64]Idle{}
	}
	for _, g := range some {
		if groups.Has(g.Begin) && g.Matched >= m.idle.of[g.Begin].match {
			known := m.idle.about(g)
			note(&known)
			m.idle.of[g.Begin] = known
		}
	}
	if len(m.idle.of) > groups.Count() {
		maps.DeleteFunc(m.idle.of, func(begin uint64, _ Idle) bool { return !groups.Has(begin) })
	}
}
