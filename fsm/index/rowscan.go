package index

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// Rows returns up to limit rows with the prefix in key order, starting at key from, and the last position of the last
// fully added append. If the key also is not nil, Rows returns its value too. All results come from one consistent
// state and must not be modified.
func (x *Index) Rows(prefix, from []byte, limit int, also []byte) (pairs []Pair, alsoValue []byte, position uint64, err error) {
	return x.RowsIn(Span{Prefix: prefix, From: from}, limit, also)
}

// RowsBefore is like Rows but stops before key to. This avoids scanning the tombstones beyond to, which can be
// numerous.
func (x *Index) RowsBefore(prefix, from, to []byte, limit int) (pairs []Pair, err error) {
	pairs, _, _, err = x.RowsIn(Span{Prefix: prefix, From: from, To: to}, limit, nil)
	return pairs, err
}

// Span selects the rows that have a prefix and a key in the range [From, To). A nil To means no upper bound.
type Span struct {
	Prefix, From, To []byte
	Descending       bool
}

// direction returns the factor that converts a comparison of two keys to the order of the span.
func (s Span) direction() int {
	if s.Descending {
		return -1
	}
	return 1
}

// RowsIn is like Rows, but reads a Span.
func (x *Index) RowsIn(s Span, limit int, also []byte) (pairs []Pair, alsoValue []byte, position uint64, err error) {
	if bytes.Compare(s.From, s.Prefix) < 0 {
		s.From = s.Prefix
	}
	end := rowsEnd(s.Prefix)
	hasEnd := end[0] == prefixRow // otherwise the prefix includes the highest keys
	if hasEnd && (s.To == nil || bytes.Compare(s.To, end[1:]) > 0) {
		s.To = end[1:]
	}
	x.open.RLock()
	defer x.open.RUnlock()
	scan := rowScan{watch: watchedScan{span: s}, limit: limit}
	if err := x.beginScan(&scan, also); err != nil {
		return nil, nil, 0, err
	}
	alsoValue = scan.also
	if also != nil && !scan.alsoAdded {
		alsoValue, err = storedRow(scan.stored, also)
	}
	if err == nil {
		err = scan.run()
	}
	x.counts.scanned.Add(scan.overlayRowCount + recordsRead(scan.stored))
	if err = errors.Join(err, scan.stored.Close()); err != nil {
		x.rowGaps.endScan(&scan.watch, nil)
		return nil, nil, 0, fmt.Errorf("index: read rows: %w", err)
	}
	x.rowGaps.endScan(&scan.watch, scan.found)
	return scan.pairs, alsoValue, scan.position, nil
}

// usualPageRows is the initial capacity of a scan's result.
const usualPageRows = 32

// rowScan is one call of RowsIn, which merges a consistent snapshot of the overlay rows and the stored rows.
type rowScan struct {
	watch watchedScan
	limit int

	position        uint64
	parts           []scanPart
	overlayRowCount uint64
	also            []byte
	alsoAdded       bool        // the extra key (also) was found in an overlay
	stored          keyIterator // iterator over all rows in Pebble

	pairs []Pair
	found gapList
	// cost is the work since the last live row, in tombstones. It excludes lastStepCost, the cost of the last step of stored, which
	// may have passed several live overlay rows.
	cost, lastStepCost int
}

// scanPart is a part of a scan's span that lies between known gaps (rowgaps.go).
type scanPart struct {
	Span
	added []Pair // overlay rows in the order of the span; a nil Value is a tombstone for a stored row
}

