// Package streamcache keeps the encoded events of recently read streams in memory.
//
// An entry holds consecutive events from the start of a stream, exactly as a read sent them. The cache never reads or
// encodes an event: a reader calls Get, reads the rest from the log, and offers that to Put. Readers check permissions
// and wait for the read barrier first, so the cache affects neither.
//
// The state machine must report each change before readers can see its position. An append only marks the entry as
// incomplete, and takes no lock. An erasure or a deletion removes the affected entries, and makes Put reject reads that
// began before it.
//
// A full cache evicts the least recently read stream. It admits a new stream only if that stream was read twice since
// the last read of the stream to evict, so a scan displaces nothing.
//
// A Cache is safe for concurrent use.
package streamcache

import (
	"container/list"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	maxEntryBytes = 1 << 20 // later events of a longer stream are read from the log
	maxForms      = 4       // entries per stream
	bytesPerSlot  = 1 << 10 // capacity per slot of the three hash tables
	slotBytes     = 32      // size of a slot in all tables together
)

// Cache is the stream cache of one node.
type Cache struct {
	capacity int             // bytes available for entries
	largest  int             // maximum size of the events in one entry
	appended []atomic.Uint64 // position of the last append, by hash of the stream name

	mu       sync.Mutex // guards the fields below and all entries
	streams  map[string][]*entry
	recent   list.List   // all entries, most recently read first
	rejected []rejection // by hash of the stream name
	deleted  []uint64    // position of the last deletion, by hash of the stream name
	clock    uint64      // number of calls to Get
	floor    uint64      // position of the last call to Erased or Clear
	coin     rand.PCG
	stats    Stats
}

// rejection records when a stream was last denied admission.
type rejection struct{ hash, clock uint64 }

// Stats describes the use of a Cache. A hit is a read that was served from the cache in whole or in part.
type Stats struct {
	Hits, Misses, Evictions uint64
	Bytes                   int
}

// New returns a cache that uses about the given number of bytes at most. If that is not positive, it stores nothing.
func New(bytes int) *Cache {
	slots := max(1, bytes/bytesPerSlot)
	capacity := max(0, bytes-slots*slotBytes)
	return &Cache{
		capacity: capacity,
		largest:  min(maxEntryBytes, capacity/8),
		appended: make([]atomic.Uint64, slots),
		rejected: make([]rejection, slots),
		deleted:  make([]uint64, slots),
		streams:  map[string][]*entry{},
	}
}

// Enabled reports whether the cache can store anything.
func (c *Cache) Enabled() bool { return c.capacity > 0 }

// Stats returns the current statistics.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

func (c *Cache) locate(stream string) (hash, slot uint64) {
	h := fnv.New64a()
	_, _ = h.Write([]byte(stream)) // a hash never fails
	return h.Sum64(), h.Sum64() % uint64(len(c.appended))
}

// Get returns the first events of a read, up to limit. It returns false if the whole read must use the log.
func (c *Cache) Get(r Read, limit int) (Prefix, bool) {
	_, slot := c.locate(r.Stream)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	e := c.findLocked(r)
	if e == nil || !e.serves(r) {
		c.stats.Misses++
		return Prefix{}, false
	}
	c.stats.Hits++
	e.used = c.clock
	c.recent.MoveToFront(e.element)
	p := e.prefix(r.From, limit)
	// The entry ends at the stream's version if it was complete at the read's position, or nothing was appended since.
	if e.complete >= r.At || e.complete > 0 && e.complete >= c.appended[slot].Load() {
		p.Version = e.next() - 1
	}
	return p, true
}

// Put offers the consecutive events that a read took from the log, which are encoded in page. version is the stream's
// version as of r.At. Put copies what it keeps.
func (c *Cache) Put(r Read, page []byte, events []Event, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, slot := c.locate(r.Stream)
	floor := max(c.floor, c.deleted[slot])
	if r.At < floor {
		return
	}
	e := c.findLocked(r)
	if e == nil {
		if r.From > 1 || len(events) == 0 || !c.admitsLocked(r.Stream) {
			return
		}
		e = &entry{stream: strings.Clone(r.Stream), form: r.Form, first: events[0].Version, since: floor, used: c.clock}
		if forms := c.streams[e.stream]; len(forms) == maxForms {
			c.removeLocked(forms[0])
		}
		e.element = c.recent.PushFront(e)
		c.streams[e.stream] = append(c.streams[e.stream], e)
		c.stats.Bytes += e.size()
	}
	before := e.size()
	e.extend(page, events, c.largest)
	c.stats.Bytes += e.size() - before
	if e.next() == version+1 {
		e.complete = max(e.complete, r.At)
	}
	if len(e.marks) == 0 { // the first event is too large
		c.removeLocked(e)
	}
	for c.stats.Bytes > c.capacity {
		c.stats.Evictions++
		c.removeLocked(c.recent.Back().Value.(*entry))
	}
}

func (c *Cache) findLocked(r Read) *entry {
	for _, e := range c.streams[r.Stream] {
		if e.form == r.Form {
			return e
		}
	}
	return nil
}

// admitsLocked reports whether a stream gets an entry, and records the attempt.
func (c *Cache) admitsLocked(stream string) bool {
	if c.stats.Bytes+2*c.largest <= c.capacity { // any entry fits, including its overhead
		return true
	}
	hash, slot := c.locate(stream)
	previous := c.rejected[slot]
	isRecent := previous.clock > c.recent.Back().Value.(*entry).used
	if isRecent && previous.hash == hash {
		c.rejected[slot] = rejection{}
		return true
	}
	// Streams that share a slot and are read in turns would never be admitted if each always replaced the other.
	if !isRecent || c.coin.Uint64()%2 == 0 {
		c.rejected[slot] = rejection{hash, c.clock}
	}
	return false
}

func (c *Cache) removeLocked(e *entry) {
	c.recent.Remove(e.element)
	c.stats.Bytes -= e.size()
	c.streams[e.stream] = slices.DeleteFunc(c.streams[e.stream], func(other *entry) bool { return other == e })
	if len(c.streams[e.stream]) == 0 {
		delete(c.streams, e.stream)
	}
}

// Appended records that the event at a position belongs to a stream. Positions must ascend.
func (c *Cache) Appended(stream string, position uint64) {
	_, slot := c.locate(stream)
	c.appended[slot].Store(position)
}

// Deleted removes a stream that the event at a position deletes or truncates.
func (c *Cache) Deleted(stream string, position uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, slot := c.locate(stream)
	c.deleted[slot] = position
	for len(c.streams[stream]) > 0 {
		c.removeLocked(c.streams[stream][0])
	}
}

// Erased removes the entries with an event that the erasure at a position erases. erased must be sorted.
func (c *Cache) Erased(erased []uint64, position uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floor = position
	for element := c.recent.Front(); element != nil; {
		e := element.Value.(*entry)
		element = element.Next()
		if e.hasAny(erased) {
			c.removeLocked(e)
		}
	}
}

// Clear removes all entries, because any event may be read differently from a position on.
func (c *Cache) Clear(position uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floor = position
	c.streams = map[string][]*entry{}
	c.stats.Bytes = 0
	c.recent.Init()
}
