package index

import (
	"bytes"
	"fmt"
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// An index term is a value that events can be selected by, such as one stream or one tag. A posting is the position of an
// event that has the term, and its ordinal is the number of earlier postings. If a stream's events are at positions 4, 9
// and 12, then posting 9 has ordinal 1. New postings are held in memory, in the active and frozen overlays.

// list is the posting list of one index term as of a view, in position order:
//
//	│◄────────── store: ≤ committed.base ───────────►│◄ frozen ►│◄ active ►│
//	│ block │ block │ … │ last block │ tail (in head) │          │          │
//
// The layers are disjoint. Blocks are read on demand, and only one is held in memory. A list is not safe for concurrent
// use.
type list struct {
	v    *View
	term []byte
	low  uint64 // the caller does not need positions ≤ low
	err  *error // first error, shared by all lists of a query; once set, the list yields nothing

	head   head // head record from Pebble; count is 0 if there is none
	tail   []uint64
	frozen span
	active span
	blocks blockReader
}

// list opens the posting list of an index term. The caller does not need positions ≤ low, so Pebble is not read if it
// holds only such positions.
func (v *View) list(k kind, text string, low uint64, err *error) *list {
	l := &list{v: v, term: appendTerm(nil, k, text), low: low, err: err}
	l.frozen, l.active = v.spans(l.term)
	streamIsNew := k == kindStream && (l.frozen.opensStream() || l.active.opensStream())
	if low >= v.committed.base || streamIsNew {
		return l
	}
	var headErr error
	l.head, headErr = v.committed.head(l.term, nil)
	if headErr != nil {
		l.fail(headErr)
		return l
	}
	visible := sort.Search(len(l.head.tail), func(i int) bool { return l.head.tail[i] > v.at })
	l.tail = l.head.tail[:visible]
	return l
}

// head reads an index term's head record, or returns the zero head if there is none. It reuses tail's memory for the
// inline postings.
func (g *committed) head(term []byte, tail []uint64) (head, error) {
	last := g.lastHead.Load()
	if last == nil || !bytes.Equal(last.Key[1:], term) {
		key := headKey(make([]byte, 0, 1+len(term)), term)
		value, ok, err := g.get(key, nil)
		if err != nil || !ok {
			return head{}, err
		}
		last = &Pair{key, value}
		g.lastHead.Store(last)
	}
	return decodeHead(last.Key, last.Value, tail)
}

func (l *list) fail(err error) {
	if *l.err == nil {
		*l.err = err
	}
}

// step charges n units of work against the limit set by View.Bound and reports whether the read may continue.
func (l *list) step(n int) bool {
	if err := l.v.step(n); err != nil {
		l.fail(err)
		return false
	}
	return true
}

// total returns a cheap upper bound on the number of postings. It may count stored postings beyond the view's position.
func (l *list) total() uint64 {
	return l.head.count + uint64(l.frozen.n) + uint64(l.active.n)
}

// seekGE returns the first posting ≥ p.
func (l *list) seekGE(p uint64) (uint64, bool) {
	if *l.err != nil || p > l.v.at || !l.step(1) {
		return 0, false
	}
	if l.head.block.count > 0 && p <= l.head.block.last {
		found, ok := l.blocks.seekGE(l, p)
		return found, ok && found <= l.v.at
	}
	if n := len(l.tail); n > 0 && p <= l.tail[n-1] {
		return l.tail[sort.Search(n, func(i int) bool { return l.tail[i] >= p })], true
	}
	for _, s := range [...]*span{&l.frozen, &l.active} {
		if s.n > 0 && p <= s.at(s.n-1) {
			return s.at(s.search(p)), true
		}
	}
	return 0, false
}

// seekLE returns the last posting ≤ p.
func (l *list) seekLE(p uint64) (uint64, bool) {
	if *l.err != nil || !l.step(1) {
		return 0, false
	}
	p = min(p, l.v.at)
	for _, s := range [...]*span{&l.active, &l.frozen} {
		if s.n > 0 && p >= s.at(0) {
			return s.at(s.searchAfter(p) - 1), true
		}
	}
	if n := len(l.tail); n > 0 && p >= l.tail[0] {
		return l.tail[sort.Search(n, func(i int) bool { return l.tail[i] > p })-1], true
	}
	if l.head.block.count > 0 && p >= l.head.first {
		return l.blocks.seekLE(l, p)
	}
	return 0, false
}

// at returns the posting at the zero-based index ordinal.
func (l *list) at(ordinal uint64) (uint64, bool) {
	p, ok := l.anyAt(ordinal)
	return p, ok && p <= l.v.at && *l.err == nil
}

// anyAt is like at, but may return a posting beyond the view's position.
func (l *list) anyAt(ordinal uint64) (uint64, bool) {
	inBlocks := l.head.count - uint64(len(l.head.tail))
	if *l.err != nil {
		return 0, false
	}
	if ordinal < inBlocks {
		return l.blocks.at(l, ordinal)
	}
	if ordinal < l.head.count {
		return l.head.tail[ordinal-inBlocks], true
	}

	ordinal -= l.head.count
	if ordinal < uint64(l.frozen.n) {
		return l.frozen.at(int(ordinal)), true
	}
	ordinal -= uint64(l.frozen.n)
	if ordinal < uint64(l.active.n) {
		return l.active.at(int(ordinal)), true
	}
	return 0, false
}

// count returns how many postings the view sees.
func (l *list) count() uint64 { return l.countLE(l.v.at) }

// countLE returns the number of postings ≤ p. p must not exceed the view's position. It reads at most one block.
func (l *list) countLE(p uint64) uint64 {
	before := l.head.count + uint64(l.frozen.n)
	inBlocks := l.head.count - uint64(len(l.head.tail))
	switch {
	case *l.err != nil:
		return 0
	case l.active.n > 0 && p >= l.active.at(0):
		return before + uint64(l.active.searchAfter(p))
	case l.frozen.n > 0 && p >= l.frozen.at(0):
		return l.head.count + uint64(l.frozen.searchAfter(p))
	case len(l.tail) > 0 && p >= l.tail[0]:
		return inBlocks + uint64(sort.Search(len(l.tail), func(i int) bool { return l.tail[i] > p }))
	case l.head.block.count > 0 && p >= l.head.block.last:
		return inBlocks
	case l.head.block.count > 0 && p >= l.head.first:
		return l.blocks.countLE(l, p)
	}
	return 0
}

func (l *list) close() {
	if it := l.blocks.it; it != nil {
		l.blocks.it = nil
		if err := it.Close(); err != nil {
			l.fail(fmt.Errorf("index: read: %w", err))
		}
	}
}

// blockReader reads the blocks of one posting list and caches the most recently read block.
type blockReader struct {
	it       keyIterator
	key      []byte // scratch buffer for block keys
	cur      blockHead
	postings []uint64 // postings of the current block; valid if cur.count > 0
	reads    int      // number of blocks decoded
}

// seekGE returns the first posting ≥ p. The caller knows that there is one:
// p is not after the last block's end.
func (r *blockReader) seekGE(l *list, p uint64) (uint64, bool) {
	if !r.covers(p) && !r.loadNext(l, p) && !r.load(l, p, true /* onward */) {
		return 0, false
	}
	i := sort.Search(len(r.postings), func(i int) bool { return r.postings[i] >= p })
	if i == len(r.postings) {
		r.corrupt(l, "a block's postings end before its span")
		return 0, false
	}
	return r.postings[i], true
}

// seekLE returns the last posting ≤ p. The caller knows that there is one.
func (r *blockReader) seekLE(l *list, p uint64) (uint64, bool) {
	if !r.covers(p) && !r.load(l, p, false /* onward */) {
		return 0, false
	}
	i := sort.Search(len(r.postings), func(i int) bool { return r.postings[i] > p })
	if i == 0 {
		r.corrupt(l, "no block at or before a position that has one")
		return 0, false
	}
	return r.postings[i-1], true
}

// countLE returns the number of postings ≤ p. The caller guarantees that there is at least one.
func (r *blockReader) countLE(l *list, p uint64) uint64 {
	if _, ok := r.seekLE(l, p); !ok {
		return 0
	}
	return r.cur.ordinal + uint64(sort.Search(len(r.postings), func(i int) bool { return r.postings[i] > p }))
}

// covers reports whether p is within the current block.
func (r *blockReader) covers(p uint64) bool {
	return r.cur.count > 0 && r.cur.first <= p && p <= r.cur.last
}

// at returns the posting at index ordinal, which must be stored in a block. Blocks are keyed by position, not by
// ordinal, so it alternates interpolation search and bisection to find the block.
func (r *blockReader) at(l *list, ordinal uint64) (uint64, bool) {
	last := l.head.block
	if ordinal >= last.ordinal {
		if !r.load(l, last.first, false /* onward */) {
			return 0, false
		}
		return r.pick(l, ordinal)
	}

	// Invariant: the target block starts at a position in [low, high), and lowOrd ≤ ordinal < highOrd.
	low, lowOrd := l.head.first, uint64(0)
	high, highOrd := last.first, last.ordinal
	for bisect := false; low < high; bisect = !bisect {
		guess := low + (high-low)/2
		if !bisect {
			f := float64(ordinal-lowOrd) / float64(highOrd-lowOrd)
			guess = min(low+uint64(f*float64(high-low)), high-1)
		}
		if !r.load(l, guess, false /* onward */) {
			return 0, false
		}
		switch {
		case r.cur.ordinal > ordinal:
			if r.cur.first >= high {
				r.corrupt(l, "blocks out of order")
				return 0, false
			}
			high, highOrd = r.cur.first, r.cur.ordinal
		case ordinal-r.cur.ordinal < r.cur.count:
			return r.pick(l, ordinal)
		default:
			low = max(guess, r.cur.last) + 1
			lowOrd = r.cur.ordinal + r.cur.count
		}
	}
	r.corrupt(l, "no block contains a posting that the head record counts")
	return 0, false
}

// pick returns the posting at index ordinal, which must be in the current block.
func (r *blockReader) pick(l *list, ordinal uint64) (uint64, bool) {
	i := ordinal - r.cur.ordinal
	if ordinal >= r.cur.ordinal && i < uint64(len(r.postings)) {
		return r.postings[i], true
	}
	r.corrupt(l, "the last block's ordinals do not match the head record")
	return 0, false
}

// loadNext advances to the next block if it holds the first posting ≥ p. This is the fast path for sequential reads.
func (r *blockReader) loadNext(l *list, p uint64) bool {
	if r.it == nil || r.cur.count == 0 || p <= r.cur.last || !r.it.Valid() || !r.it.Next() {
		r.cur.count = 0
		return false
	}
	if r.endsBefore(p) {
		r.cur.count = 0
		return false
	}
	return r.decode(l)
}

// load loads the last block that starts at or before p. If onward is true and that block ends before p, it loads the
// next block instead.
func (r *blockReader) load(l *list, p uint64, onward bool) bool {
	if !r.open(l) {
		return false
	}
	r.key = blockKey(r.key[:0], l.term, p+1) // p+1 cannot overflow, because p ≤ View.at
	found := r.it.SeekLT(r.key)
	if onward && (!found || r.endsBefore(p)) {
		found = r.it.Next()
	}
	if !found {
		r.corrupt(l, "a block is missing")
		return false
	}
	return r.decode(l)
}

// endsBefore reports whether the iterator's block has no posting at or after p. It returns false for a corrupt block,
// which decode then reports.
func (r *blockReader) endsBefore(p uint64) bool {
	h, _, err := decodeBlockHead(r.it.Key(), r.it.Value())
	return err == nil && h.last < p
}

func (r *blockReader) open(l *list) bool {
	r.cur.count = 0
	if r.it != nil {
		return true
	}
	low := blockKey(nil, l.term, 0)
	high := blockKey(nil, l.term, l.head.block.first+1)
	it, err := newKeyIterator(snapshotOf(l.v.committed), &pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		l.fail(fmt.Errorf("index: read: %w", err))
		return false
	}
	r.it = it
	return true
}

// decode reads the iterator's block.
func (r *blockReader) decode(l *list) bool {
	value, err := r.it.ValueAndErr()
	if err != nil {
		l.fail(fmt.Errorf("index: read: %w", err))
		return false
	}
	r.cur, r.postings, err = decodeBlock(r.it.Key(), value, r.postings)
	if err != nil {
		r.cur.count = 0
		l.fail(err)
		return false
	}
	r.reads++
	return l.step(blockSteps)
}

// corrupt fails the list with the iterator's error if there is one, and otherwise with a *CorruptError.
func (r *blockReader) corrupt(l *list, reason string) {
	r.cur.count = 0
	if r.it != nil && r.it.Error() != nil {
		l.fail(fmt.Errorf("index: read: %w", r.it.Error()))
		return
	}
	l.fail(&CorruptError{Key: headKey(nil, l.term), Reason: reason})
}
