// Package subscription holds the state that all catch-up subscriptions of a node share. A Hub wakes subscribers for new
// events, and a LeaderWatch tells them when to use another node. Both only read, and are safe for concurrent use.
// Package httpapi/reads sends the events.
package subscription

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/fsm"
)

const (
	ringEvents = 1024    // maximum number of recent events cached for subscribers
	ringBytes  = 4 << 20 // maximum total size of the cached events
	// maxBehind is the largest backlog of new events that the hub reads itself. Beyond that it wakes every subscriber,
	// and each reads its own events through the indexes.
	maxBehind = 16 << 10
	wakeDelay = 2 * time.Millisecond // minimum interval between rounds of subscriber wake-ups
	// BatchBytes is the maximum number of bytes that a subscriber buffers before sending. A larger event is sent on its own.
	BatchBytes = 32 << 10
)

// Hub tails the log once on behalf of all subscribers and wakes a subscriber only for events that match its filter. It
// caches the newest events and their JSON encoding, so caught-up subscribers do not read the log. It is idle while
// there are no subscribers.
type Hub struct {
	log     fsm.Reader
	erased  func() uint64 // returns the position of the latest erasure
	logger  *slog.Logger
	wakeUps prometheus.Counter

	// mu guards the fields below and all subscriptions. A subscriber may modify its own subscription while holding only
	// the read lock.
	mu       sync.RWMutex
	ring     []*CachedEvent // contiguous cache of the newest events, ending at position seen; may be empty
	ringSize int            // bytes in ring
	asOf     uint64         // position of the latest erasure when ring was filled; a newer erasure invalidates ring
	seen     uint64         // subscribers have been woken for all matching events up to this position
	byKey    map[wakeKey]map[*Subscription]struct{}
	all      map[*Subscription]struct{} // subscriptions that cannot be indexed in byKey and are checked against every event
	count    int

	kick    chan struct{} // wakes the hub's goroutine when a subscriber registers
	closing chan struct{}
	end     sync.Once
	done    sync.WaitGroup
}

// CachedEvent is a recent event in the hub's cache, with its lazily computed JSON encoding.
type CachedEvent struct {
	Event event.Event
	once  sync.Once
	json  []byte

	converted atomic.Pointer[conversion] // cached JSON in the first other format that a subscriber requested
}

// conversion is the JSON of an event in another schema version, or as a preview.
type conversion struct {
	form any
	json []byte
}

// Converted returns the event's cached JSON in the format that form identifies (schema versions or preview), or nil.
func (r *CachedEvent) Converted(form any) []byte {
	if c := r.converted.Load(); c != nil && c.form == form {
		return c.json
	}
	return nil
}

// KeepConverted caches the event's JSON in another format for other subscribers, unless one is cached already or json is too large.
func (r *CachedEvent) KeepConverted(form any, json []byte) {
	if len(json) <= r.Event.JSONSize() {
		r.converted.CompareAndSwap(nil, &conversion{form, json})
	}
}

func (r *CachedEvent) Encoded() []byte {
	r.once.Do(func() { r.json = event.AppendJSON(nil, &r.Event) })
	return r.json
}

// size estimates the maximum memory used by the event and one JSON encoding. A second encoding can at most double it.
func (r *CachedEvent) size() int { return r.Event.JSONSize() + len(r.Event.Data) + len(r.Event.Meta) }

// StartHub starts the goroutine that tails log. Close stops it.
func StartHub(log fsm.Reader, logger *slog.Logger, wakeUps prometheus.Counter) *Hub {
	h := &Hub{
		log: log, erased: func() uint64 { return log.Erasures().NewestPosition() }, logger: logger, wakeUps: wakeUps,
		byKey: map[wakeKey]map[*Subscription]struct{}{}, all: map[*Subscription]struct{}{},
		kick: make(chan struct{}, 1), closing: make(chan struct{}),
	}
	h.done.Go(h.run)
	return h
}