// beginScan reads the overlays and opens a Pebble iterator in one critical section. It sorts most overlay rows
// beforehand, outside the lock. If it succeeds, the caller must close the iterator and call rowGaps.endScan.
func (x *Index) beginScan(scan *rowScan, also []byte) (err error) {
	x.mu.RLock()
	layers := x.rowLayersLocked()
	x.mu.RUnlock()
	for {
		for i := range layers {
			layers[i].sort()
		}
		x.mu.RLock()
		now := x.rowLayersLocked()
		if slices.EqualFunc(layers, now, sameOverlay) {
			break // leave the loop with the read lock held
		}
		x.mu.RUnlock()
		layers = now
	}
	defer x.mu.RUnlock()
	if x.closed {
		return ErrClosed
	}

	gaps := x.rowGaps.beginScan(&scan.watch, func() { scan.stored, err = x.storedRowsLocked() })
	if err != nil {
		x.rowGaps.endScan(&scan.watch, nil)
		return err
	}
	scan.position = x.appendEnd
	if also != nil {
		scan.also, scan.alsoAdded = x.addedRowLocked(also)
	}

	s := scan.watch.span
	var lists [][]*overlayRow
	for _, l := range layers {
		lists = append(lists, l.rowsLocked(string(s.Prefix), string(s.From), string(s.To))...)
	}
	wanted := scan.limit
	for _, part := range gaps.partsOf(s) {
		added, liveCount := mergeRows(within(lists, part), part, wanted)
		scan.overlayRowCount += uint64(len(added))
		wanted -= liveCount
		if liveCount > 0 && wanted == 0 { // the overlays alone fill the result, so stored rows beyond these do not matter
			scan.parts = append(scan.parts, scanPart{part.through(added[len(added)-1].Key), added})
			break
		}
		scan.parts = append(scan.parts, scanPart{part, added})
	}
	return nil
}

// through returns the part of s that ends with key.
func (s Span) through(key []byte) Span {
	if s.Descending {
		s.From = key
	} else {
		s.To = keyAfter(key)
	}
	return s
}

// run collects up to limit live rows, and the gaps before them that were expensive to cross.
func (scan *rowScan) run() error {
	for i, part := range scan.parts {
		if i > 0 {
			scan.cost += jumpCost
		}
		if err := scan.merge(part); err != nil || len(scan.pairs) >= scan.limit {
			return err
		}
	}
	scan.noteGapBefore(nil)
	return nil
}

// merge merges the overlay rows and the stored rows of a part.
func (scan *rowScan) merge(part scanPart) error {
	lower := rowKey(nil, part.From)
	upper := []byte{prefixRow + 1}
	if part.To != nil {
		upper = rowKey(nil, part.To)
	}
	if scan.limit <= 0 || bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	scan.stored.SetBounds(lower, upper)
	first, next := keyIterator.First, keyIterator.Next
	if part.Descending {
		first, next = keyIterator.Last, keyIterator.Prev
	}

	added := part.added
	valid := scan.step(first)
	for valid || len(added) > 0 {
		order := -1 // negative: the overlay row is next; positive: the stored row; 0: the overlay row shadows it
		switch {
		case len(added) == 0:
			order = 1
		case valid:
			order = part.direction() * bytes.Compare(added[0].Key, scan.stored.Key()[1:])
		}
		if order > 0 {
			value, err := scan.stored.ValueAndErr()
			if err != nil {
				return err
			}
			scan.add(Pair{bytes.Clone(scan.stored.Key()[1:]), ownValue(value)})
		} else {
			scan.add(added[0])
			added = added[1:]
		}
		if len(scan.pairs) == scan.limit {
			break
		}
		if order >= 0 {
			valid = scan.step(next)
		}
	}
	return scan.stored.Error()
}

// step moves the iterator of the stored rows, and accounts for the tombstones and old versions that it passes.
func (scan *rowScan) step(move func(keyIterator) bool) (valid bool) {
	scan.cost += scan.lastStepCost
	before := recordsRead(scan.stored)
	valid = move(scan.stored)
	scan.lastStepCost = int(recordsRead(scan.stored) - before)
	return valid
}

// add appends a row to the result, unless it is a tombstone.
func (scan *rowScan) add(p Pair) {
	if p.Value == nil {
		scan.cost++
		return
	}
	scan.noteGapBefore(&p)
	if scan.pairs == nil {
		scan.pairs = make([]Pair, 0, min(max(scan.limit, 0), usualPageRows))
	}
	scan.pairs = append(scan.pairs, p)
	scan.cost = 0
	if scan.stored.Valid() && bytes.Equal(scan.stored.Key()[1:], p.Key) { // the last step has ended at this row
		scan.lastStepCost = 0
	}
}

