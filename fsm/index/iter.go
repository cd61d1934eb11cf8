package index

import (
	"math"

	"cairn/internal/positions"
)

// Iter yields distinct event positions in ascending or descending order. It reads lazily, so its memory use does not
// depend on the number of positions. It is not safe for concurrent use and is valid only until its View is closed.
type Iter interface {
	// Next returns the next position; ok is false at the end or after an error.
	Next() (position uint64, ok bool)
	// Seek skips all positions before p in the direction of the iterator: the next one is the first
	// ≥ p, or going backward the last ≤ p. It never goes back.
	Seek(p uint64)
	// Err returns the first error, even after Close.
	Err() error
	// Close may be called more than once.
	Close()
}

// source is a set of positions that is read in one direction. To support both directions with the same code, it works
// on keys that always ascend: the position itself for forward reads, and its bitwise complement for backward reads.
type source interface {
	// seek returns the smallest key ≥ k. k must not decrease between calls.
	seek(k uint64) (key uint64, ok bool)
}

// forward and backward adapt one posting list to the source interface. backward stops at the list's lower bound,
// because an intersection would otherwise scan to the start of the log.
type (
	forward  struct{ *list }
	backward struct{ *list }
)

func (s forward) seek(k uint64) (uint64, bool) { return s.seekGE(k) }

func (s backward) seek(k uint64) (uint64, bool) {
	p, ok := s.seekLE(^k)
	return ^p, ok && p > s.low
}

// both is the intersection of its members, computed as a leapfrog join: each member seeks to the highest key found so
// far and skips the positions in between. For {2, 9} and {5, 7, 9}, the seeks find 2, 5, 9 and 9, and never visit 7.
type both []source

func (s both) seek(k uint64) (uint64, bool) {
	for agreed := 0; agreed < len(s); {
		for _, m := range s {
			found, ok := m.seek(k)
			if !ok {
				return 0, false
			}
			if found != k {
				k = found
				agreed = 0
			}
			agreed++
			if agreed == len(s) {
				break
			}
		}
	}
	return k, true
}

// either is the union of its members: a heap ordered by each member's next key.
type either struct {
	heap    []member
	started bool
}

type member struct {
	source
	key uint64
}

func newEither(sources []source) source {
	if len(sources) == 1 {
		return sources[0]
	}
	s := &either{heap: make([]member, len(sources))}
	for i, m := range sources {
		s.heap[i].source = m
	}
	return s
}

func (s *either) seek(k uint64) (uint64, bool) {
	if !s.started {
		s.start(k)
	}
	for len(s.heap) > 0 && s.heap[0].key < k {
		if found, ok := s.heap[0].seek(k); ok {
			s.heap[0].key = found
		} else {
			last := len(s.heap) - 1
			s.heap[0] = s.heap[last]
			s.heap = s.heap[:last]
		}
		s.down(0)
	}
	if len(s.heap) == 0 {
		return 0, false
	}
	return s.heap[0].key, true
}

func (s *either) start(k uint64) {
	s.started = true
	alive := s.heap[:0]
	for _, m := range s.heap {
		var ok bool
		m.key, ok = m.seek(k)
		if ok {
			alive = append(alive, m)
		}
	}
	s.heap = alive
	for i := len(s.heap)/2 - 1; i >= 0; i-- {
		s.down(i)
	}
}

// down restores the order of the heap below i.
func (s *either) down(i int) {
	for {
		least := i
		for _, child := range [...]int{2*i + 1, 2*i + 2} {
			if child < len(s.heap) && s.heap[child].key < s.heap[least].key {
				least = child
			}
		}
		if least == i {
			return
		}
		s.heap[i], s.heap[least] = s.heap[least], s.heap[i]
		i = least
	}
}

// userEvents is the set of all events outside the system ('$') streams. Positions have no gaps, so it is computed as
// the complement of the few system event positions.
type userEvents struct {
	system      source
	first, last uint64 // inclusive range of keys
}

func (s userEvents) seek(k uint64) (uint64, bool) {
	for k = max(k, s.first); k <= s.last; k++ {
		if system, ok := s.system.seek(k); !ok || system != k {
			return k, true
		}
	}
	return 0, false
}

// nothing is the empty set.
type nothing struct{}

func (nothing) seek(uint64) (uint64, bool) { return 0, false }

// cursor is an Iter over a source.
type cursor struct {
	src      source
	backward bool
	next     uint64 // source key from which Next searches
	done     bool
	err      *error
	lists    []*list // posting lists that Close releases
	hidden   *positions.Set
}

func (c *cursor) Next() (uint64, bool) {
	for !c.done && *c.err == nil {
		key, ok := c.src.seek(c.next)
		if !ok || *c.err != nil {
			c.done = true
			break
		}
		c.done = key == math.MaxUint64
		c.next = key + 1
		position := c.position(key)
		if c.hidden == nil || !c.hidden.Has(position) {
			return position, true
		}

		// Skip the whole run of hidden positions.
		if c.backward {
			c.next = c.position(c.hidden.Before(position))
		} else {
			c.next = c.hidden.After(position)
		}
	}
	return 0, false
}

func (c *cursor) Seek(p uint64) { c.next = max(c.next, c.position(p)) }

// position turns a key into its position, and a position into its key.
func (c *cursor) position(key uint64) uint64 {
	if c.backward {
		return ^key
	}
	return key
}

func (c *cursor) Err() error { return *c.err }

func (c *cursor) Close() {
	c.done = true
	for _, l := range c.lists {
		l.close()
	}
	c.lists = nil
}

// failedIter returns an empty iterator whose Err returns err.
func failedIter(err error) Iter { return &cursor{src: nothing{}, err: &err} }