// Close stops the hub's goroutine and waits for it. No subscriber is woken afterwards.
func (h *Hub) Close() {
	h.end.Do(func() { close(h.closing) })
	h.done.Wait()
}

// Subscribe registers a subscriber that has processed all events up to position after. minVersion is the lowest stream
// version to deliver.
func (h *Hub) Subscribe(f event.Filter, minVersion, after uint64) *Subscription {
	s := &Subscription{filter: f, minVersion: minVersion, keys: keysOf(&f), after: after, Wake: make(chan struct{}, 1)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count == 0 {
		h.seen = after
		h.ring = nil
		h.ringSize = 0
	}
	h.count++
	if h.seen > after {
		h.wakeLocked(s, after+1)
	}
	if len(s.keys) == 0 {
		h.all[s] = struct{}{}
	}
	for _, k := range s.keys {
		if h.byKey[k] == nil {
			h.byKey[k] = map[*Subscription]struct{}{}
		}
		h.byKey[k][s] = struct{}{}
	}
	select {
	case h.kick <- struct{}{}:
	default:
	}
	return s
}

func (h *Hub) Unsubscribe(s *Subscription) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count--
	delete(h.all, s)
	for _, k := range s.keys {
		delete(h.byKey[k], s)
		if len(h.byKey[k]) == 0 {
			delete(h.byKey, k)
		}
	}
	if h.count == 0 {
		h.ring = nil
		h.ringSize = 0
	}
}

// run tails the log and wakes subscribers until the hub is closed.
func (h *Hub) run() {
	for {
		changed := h.log.Changed() // get the channel before reading the position, so that no change is missed
		applied := h.applied()
		seen, idle := h.state()
		if idle {
			select {
			case <-h.kick:
				continue
			case <-h.closing:
				return
			}
		}
		if applied > seen {
			h.advance(seen, applied)
		} else {
			select {
			case <-changed:
				if h.applied() > applied {
					continue // deliver the first event after an idle period without delay
				}
			case <-h.kick: // a subscriber that replaces the last one may have set seen back
				continue
			case <-h.closing:
				return
			}
		}
		// This delay batches the wake-ups for events that commit in quick succession.
		select {
		case <-time.After(wakeDelay):
		case <-h.closing:
			return
		}
	}
}

func (h *Hub) applied() uint64 {
	_, position := h.log.Applied()
	return position
}

func (h *Hub) state() (seen uint64, idle bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.seen, h.count == 0
}

