// Package positions implements sets of log positions as sparse bitmaps.
//
// A Set is immutable: With returns a new set that shares most of its memory with the original. Goroutines may therefore
// share sets, and retaining an old version is cheap.
package positions

import (
	"math"
	"math/bits"
	"slices"
)

// A set is a tree of fixed depth. The bits of a position, from high to low, select the path to its membership bit:
//
//	| index in Set.nodes | index in node.chunks | word of the chunk | bit of the word |
//	| the remaining bits | 9 bits               | 6 bits            | 6 bits          |
//
// A change copies the list of nodes, and only those nodes and chunks that are on such a path.

const (
	chunkBits = 12 // a chunk has the bits of 4096 positions
	nodeBits  = 9  // a node has 512 chunks
	chunkSize = 1 << chunkBits
	nodeSize  = 1 << nodeBits
)

type chunk [chunkSize / 64]uint64

// node holds the chunks for about two million positions. Chunks that never had a member are nil.
type node struct {
	count  uint64
	chunks [nodeSize]*chunk
}

// Set is a set of positions. nil is the empty one. Position 0 is never a member.
type Set struct {
	count uint64
	nodes []*node // nodes that never had a member are nil
}

// Len returns the number of members.
func (s *Set) Len() uint64 {
	if s == nil {
		return 0
	}
	return s.count
}

// Has reports whether a position is a member.
func (s *Set) Has(position uint64) bool {
	c := s.chunk(position)
	return c != nil && c[position%chunkSize/64]>>(position%64)&1 == 1
}

// chunk returns the chunk of a position, or nil.
func (s *Set) chunk(position uint64) *chunk {
	if s == nil {
		return nil
	}
	chunkNumber := position >> chunkBits
	if chunkNumber>>nodeBits >= uint64(len(s.nodes)) {
		return nil
	}
	n := s.nodes[chunkNumber>>nodeBits]
	if n == nil {
		return nil
	}
	return n.chunks[chunkNumber%nodeSize]
}

// With returns the union of s and positions. Each call copies the parts of s that it changes, so add many
// positions at once.
func (s *Set) With(positions []uint64) *Set { return s.set(positions, true) }

// Without returns the members of s that are not among positions.
func (s *Set) Without(positions []uint64) *Set { return s.set(positions, false) }

// set returns a copy of s in which positions are members or, if member is false, are not.
func (s *Set) set(positions []uint64, member bool) *Set {
	if len(positions) == 0 {
		return s
	}
	next := &Set{nodes: make([]*node, slices.Max(positions)>>(chunkBits+nodeBits)+1)}
	shared := make([]*node, len(next.nodes)) // the nodes of s, which must not be modified
	if s != nil {
		next.count = s.count
		if len(s.nodes) > len(next.nodes) {
			next.nodes = make([]*node, len(s.nodes))
		}
		copy(next.nodes, s.nodes)
		copy(shared, s.nodes)
	}

	for _, p := range positions {
		nodeIndex := p >> (chunkBits + nodeBits)
		chunkIndex := p >> chunkBits % nodeSize
		if next.nodes[nodeIndex] == shared[nodeIndex] {
			next.nodes[nodeIndex] = copyOf(shared[nodeIndex])
		}
		n := next.nodes[nodeIndex]
		isShared := shared[nodeIndex] != nil && n.chunks[chunkIndex] == shared[nodeIndex].chunks[chunkIndex]
		if n.chunks[chunkIndex] == nil || isShared {
			n.chunks[chunkIndex] = copyOf(n.chunks[chunkIndex])
		}

		word := &n.chunks[chunkIndex][p%chunkSize/64]
		bit := uint64(1) << (p % 64)
		wasMember := *word&bit != 0
		switch {
		case member && !wasMember:
			*word |= bit
			n.count++
			next.count++
		case !member && wasMember:
			*word &^= bit
			n.count--
			next.count--
		}
	}
	return next
}

