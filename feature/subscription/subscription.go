package subscription

import (
	"cmp"
	"strings"

	"cairn/event"
)

// Subscription is the hub's record of a caught-up subscriber. The hub modifies it under the hub's write lock, and its
// own subscriber under the read lock, so the two never overlap.
type Subscription struct {
	filter     event.Filter
	minVersion uint64        // lowest stream version to deliver; 0 means all
	keys       []wakeKey     // keys under which the hub indexes this subscription; see keysOf
	after      uint64        // events up to this position have been processed
	dirty      bool          // a matching event may be pending at or after position from
	from       uint64        // first position with a pending event; valid only if dirty
	Wake       chan struct{} // signalled when the subscription gets pending events
}

func (s *Subscription) matches(e *event.Event) bool {
	return e.Position > s.after && e.Version >= s.minVersion && s.filter.Matches(e)
}

// wakeKey is an event property, such as a stream or tag, by which the hub indexes subscriptions.
type wakeKey struct {
	kind keyKind
	text string
}

type keyKind uint8

const (
	byStream keyKind = iota
	byCategory
	byTenant // see tenantOf
	byType
	byTag
	byAttribute // first of the kinds for event.Attributes: attribute i has the kind byAttribute+i
)

// keysOf returns index keys such that every event matching f has at least one of them. It returns nil if f cannot be
// indexed.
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

	tenant := cmp.Or(tenantOf(f.StreamPrefix), tenantOf(f.Query.StreamPrefix))
	for _, item := range f.Query.Items {
		switch {
		case len(item.Tags) > 0:
			keys = append(keys, wakeKey{byTag, item.Tags[0]})
		case tenant != "": // more selective than a type, which all tenants share
			return []wakeKey{{byTenant, tenant}}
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
	if len(keys) == 0 && tenant != "" {
		keys = append(keys, wakeKey{byTenant, tenant})
	}
	return keys
}

// tenantOf returns a stream name or prefix up to and including its first '.', or "" if it has none.
func tenantOf(name string) string { return name[:strings.IndexByte(name, '.')+1] }

// Position returns the position up to which s has processed all matching events.
func (h *Hub) Position(s *Subscription) uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s.dirty {
		return max(s.after, s.from-1)
	}
	s.after = max(s.after, h.seen)
	return s.after
}

// Batch is a batch of cached events for one subscriber, with an indication of what remains.
type Batch struct {
	Events        []*CachedEvent
	State         BatchState
	From, Through uint64 // range to read from the log if State is Behind
}

type BatchState uint8

const (
	UpToDate BatchState = iota // no more events are pending
	More                       // more events may be pending; call Gather again
	Behind                     // the events are not cached: read [From, Through] from the log and call ReadThrough
)

// Gather appends about BatchBytes of s's pending events from the cache to into. They count as processed unless PutBack
// is called. The caller converts them outside the lock, because upcasting may be slow.
func (h *Hub) Gather(s *Subscription, into []*CachedEvent) Batch {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if !s.dirty || s.from > h.seen {
		s.dirty = false
		s.after = max(s.after, h.seen)
		return Batch{State: UpToDate}
	}
	if len(h.ring) == 0 || h.asOf != h.erased() || h.ring[0].Event.Position > s.from {
		return Batch{State: Behind, From: s.from, Through: h.seen}
	}

	size := 0
	deleted := h.log.Deletions()
	firstPending := s.from - h.ring[0].Event.Position // the cache holds consecutive positions
	for _, cached := range h.ring[firstPending:] {
		if s.matches(&cached.Event) && !deleted.Deleted(cached.Event.Position) {
			size += cached.Event.JSONSize()
			if size > BatchBytes && len(into) > 0 {
				return Batch{Events: into, State: More}
			}
			into = append(into, cached)
		}
		s.after = cached.Event.Position
		s.from = cached.Event.Position + 1
		if cached.Event.Stream == event.StreamTypes { // a schema event may rename a type, so stop and let s update its filter
			return Batch{Events: into, State: More}
		}
	}
	s.dirty = false
	return Batch{Events: into, State: UpToDate}
}

// PutBack marks the events at position from and later as pending again, after Gather returned them.
func (h *Hub) PutBack(s *Subscription, from uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s.after = from - 1
	s.from = from
	s.dirty = true
}

// ReadThrough records that s has read all events up to position after directly from the log.
func (h *Hub) ReadThrough(s *Subscription, after uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	s.after = after
	s.from = after + 1
}
