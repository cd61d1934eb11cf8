package index

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// When an index term gains only a few postings, a commit updates its head record without reading it, by writing a
// Pebble MERGE operand: a short head or added postings (see format.go). Reads and compactions combine the operands. A
// commit thus reads few head records and does not rewrite their existing postings.

// headMerger is the Pebble merge operator for head records. It uses the default merger's name, because databases from
// earlier releases, which have no MERGE records, store that name and cannot be opened with another.
var headMerger = &pebble.Merger{Name: pebble.DefaultMerger.Name, Merge: newHeadMerge}

// headMerge accumulates the merge operands of one head record. It is not safe for concurrent use. Instances are pooled,
// because compactions create one per MERGE record, usually with nothing to merge.
type headMerge struct {
	buf  []byte // the key, followed by the operands in arrival order
	ends []int  // end offsets in buf of the key and of each operand
	// newestLast is true if the operands arrive from oldest to newest.
	newestLast bool
	gaps, out  []byte // scratch buffers
}

var headMerges = sync.Pool{New: func() any { return new(headMerge) }}

func newHeadMerge(key, value []byte) (pebble.ValueMerger, error) {
	m := headMerges.Get().(*headMerge)
	m.buf = m.buf[:0]
	m.ends = m.ends[:0]
	m.newestLast = false
	m.add(key)
	m.add(value)
	return m, nil
}

// Pebble calls Close when it no longer needs the result of Finish.
func (m *headMerge) Close() error {
	headMerges.Put(m)
	return nil
}

func (m *headMerge) add(b []byte) {
	m.buf = append(m.buf, b...)
	m.ends = append(m.ends, len(m.buf))
}

// MergeNewer adds an operand that is newer than all previous ones.
func (m *headMerge) MergeNewer(value []byte) error {
	m.newestLast = true
	m.add(value)
	return nil
}

// MergeOlder adds an operand that is older than all previous ones.
func (m *headMerge) MergeOlder(value []byte) error {
	m.add(value)
	return nil
}

// Finish returns the merged record, which is valid until Close. If the operands are not consecutive it returns a
// *CorruptError, which fails the read or, in a compaction, the whole index.
func (m *headMerge) Finish(bool) ([]byte, io.Closer, error) {
	operands := len(m.ends) - 1
	if operands == 1 {
		return m.record(0), m, nil // a single operand is validated when it is decoded
	}
	key := m.buf[:m.ends[0]]
	merged, err := decodePacked(key, m.record(0))
	if err != nil {
		return nil, nil, err
	}
	m.gaps = append(m.gaps[:0], merged.gaps...)
	for age := 1; age < operands; age++ {
		newer, err := decodePacked(key, m.record(age))
		if err != nil {
			return nil, nil, err
		}
		if reason := newer.follows(&merged.head, isStreamHead(key)); reason != "" {
			return nil, nil, &CorruptError{Key: bytes.Clone(key), Reason: reason}
		}
		m.gaps = binary.AppendUvarint(m.gaps, newer.first-merged.last-1)
		m.gaps = append(m.gaps, newer.gaps...)
		merged.count += newer.count
		merged.last = newer.last
	}
	m.out = append(merged.encodeFields(m.out[:0]), m.gaps...)
	return m.out, m, nil
}

// record returns an operand by chronological index, where 0 is the oldest.
func (m *headMerge) record(age int) []byte {
	i := age + 1
	if !m.newestLast {
		i = len(m.ends) - 1 - age
	}
	return m.buf[m.ends[i-1]:m.ends[i]]
}

// isStreamHead reports whether key is the key of a stream's head record.
func isStreamHead(key []byte) bool {
	return len(key) > 1 && key[0] == prefixHead && kind(key[1]) == kindStream
}

// follows returns the reason why h cannot be merged after older, or "" if it can.
func (h *head) follows(older *head, stream bool) (reason string) {
	switch {
	case h.block.count > 0:
		return "a head with blocks is merged into another"
	case stream && h.before != older.before+older.count:
		return "stream versions are missing or duplicated"
	case !stream && (older.before > 0 || h.before > 0):
		return "a term that is not a stream has versions"
	case h.first <= older.last:
		return "merged positions are not ascending"
	}
	return ""
}

// seldom hashes position to select one in n positions, deterministically but pseudo-randomly.
func seldom(position, n uint64) bool {
	h := position
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>29) * 0xc4ceb9fe1a85ec53
	return (h^h>>32)%n == 0
}

// unread reports whether an index term's new postings should be written as a blind MERGE, without reading its head
// record.
//
// Merges lengthen the head's inline postings (the tail), and only a commit that reads the head can spill them to
// blocks. A stream's head is therefore read whenever its version crosses a multiple of limits.spill, which keeps the
// tail below twice that limit. The posting counts of other terms are unknown without a read. Their heads are read if
// they gain at least limits.readNew postings, and otherwise with probability 1/limits.readShare per posting, so very
// long tails are rare.
func (c *committer) unread(base uint64, ent *posted) bool {
	n := 1 + uint64(len(ent.rest))
	lim := &c.index.limits
	if kind(ent.term[0]) == kindStream {
		// A stream created in this overlay has no stored head to merge into. The caller writes a complete head, which
		// needs no read either.
		return ent.base > 0 && ent.base/lim.spill == (ent.base+n)/lim.spill
	}
	if n >= lim.readNew || seldom(base+uint64(ent.first), lim.readShare) {
		return false
	}
	for _, off := range ent.rest {
		if seldom(base+uint64(off), lim.readShare) {
			return false
		}
	}
	return true
}

// merge writes a term's new postings as a MERGE record.
func (c *committer) merge(ent *posted) error {
	h := head{before: ent.base, count: uint64(len(c.postings)), first: c.postings[0], tail: c.postings}
	c.key = headKey(c.key[:0], ent.term)
	c.value = h.encode(c.value[:0])
	c.index.counts.merges.Add(1)
	return c.out.merge(c.key, c.value)
}