// copyOf returns a copy of v, or a new value if v is nil.
func copyOf[T any](v *T) *T {
	c := new(T)
	if v != nil {
		*c = *v
	}
	return c
}

// Next returns the smallest member that is at least from.
func (s *Set) Next(from uint64) (position uint64, ok bool) {
	if s == nil {
		return 0, false
	}
	for chunkNumber := from >> chunkBits; chunkNumber>>nodeBits < uint64(len(s.nodes)); {
		n := s.nodes[chunkNumber>>nodeBits]
		if n == nil {
			chunkNumber = (chunkNumber>>nodeBits + 1) << nodeBits
			continue
		}
		c := n.chunks[chunkNumber%nodeSize]
		if c != nil {
			start := uint64(0)
			if chunkNumber == from>>chunkBits {
				start = from % chunkSize
			}
			if i, ok := c.next(start, 0); ok {
				return chunkNumber<<chunkBits + i, true
			}
		}
		chunkNumber++
	}
	return 0, false
}

// next returns the index of the first set bit at or after from if invert is 0, or of the first clear bit if invert is
// all ones.
func (c *chunk) next(from uint64, invert uint64) (uint64, bool) {
	word := (c[from/64] ^ invert) >> (from % 64) << (from % 64) // the shifts clear the bits below from
	for i := from / 64; ; word = c[i] ^ invert {
		if word != 0 {
			return i*64 + uint64(bits.TrailingZeros64(word)), true
		}
		i++
		if i == uint64(len(c)) {
			return 0, false
		}
	}
}

// Members returns all members, ascending.
func (s *Set) Members() []uint64 { return s.Within(0, math.MaxUint64) }

// Within returns the members in [first, last], in ascending order.
func (s *Set) Within(first, last uint64) (all []uint64) {
	for p, ok := s.Next(first); ok && p <= last; p, ok = s.Next(p + 1) {
		all = append(all, p)
	}
	return all
}

// After returns the smallest non-member that is at least from.
func (s *Set) After(from uint64) uint64 {
	for {
		c := s.chunk(from)
		if c == nil {
			return from
		}
		if i, ok := c.next(from%chunkSize, ^uint64(0)); ok {
			return from>>chunkBits<<chunkBits + i
		}
		from = (from>>chunkBits + 1) << chunkBits
	}
}

// Before returns the largest non-member that is at most from, which is 0 if all positions up to from are members.
func (s *Set) Before(from uint64) uint64 {
	for {
		c := s.chunk(from)
		if c == nil {
			return from
		}
		i := from % chunkSize / 64
		word := ^c[i] << (63 - from%64) >> (63 - from%64) // the non-members, without those above from
		for ; word == 0 && i > 0; word = ^c[i] {
			i--
		}
		start := from >> chunkBits << chunkBits
		if word != 0 {
			return start + i*64 + 63 - uint64(bits.LeadingZeros64(word))
		}
		from = start - 1 // 0 is never a member, so there is a chunk before this one
	}
}

// Through returns the number of members less than or equal to position.
func (s *Set) Through(position uint64) (count uint64) {
	if s == nil {
		return 0
	}
	chunkNumber := position >> chunkBits
	for i, n := range s.nodes {
		switch {
		case n == nil:
		case uint64(i) < chunkNumber>>nodeBits:
			count += n.count
		case uint64(i) == chunkNumber>>nodeBits:
			for j := uint64(0); j <= chunkNumber%nodeSize; j++ {
				c := n.chunks[j]
				if c == nil {
					continue
				}
				if j < chunkNumber%nodeSize {
					count += c.through(chunkSize - 1)
				} else {
					count += c.through(position % chunkSize)
				}
			}
		}
	}
	return count
}

// through returns the number of set bits with an index up to and including last.
func (c *chunk) through(last uint64) (count uint64) {
	for _, word := range c[:last/64] {
		count += uint64(bits.OnesCount64(word))
	}
	return count + uint64(bits.OnesCount64(c[last/64]<<(63-last%64)))
}
