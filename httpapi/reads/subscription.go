package reads

import "cairn/event"

// subscription is the hub's record of a subscriber that is up to date. The hub changes it while it
// holds its lock for writing. The subscriber changes it while it holds that lock for reading, so
// that the hub can't change it at the same time.
type subscription struct {
	filter event.Filter
	least  uint64        // lowest version that is sent of events of its stream; 0 = all
	keys   []wakeKey     // see keysOf
	after  uint64        // events up to here are handled
	dirty  bool          // there is an event for it at position from or above
	from   uint64        // if dirty
	wake   chan struct{} // has a token when it became dirty
}

func (s *subscription) matches(e *event.Event) bool {
	return e.Position > s.after && e.Version >= s.least && s.filter.Matches(e)
}

// wakeKey is a property by which the hub finds the subscribers that may want an event.
type wakeKey struct {
	kind keyKind
	text string
}

type keyKind uint8

const (
	byStream keyKind = iota
	byCategory
	byType
	byTag
	byAttribute // the first of event.Attributes; the others follow
)

// keysOf returns keys such that every event that f matches has at least one of them, or nil if there
// are none.
func keysOf(f *event.Filter) []wakeKey {
	if f.Stream != "" {
		return []wakeKey{{byStream, f.Stream}}
	}
	for i, text := range f.Attributes() {
		if *text != "" {
			return []wakeKey{{byAttribute + keyKind(i), *text}}
		}
	}
	var keys []wakeKey
	for _, stream := range f.Query.Streams {
		keys = append(keys, wakeKey{byStream, stream})
	}
	switch {
	case len(keys) > 0:
		return keys
	case f.Query.Category != "":
		return []wakeKey{{byCategory, f.Query.Category}}
	}
	for _, item := range f.Query.Items {
		switch {
		case len(item.Tags) > 0:
			keys = append(keys, wakeKey{byTag, item.Tags[0]})
		case len(item.Types) > 0:
			for _, t := range item.Types {
				keys = append(keys, wakeKey{byType, t})
			}
		default:
			return nil
		}
	}
	if len(keys) == 0 && f.Category != "" {
		keys = append(keys, wakeKey{byCategory, f.Category})
	}
	return keys
}

// position returns the position up to which s has everything.
func (h *hub) position(s *subscription) uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s.dirty {
		return max(s.after, s.from-1)
	}
	s.after = max(s.after, h.seen)
	return s.after
}

// gathered is the result of gather.
type gathered struct {
	events        []*recent
	state         gatherState
	from, through uint64 // if behind
}

type gatherState uint8

const (
	upToDate gatherState = iota // there is nothing more
	more                        // there may be more
	behind                      // the hub no longer has all events: read [from, through] from the log and call readThrough
)

// gather appends to into the events for which s was woken, about as many as fit into a chunk. They
// count as handled, unless putBack is called. The caller works on them without the lock, because an
// upcast may take long.
func (h *hub) gather(s *subscription, into []*recent) gathered {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if !s.dirty || s.from > h.seen {
		s.dirty = false
		s.after = max(s.after, h.seen)
		return gathered{state: upToDate}
	}
	if len(h.ring) == 0 || h.asOf != h.erased() || h.ring[0].event.Position > s.from {
		return gathered{state: behind, from: s.from, through: h.seen}
	}
	size, deleted := 0, h.deleted()
	for _, r := range h.ring[s.from-h.ring[0].event.Position:] {
		if s.matches(&r.event) && !deleted.Deleted(r.event.Position) {
			if size += r.event.JSONSize(); size > followChunk && len(into) > 0 {
				return gathered{events: into, state: more}
			}
			into = append(into, r)
		}
		s.after, s.from = r.event.Position, r.event.Position+1
		if r.event.Stream == event.StreamTypes { // s may need another filter for what follows
			return gathered{events: into, state: more}
		}
	}
	s.dirty = false
	return gathered{events: into, state: upToDate}
}

// putBack says that s has not handled the events at from and above that it gathered.
func (h *hub) putBack(s *subscription, from uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s.after, s.from, s.dirty = from-1, from, true
}

// readThrough says that s has read everything up to after from the log.
func (h *hub) readThrough(s *subscription, after uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s.after, s.from = after, after+1
}
