package index

import (
	"hash/maphash"
	"math"
)

// versionCache caches the current versions of streams. Apply needs the stream version for every event, and on a large
// index nearly every lookup would otherwise read from Pebble.
//
// The cache is set-associative. A new stream evicts the least recently appended stream in its set, which moves to an
// overflow map while that has room. The table grows one set at a time up to its limit, by linear hashing, so no
// append waits for a full rehash. Streams are identified by 96 bits from two independent hashes of their names. With
// four million streams, the probability of a collision is 10^-16.
//
// A miss proves that the stream does not exist, unless its set has dropped a stream or the cache was only partially
// loaded.
//
// Only the Apply goroutine uses the cache. It is correct only if put is called for every version change.
type versionCache struct {
	seeds    [2]maphash.Seed
	chunks   [][]versionSet        // the sets, in chunks of chunkSets
	overflow map[versionKey]uint32 // streams that did not fit in their sets; values are encoded like versionSlot.next
	lossy    []uint64              // bitmap of the sets that have dropped a stream
	partial  bool                  // some existing streams may never have been cached, so a miss is inconclusive
	sets     uint64
	half     uint64 // largest power of two ≤ sets; the first sets-half sets have been split
	used     uint64
	most     uint64 // maximum number of sets
}

const (
	versionWays    = 8
	chunkSets      = 1 << 9
	minVersionSets = chunkSets
	maxVersionSets = 1 << 19 // with the default Options.CacheBytes: four million streams, 64 MiB
	// setsPerOverflow limits the overflow map to one stream per this many sets. That is enough until two thirds of all
	// slots are in use.
	setsPerOverflow = 4
	// usedPerSet is the average number of used slots per set at which the next set is split. Sets
	// that are not split yet have up to twice as many.
	usedPerSet = 2
)

// versionSet is one cache set, ordered from most to least recently appended stream, with free slots last.
type versionSet [versionWays]versionSlot

// versionSlot caches one stream's version. a and b are two independent hashes of the stream name.
type versionSlot struct {
	a    uint64
	b    uint32
	next uint32 // stream version + 1; 0 marks a free slot, and tooHigh a version that must be read from Pebble
}

// versionKey identifies a stream by the two hashes of its name.
type versionKey struct {
	a uint64
	b uint32
}

func (s *versionSlot) key() versionKey { return versionKey{s.a, s.b} }

// has reports whether the slot is in use and belongs to the same stream as other.
func (s *versionSlot) has(other *versionSlot) bool {
	return s.next > 0 && s.a == other.a && s.b == other.b
}

const tooHigh = math.MaxUint32