// advance wakes subscribers for events in (seen, applied].
func (h *Hub) advance(seen, applied uint64) {
	var fresh []*CachedEvent
	var keep int
	var err error
	asOf := h.erased()
	wakeAll := applied-seen > maxBehind
	if !wakeAll {
		fresh, keep, err = h.read(seen, applied)
		if err != nil {
			// Fall back to waking all subscribers. Each one that reads the corrupt event reports the error to its
			// client.
			h.logger.Warn("subscribers read the newest events for themselves", "after", seen, "error", err)
			wakeAll = true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen != seen {
		return // the hub was reset concurrently: the last subscriber left and a new one registered
	}
	h.seen = applied
	if wakeAll {
		h.ring = nil
		h.ringSize = 0
		h.wakeAllLocked(seen + 1)
		return
	}

	if asOf != h.asOf {
		h.ring = nil
		h.ringSize = 0
		h.asOf = asOf
	}
	h.cacheLocked(fresh, keep)
	for _, cached := range fresh {
		h.notifyLocked(&cached.Event)
	}
	for s := range h.all {
		for _, cached := range fresh {
			if s.dirty {
				break
			}
			if s.matches(&cached.Event) || cached.Event.Stream == event.StreamTypes {
				h.wakeLocked(s, cached.Event.Position)
			}
		}
	}
}

// read returns the events in (seen, applied]. Events before index keep do not fit in the cache, so their payloads are
// dropped and they are used only to wake subscribers.
func (h *Hub) read(seen, applied uint64) (fresh []*CachedEvent, keep int, err error) {
	defer func() { // a panic must not crash the node; each subscriber that reads the event reports it instead
		if value := recover(); value != nil {
			fresh, err = nil, fmt.Errorf("panic: %v", value)
		}
	}()
	v := h.log.View(applied).WithDeleted() // include deleted events to keep the cache contiguous; Gather filters them out
	defer v.Close()
	cur, err := v.Select(fsm.Selection{After: seen})
	if err != nil {
		return nil, 0, err
	}
	defer cur.Close()

	size := 0
	for cur.Next() {
		e := *cur.Event()
		e.Data = bytes.Clone(e.Data)
		e.Meta = bytes.Clone(e.Meta)
		e.Tags = slices.Clone(e.Tags)
		fresh = append(fresh, &CachedEvent{Event: e})
		newest := len(fresh) - 1
		size += fresh[newest].size()
		for ; size > ringBytes && keep < newest; keep++ {
			size -= fresh[keep].size()
			fresh[keep].Event.Data, fresh[keep].Event.Meta = nil, nil
		}
	}
	return fresh, keep, cur.Err()
}

// cacheLocked adds fresh[keep:] to the cache and evicts the oldest events beyond its limits.
func (h *Hub) cacheLocked(fresh []*CachedEvent, keep int) {
	if keep > 0 { // some new events are not cached, so discard the older ones to avoid a gap
		h.ring = nil
		h.ringSize = 0
	}
	h.ring = append(h.ring, fresh[keep:]...)
	for _, r := range fresh[keep:] {
		h.ringSize += r.size()
	}
	drop := 0
	for drop < len(h.ring)-1 && (len(h.ring)-drop > ringEvents || h.ringSize > ringBytes) {
		h.ringSize -= h.ring[drop].size()
		drop++
	}
	h.ring = slices.Delete(h.ring, 0, drop)
}

// notifyLocked wakes the indexed subscribers whose filters match e. A schema event wakes all of them, because it may
// rename an event type.
func (h *Hub) notifyLocked(e *event.Event) {
	if e.Stream == event.StreamTypes {
		h.wakeKeyedLocked(e.Position)
		return
	}
	if len(h.byKey) == 0 {
		return
	}
	h.wakeMatchingLocked(wakeKey{byStream, e.Stream}, e)
	h.wakeMatchingLocked(wakeKey{byCategory, event.Category(e.Stream)}, e)
	if tenant := tenantOf(e.Stream); tenant != "" {
		h.wakeMatchingLocked(wakeKey{byTenant, tenant}, e)
	}
	h.wakeMatchingLocked(wakeKey{byType, e.Type}, e)
	for _, tag := range e.Tags {
		h.wakeMatchingLocked(wakeKey{byTag, tag}, e)
	}
	for i, text := range e.Attributes() {
		if *text != "" {
			h.wakeMatchingLocked(wakeKey{byAttribute + keyKind(i), *text}, e)
		}
	}
}

func (h *Hub) wakeMatchingLocked(k wakeKey, e *event.Event) {
	for s := range h.byKey[k] {
		if !s.dirty && s.matches(e) {
			h.wakeLocked(s, e.Position)
		}
	}
}

func (h *Hub) wakeAllLocked(from uint64) {
	for s := range h.all {
		h.wakeLocked(s, from)
	}
	h.wakeKeyedLocked(from)
}

func (h *Hub) wakeKeyedLocked(from uint64) {
	for _, set := range h.byKey {
		for s := range set {
			h.wakeLocked(s, from)
		}
	}
}

func (h *Hub) wakeLocked(s *Subscription, from uint64) {
	if s.dirty {
		return
	}
	s.dirty = true
	s.from = max(from, s.after+1)
	h.wakeUps.Inc()
	select {
	case s.Wake <- struct{}{}:
	default:
	}
}