// noteGapBefore records the range between the last live row and next if it was expensive. next is nil at the end of the span.
func (scan *rowScan) noteGapBefore(next *Pair) {
	s := scan.watch.span
	isWorthRecording := scan.cost+scan.lastStepCost >= minGapCost && len(scan.found) < maxScanParts
	if !isWorthRecording || s.To == nil {
		return
	}
	var previous *Pair
	if len(scan.pairs) > 0 {
		previous = &scan.pairs[len(scan.pairs)-1]
	}
	lower, upper := previous, next
	if s.Descending {
		lower, upper = next, previous
	}

	g := gap{from: s.From, to: s.To}
	if lower != nil {
		g.from = keyAfter(lower.Key)
	}
	if upper != nil {
		g.to = upper.Key
	}
	if !g.isEmpty() {
		scan.found = append(scan.found, gap{from: ownValue(g.from), to: ownValue(g.to)})
	}
}

// rowLayer pairs an overlay with a sorted list of its rows, which may omit the newest ones.
type rowLayer struct {
	*overlay
	list   []*overlayRow // the rows to sort
	sorted []*overlayRow
}

// rowLayersLocked returns the overlays, the newer one first.
func (x *Index) rowLayersLocked() []rowLayer {
	layers := []rowLayer{{overlay: x.active, list: x.active.rowList}}
	if x.frozen != nil {
		layers = append(layers, rowLayer{overlay: x.frozen, list: x.frozen.rowList})
	}
	return layers
}

func sameOverlay(a, b rowLayer) bool { return a.overlay == b.overlay }

func (l *rowLayer) sort() { l.sorted, _ = l.rowOrder.split(l.list, compareRows) }

// rowsLocked returns two sorted lists of the rows with the prefix and a key in [from, to): the presorted rows, and those
// that were added since the sort. from must not be less than prefix. An empty to means no upper bound.
func (l *rowLayer) rowsLocked(prefix, from, to string) [][]*overlayRow {
	beyond := func(r *overlayRow) bool { return !strings.HasPrefix(r.key, prefix) || to != "" && r.key >= to }
	start := sort.Search(len(l.sorted), func(i int) bool { return l.sorted[i].key >= from })
	sorted := l.sorted[start:]
	end := sort.Search(len(sorted), func(i int) bool { return beyond(sorted[i]) })
	sorted = sorted[:end]

	var others []*overlayRow
	for _, r := range l.rowList[len(l.sorted):] {
		if r.key >= from && !beyond(r) {
			others = append(others, r)
		}
	}
	slices.SortFunc(others, compareRows)
	return [][]*overlayRow{sorted, others}
}

// mergeRows merges sorted lists in the order of s, including tombstones, until it has limit live rows. For duplicate
// keys the earliest list wins.
func mergeRows(lists [][]*overlayRow, s Span, limit int) (merged []Pair, found int) {
	pop := func(list []*overlayRow) (head *overlayRow, rest []*overlayRow) {
		switch {
		case len(list) == 0:
			return nil, nil
		case s.Descending:
			return list[len(list)-1], list[:len(list)-1]
		}
		return list[0], list[1:]
	}
	for found < limit {
		var next *overlayRow
		for _, list := range lists {
			if head, _ := pop(list); head != nil && (next == nil || s.direction()*compareRows(head, next) < 0) {
				next = head
			}
		}
		if next == nil {
			break
		}
		for i, list := range lists {
			if head, rest := pop(list); head != nil && head.key == next.key {
				lists[i] = rest
			}
		}
		merged = append(merged, Pair{[]byte(next.key), next.value})
		if next.value != nil {
			found++
		}
	}
	return merged, found
}

// within returns the parts of sorted lists that lie in the key range of s.
func within(lists [][]*overlayRow, s Span) [][]*overlayRow {
	parts := make([][]*overlayRow, len(lists))
	for i, list := range lists {
		list = list[sort.Search(len(list), func(i int) bool { return list[i].key >= string(s.From) }):]
		parts[i] = list[:sort.Search(len(list), func(i int) bool { return s.To != nil && list[i].key >= string(s.To) })]
	}
	return parts
}

// storedRowsLocked opens an iterator over the rows currently in Pebble. It performs no I/O.
func (x *Index) storedRowsLocked() (keyIterator, error) {
	return newKeyIterator(dbOf(&x.store), &pebble.IterOptions{
		LowerBound: []byte{prefixRow}, UpperBound: []byte{prefixRow + 1}, UseL6Filters: true,
	})
}