// newVersionCache returns an empty cache that can grow to most sets, a power of two. It treats every miss as a
// nonexistent stream until partial is set.
func newVersionCache(most uint64) *versionCache {
	least := min(minVersionSets, most)
	c := &versionCache{
		seeds:    [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		overflow: make(map[versionKey]uint32), sets: least, half: least, most: most,
	}
	c.grow()
	return c
}

func (c *versionCache) grow() {
	c.chunks = append(c.chunks, make([]versionSet, chunkSets))
	c.lossy = append(c.lossy, make([]uint64, chunkSets/64)...)
}

// slot builds the cache entry for a stream and version. It is safe for concurrent use.
func (c *versionCache) slot(stream string, version uint64) versionSlot {
	return versionSlot{
		a: maphash.String(c.seeds[0], stream), b: uint32(maphash.String(c.seeds[1], stream)),
		next: uint32(min(version, tooHigh-1) + 1),
	}
}

// place returns the index of the set that s belongs to. Sets that linear hashing has already split use one more bit of
// the hash.
func (c *versionCache) place(s versionSlot) uint64 {
	i := s.a & (2*c.half - 1)
	if i >= c.sets {
		i -= c.half
	}
	return i
}

func (c *versionCache) at(i uint64) *versionSet { return &c.chunks[i/chunkSets][i%chunkSets] }

func (c *versionCache) isLossy(i uint64) bool { return c.lossy[i/64]>>(i%64)&1 == 1 }

func (c *versionCache) markLossy(i uint64) { c.lossy[i/64] |= 1 << (i % 64) }

// get returns the version of a stream, or 0 if the stream does not exist. ok is false if the caller must read the
// version from the index.
func (c *versionCache) get(stream string) (version uint64, ok bool) {
	return c.find(c.slot(stream, 0))
}

// find is like get for a stream whose name is already hashed.
func (c *versionCache) find(of versionSlot) (version uint64, ok bool) {
	place := c.place(of)
	set := c.at(place)
	for i := range set {
		if s := &set[i]; s.has(&of) {
			return uint64(s.next) - 1, s.next < tooHigh
		}
	}
	if next, ok := c.overflow[of.key()]; ok {
		return uint64(next) - 1, next < tooHigh
	}
	return 0, !c.partial && !c.isLossy(place)
}

// put stores the version of a stream.
func (c *versionCache) put(stream string, version uint64) { c.insert(c.slot(stream, version)) }

func (c *versionCache) insert(slot versionSlot) {
	if c.used >= c.sets*usedPerSet && c.sets < c.most {
		c.split()
	}
	place := c.place(slot)
	set := c.at(place)
	i := 0 // find the stream's slot, else the first free slot, else the last slot
	for i < versionWays-1 && set[i].next > 0 && !set[i].has(&slot) {
		i++
	}
	if old := set[i]; !old.has(&slot) {
		delete(c.overflow, slot.key())
		switch {
		case old.next == 0:
			c.used++
		case uint64(len(c.overflow)) < c.most/setsPerOverflow:
			c.overflow[old.key()] = old.next
		default:
			c.markLossy(place)
		}
	}
	copy(set[1:i+1], set[:i])
	set[0] = slot
}

// prefetch loads the sets for slots into the CPU cache, so that their cache misses overlap.
//
//go:noinline
func (c *versionCache) prefetch(slots []versionSlot) (seen uint64) {
	for i := range slots {
		set := c.at(c.place(slots[i]))
		seen += set[0].a + set[versionWays/2].a
	}
	return seen
}

// raise stores a version unless a higher one is cached. It is used during preloading, and drops a stream that does not
// fit instead of evicting another.
func (c *versionCache) raise(slot versionSlot) {
	if c.used >= c.sets*usedPerSet && c.sets < c.most {
		c.split()
	}
	place := c.place(slot)
	set := c.at(place)
	i := 0 // find the stream's slot, else the first free slot
	for ; i < versionWays && set[i].next > 0; i++ {
		if set[i].has(&slot) {
			set[i].next = max(set[i].next, slot.next)
			return
		}
	}
	if len(c.overflow) > 0 {
		if next, known := c.overflow[slot.key()]; known {
			c.overflow[slot.key()] = max(next, slot.next)
			return
		}
	}
	switch {
	case c.isLossy(place): // skip: a higher version of this stream may have been dropped earlier
	case i < versionWays:
		set[i] = slot
		c.used++
	case uint64(len(c.overflow)) < c.most/setsPerOverflow:
		c.overflow[slot.key()] = slot.next
	default:
		c.markLossy(place)
	}
}

// split performs one linear hashing step: it adds a set and redistributes the slots of one existing set.
func (c *versionCache) split() {
	if c.sets%chunkSets == 0 {
		c.grow()
	}
	from, to := c.at(c.sets-c.half), c.at(c.sets)
	if c.isLossy(c.sets - c.half) {
		c.markLossy(c.sets)
	}
	old := *from
	*from = versionSet{}
	stay, move := from[:0], to[:0]
	for _, s := range old {
		if s.a&(2*c.half-1) == c.sets {
			move = append(move, s)
		} else {
			stay = append(stay, s)
		}
	}
	c.sets++
	if c.sets == 2*c.half {
		c.half = c.sets
	}
}
