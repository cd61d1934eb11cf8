package index

import (
	"bytes"
	"slices"
	"sort"
	"sync"
)

// A deleted row leaves a tombstone in an overlay or in Pebble, which scans must step over until a compaction drops it. A work queue
// deletes its entries at the start of the range that it reads, so each scan would become slower than the last.
//
// A scan that steps over many tombstones therefore records that key range as a gap, which later scans skip. A gap has no live row
// in any state that a scan can see from then on:
//
//   - A write cuts its keys out of the gaps before they become visible.
//   - A scan gets the gaps atomically with its snapshot.
//   - Before a scan records a gap, it cuts out the keys of all writes that its snapshot may have missed.

const (
	// minGapCost is the cost, in tombstones, from which a range is worth recording. A jump over a gap counts as jumpCost, so that
	// neighbouring gaps are joined once the rows between them are gone.
	minGapCost = 64
	jumpCost   = 16
	maxGaps    = 4096
	// maxGapSplits limits how often writes split a gap. A queue that grows into one would otherwise leave a gap between any two rows.
	maxGapSplits = 8
	// maxScanParts limits how many gaps a scan skips, and how many it records, because it holds a lock for both.
	maxScanParts = 32
)

// gap is the key range [from, to), which has no live row.
type gap struct {
	from, to   []byte
	splitCount int
}

// gapList is an immutable list of disjoint gaps in key order.
type gapList []gap

// firstEndingAfter returns the index of the first gap that contains key or follows it.
func (gaps gapList) firstEndingAfter(key []byte) int {
	return sort.Search(len(gaps), func(i int) bool { return bytes.Compare(gaps[i].to, key) > 0 })
}

// overlapping returns the bounds of the gaps that overlap the key range [from, to).
func (gaps gapList) overlapping(from, to []byte) (first, end int) {
	first = gaps.firstEndingAfter(from)
	end = sort.Search(len(gaps), func(i int) bool { return bytes.Compare(gaps[i].from, to) >= 0 })
	return first, max(first, end)
}

// partsOf returns s without the first gaps in it, in the order of s. Parts may be empty.
func (gaps gapList) partsOf(s Span) (parts []Span) {
	first, end := gaps.overlapping(s.From, s.To)
	rest := s
	for i := range min(end-first, maxScanParts) {
		part := rest
		if s.Descending {
			part.From, rest.To = gaps[end-1-i].to, gaps[end-1-i].from
		} else {
			part.To, rest.From = gaps[first+i].from, gaps[first+i].to
		}
		parts = append(parts, part)
	}
	return append(parts, rest)
}

// without returns the gaps that remain once key is live.
func (gaps gapList) without(key []byte) gapList {
	i := gaps.firstEndingAfter(key)
	if i == len(gaps) || bytes.Compare(key, gaps[i].from) < 0 {
		return gaps
	}
	var pieces gapList
	if g := gaps[i]; g.splitCount < maxGapSplits {
		g.splitCount++
		pieces = g.outside(key, key)
	}
	return slices.Concat(gaps[:i], pieces, gaps[i+1:])
}

// with returns the gaps including g, joined with those that it overlaps.
func (gaps gapList) with(g gap) gapList {
	first, end := gaps.overlapping(g.from, g.to)
	if first < end {
		g.from = minKey(g.from, gaps[first].from)
		g.to = maxKey(g.to, gaps[end-1].to)
	}
	return slices.Concat(gaps[:first], gapList{g}, gaps[end:])
}

// outside returns the parts of g below lowest and above highest.
func (g gap) outside(lowest, highest []byte) (pieces gapList) {
	below, above := g, g
	below.to = minKey(g.to, bytes.Clone(lowest))
	above.from = maxKey(g.from, keyAfter(highest))
	return slices.DeleteFunc(gapList{below, above}, gap.isEmpty)
}

func (g gap) isEmpty() bool { return bytes.Compare(g.from, g.to) >= 0 }

func minKey(a, b []byte) []byte { return slices.MinFunc([][]byte{a, b}, bytes.Compare) }
func maxKey(a, b []byte) []byte { return slices.MaxFunc([][]byte{a, b}, bytes.Compare) }

// keyAfter returns the smallest key that follows key.
func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }

// rowGaps holds the gaps of an index. Its mutex is acquired after Index.mu.
type rowGaps struct {
	mu            sync.Mutex
	gaps          gapList
	scans         []*watchedScan
	writes        []*[]Pair // writes that have begun, but may not be visible yet
	isIngesting   bool      // any key may become live
	evictionCount int
}

// watchedScan collects the keys that become live in the range of a scan while that runs.
type watchedScan struct {
	span            Span
	isWritten       bool
	missesIngestion bool // the scan records no gaps, because its snapshot may lack any key
	lowest, highest []byte
}

func (w *watchedScan) noteWrite(pairs []Pair) {
	for _, p := range pairs {
		isInSpan := bytes.Compare(p.Key, w.span.From) >= 0 && bytes.Compare(p.Key, w.span.To) < 0
		if p.Value == nil || !isInSpan {
			continue
		}
		if !w.isWritten || bytes.Compare(p.Key, w.lowest) < 0 {
			w.lowest = append(w.lowest[:0], p.Key...)
		}
		if !w.isWritten || bytes.Compare(p.Key, w.highest) > 0 {
			w.highest = append(w.highest[:0], p.Key...)
		}
		w.isWritten = true
	}
}

// beginWrite must be called before rows become visible, and endWrite afterwards, with the same pointer.
func (r *rowGaps) beginWrite(pairs *[]Pair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writes = append(r.writes, pairs)
	for _, p := range *pairs {
		if p.Value != nil {
			r.gaps = r.gaps.without(p.Key)
		}
	}
}

func (r *rowGaps) endWrite(pairs *[]Pair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writes = slices.DeleteFunc(r.writes, func(other *[]Pair) bool { return other == pairs })
	for _, scan := range r.scans {
		scan.noteWrite(*pairs)
	}
}

// beginIngestion is like beginWrite for unknown keys. endIngestion must follow before the next call.
func (r *rowGaps) beginIngestion() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isIngesting = true
	r.gaps = nil
}

func (r *rowGaps) endIngestion() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isIngesting = false
	for _, scan := range r.scans {
		scan.missesIngestion = true
	}
}

// beginScan calls takeSnapshot, which must not block, and returns the gaps that hold for that snapshot. The caller must pass
// scan to endScan.
func (r *rowGaps) beginScan(scan *watchedScan, takeSnapshot func()) gapList {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scans = append(r.scans, scan)
	takeSnapshot()
	return r.gaps
}

// endScan records the gaps that a scan has found in its snapshot.
func (r *rowGaps) endScan(scan *watchedScan, found gapList) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scans = slices.DeleteFunc(r.scans, func(other *watchedScan) bool { return other == scan })
	if len(found) == 0 || r.isIngesting || scan.missesIngestion {
		return
	}
	for _, pairs := range r.writes {
		scan.noteWrite(*pairs)
	}
	for _, g := range found {
		pieces := gapList{g}
		if scan.isWritten {
			pieces = g.outside(scan.lowest, scan.highest)
		}
		for _, piece := range pieces {
			r.gaps = r.gaps.with(piece)
			r.evictLocked()
		}
	}
}

// evictLocked enforces maxGaps. It takes its victims from all parts of the key space in turn.
func (r *rowGaps) evictLocked() {
	const stride = 997 // a prime
	for len(r.gaps) > maxGaps {
		r.evictionCount++
		victim := r.evictionCount * stride % len(r.gaps)
		r.gaps = slices.Concat(r.gaps[:victim], r.gaps[victim+1:])
	}
}
