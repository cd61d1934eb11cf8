package extsort

import "bytes"

// Record is a record that Each has read. Its slices are valid only during the visit.
type Record struct {
	Key      []byte
	Sequence uint64
	Value    []byte
}

// cursor reads one run.
type cursor struct {
	Record
	rank   int     // place of the run in its section
	rest   []byte  // unread part of the current block
	blocks []block // the blocks that follow it
	buffer []byte
}

// Each calls visit for the records of a section in sorted order, until it returns an error. All Writers must be flushed.
func (s *Sorter) Each(section int, visit func(*Record) error) error {
	heap := make([]*cursor, len(s.runs[section]))
	for i, r := range s.runs[section] {
		heap[i] = &cursor{rank: i, blocks: r.blocks}
		if _, err := s.advance(heap[i]); err != nil { // no run is empty
			return err
		}
	}
	for i := len(heap)/2 - 1; i >= 0; i-- {
		siftDown(heap, i)
	}
	for len(heap) > 0 {
		if err := visit(&heap[0].Record); err != nil {
			return err
		}
		more, err := s.advance(heap[0])
		if err != nil {
			return err
		}
		if !more {
			heap[0] = heap[len(heap)-1]
			heap = heap[:len(heap)-1]
		}
		siftDown(heap, 0)
	}
	return nil
}

// advance moves a cursor to its next record, and reports whether there is one.
func (s *Sorter) advance(c *cursor) (more bool, err error) {
	if len(c.rest) == 0 {
		if len(c.blocks) == 0 {
			return false, nil
		}
		if c.rest, err = s.load(c.blocks[0], &c.buffer); err != nil {
			return false, err
		}
		c.blocks = c.blocks[1:]
	}
	size, rest := cutUvarint(c.rest)
	c.Key = rest[:size]
	size, rest = cutUvarint(rest[size:])
	c.Sequence, rest = cutUvarint(rest)
	c.Value = rest[:size]
	c.rest = rest[size:]
	return true, nil
}

func (c *cursor) precedes(other *cursor) bool {
	if order := bytes.Compare(c.Key, other.Key); order != 0 {
		return order < 0
	}
	if c.Sequence != other.Sequence {
		return c.Sequence < other.Sequence
	}
	return c.rank < other.rank
}

// siftDown restores the order of a binary min-heap in which the cursor at index i may have become too large.
func siftDown(heap []*cursor, i int) {
	for child := 2*i + 1; child < len(heap); child = 2*i + 1 {
		if child+1 < len(heap) && heap[child+1].precedes(heap[child]) {
			child++
		}
		if !heap[child].precedes(heap[i]) {
			return
		}
		heap[i], heap[child] = heap[child], heap[i]
		i = child
	}
}
