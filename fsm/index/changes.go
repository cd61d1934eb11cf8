package index

import (
	"bytes"
	"slices"
)

// Changes buffers the projection rows that an append modifies until the append is accepted. It is not safe for
// concurrent use.
type Changes struct {
	Pairs  []Pair         // at most one pair per key
	Size   int            // total bytes of the keys and values in Pairs
	places map[string]int // index into Pairs by key; nil until there are manyPairs pairs
}

// manyPairs is the number of pairs at which a map becomes faster than a linear search.
const manyPairs = 16

// Reset removes all changes and keeps their memory.
func (c *Changes) Reset() {
	clear(c.Pairs)
	c.Pairs = c.Pairs[:0]
	c.Size = 0
	c.places = nil
}

// Set records a change, replacing any earlier change to the same key.
func (c *Changes) Set(p Pair) {
	c.Size += len(p.Value)
	if at := c.find(p.Key); at >= 0 {
		c.Size -= len(c.Pairs[at].Value)
		c.Pairs[at] = p
		return
	}
	c.Size += len(p.Key)
	c.Pairs = append(c.Pairs, p)
	switch n := len(c.Pairs); {
	case n == manyPairs:
		c.places = make(map[string]int, 2*n)
		for i, p := range c.Pairs {
			c.places[string(p.Key)] = i
		}
	case n > manyPairs:
		c.places[string(p.Key)] = n - 1
	}
}

// Get returns the changed value of a key. ok is false if the key has not changed.
func (c *Changes) Get(key []byte) (value []byte, ok bool) {
	at := c.find(key)
	if at < 0 {
		return nil, false
	}
	return c.Pairs[at].Value, true
}

// find returns the index of a key in Pairs, or -1.
func (c *Changes) find(key []byte) int {
	if c.places == nil {
		return slices.IndexFunc(c.Pairs, func(p Pair) bool { return bytes.Equal(p.Key, key) })
	}
	if at, ok := c.places[string(key)]; ok {
		return at
	}
	return -1
}
