package index

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"cairn/event"
)

// Rows are the key-value records of projections, and are opaque to this package. They reach Pebble in two ways.
// AddAppend buffers rows that are part of the state machine's state in the overlay, and they are committed with it.
// WriteRows directly writes the rows of projections that are computed asynchronously. Both share one key space, in
// which an overlay row shadows a stored row.

// Pair is the key and value of one projection row. A nil Value deletes the row.
type Pair struct{ Key, Value []byte }

// AddAppend atomically adds the events of one append and the projection rows that they change. Only the Apply goroutine
// may call it. The caller must not modify the keys or values afterwards.
func (x *Index) AddAppend(events []event.Event, pairs []Pair) {
	if len(pairs) == 0 { // events need no single critical section, because views are opened at append boundaries
		x.AddAll(events)
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.addLocked(events)
	for _, p := range pairs {
		x.active.setRow(p)
	}
	x.appendEnd = x.active.through()
}

// Row returns the current value of a row, or nil if there is none, and the last position of the last fully added append
// at the time of the read. The caller must not modify the value.
func (x *Index) Row(key []byte) (value []byte, position uint64, err error) {
	values, position, err := x.Values(key)
	if err != nil {
		return nil, 0, err
	}
	return values[0], position, nil
}

// Values is like Row but reads several keys from one consistent state. It is fastest if the keys are sorted.
func (x *Index) Values(keys ...[]byte) (values [][]byte, position uint64, err error) {
	x.open.RLock()
	defer x.open.RUnlock()
	values = make([][]byte, len(keys))
	var missing []int // indexes of the keys that no overlay has
	x.mu.RLock()
	if x.closed {
		x.mu.RUnlock()
		return nil, 0, ErrClosed
	}
	for i, key := range keys {
		value, ok := x.addedRowLocked(key)
		values[i] = value
		if !ok {
			missing = append(missing, i)
		}
	}
	stored := x.committed
	position = x.appendEnd
	if len(missing) == 0 {
		x.mu.RUnlock()
		return values, position, nil
	}

	stored.refs.Add(1)
	it, err := stored.borrow(prefixRow)
	x.mu.RUnlock()
	if err == nil {
		for _, i := range missing {
			values[i], err = storedRow(it.keyIterator, keys[i])
			if err != nil {
				break
			}
		}
		err = errors.Join(err, stored.putBack(it))
	}
	err = errors.Join(err, stored.release())
	if err != nil {
		return nil, 0, fmt.Errorf("index: read row: %w", err)
	}
	return values, position, nil
}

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
	x.open.RLock()
	defer x.open.RUnlock()
	m, err := x.rowsMoment(s, limit, also)
	if err != nil {
		return nil, nil, 0, err
	}
	alsoValue = m.also
	if also != nil && !m.alsoAdded {
		alsoValue, err = storedRow(m.stored, also)
	}
	if err == nil {
		pairs, err = m.merge(s, limit)
	}
	err = errors.Join(err, m.stored.Close())
	if err != nil {
		return nil, nil, 0, fmt.Errorf("index: read rows: %w", err)
	}
	return pairs, alsoValue, m.position, nil
}

// rowsMoment is a consistent snapshot of the overlay rows and stored rows for one Rows call.
type rowsMoment struct {
	position  uint64
	added     []Pair // overlay rows in the order of the span; a nil Value is a tombstone for a stored row
	also      []byte
	alsoAdded bool        // the extra key (also) was found in an overlay
	stored    keyIterator // iterator over all rows in Pebble
}

// rowsMoment reads the overlays and opens a Pebble iterator in one critical section. It sorts most overlay rows
// beforehand, outside the lock.
func (x *Index) rowsMoment(s Span, limit int, also []byte) (m rowsMoment, err error) {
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
		return m, ErrClosed
	}

	m.position = x.appendEnd
	var lists [][]*overlayRow
	for _, l := range layers {
		lists = append(lists, l.rowsLocked(string(s.Prefix), string(s.From), string(s.To))...)
	}
	m.added = mergeRows(lists, s, limit)
	if also != nil {
		m.also, m.alsoAdded = x.addedRowLocked(also)
	}
	m.stored, err = x.storedRowsLocked()
	return m, err
}

// merge merges overlay rows and stored rows in the order of s and returns up to limit live rows.
func (m *rowsMoment) merge(s Span, limit int) (pairs []Pair, err error) {
	lower := rowKey(nil, s.From)
	upper := rowsEnd(s.Prefix)
	if s.To != nil {
		upper = rowKey(nil, s.To)
	}
	if limit <= 0 || bytes.Compare(lower, upper) >= 0 {
		return nil, nil
	}
	m.stored.SetBounds(lower, upper)
	first, next := keyIterator.First, keyIterator.Next
	if s.Descending {
		first, next = keyIterator.Last, keyIterator.Prev
	}

	valid := first(m.stored)
	for len(pairs) < limit && (valid || len(m.added) > 0) {
		order := -1 // negative: the overlay row is next; positive: the stored row; 0: the overlay row shadows it
		switch {
		case len(m.added) == 0:
			order = 1
		case valid:
			order = s.direction() * bytes.Compare(m.added[0].Key, m.stored.Key()[1:])
		}
		if order > 0 {
			value, err := m.stored.ValueAndErr()
			if err != nil {
				return nil, err
			}
			pairs = append(pairs, Pair{bytes.Clone(m.stored.Key()[1:]), ownValue(value)})
			valid = next(m.stored)
			continue
		}
		if m.added[0].Value != nil {
			pairs = append(pairs, m.added[0])
		}
		m.added = m.added[1:]
		if order == 0 {
			valid = next(m.stored)
		}
	}
	return pairs, m.stored.Error()
}

// WriteRows atomically writes rows directly to Pebble. They are visible to later reads unless an overlay shadows them.
// It is safe for concurrent use.
//
// WriteRows does not fsync. A crash may lose the most recent WriteRows and DropRows calls, each as a whole, but none
// that returned before a successful Commit. After a storage failure, every call fails.
func (x *Index) WriteRows(pairs []Pair) error {
	return writeRows(x, func(b *pebble.Batch) error {
		var key []byte
		for _, p := range pairs {
			key = rowKey(key[:0], p.Key)
			if err := setOrDelete(b, key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// DropRows deletes every stored row whose key has the prefix, with the same durability as WriteRows. Rows in the
// in-memory overlays are unaffected and are still committed.
func (x *Index) DropRows(prefix []byte) error {
	return writeRows(x, func(b *pebble.Batch) error {
		return b.DeleteRange(rowKey(nil, prefix), rowsEnd(prefix), nil)
	})
}

func writeRows(x *Index, fill func(*pebble.Batch) error) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	x.writes()
	x.store.rowWritesBegun.Add(1)
	defer x.store.rowWritesEnded.Add(1)
	err := x.store.failed()
	if err == nil {
		b := dbOf(&x.store).NewBatch()
		if err = fill(b); err == nil {
			err = x.store.guard(func() error { return b.Commit(pebble.NoSync) })
			x.store.wroteRows.Store(true) // set after the write, so that a commit that sees the flag syncs these rows
		}
		if err == nil { // after an error, Pebble may still be using the batch
			err = b.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("index: write rows: %w", err)
	}
	return nil
}

func setOrDelete(b *pebble.Batch, key, value []byte) error {
	if value == nil {
		return b.Delete(key, nil)
	}
	return b.Set(key, value, nil)
}

// addedRowLocked looks up a row in the in-memory overlays. A nil value with ok set means that the row was deleted.
func (x *Index) addedRowLocked(key []byte) (value []byte, ok bool) {
	for _, o := range [...]*overlay{x.active, x.frozen} {
		if o == nil {
			continue
		}
		if r, ok := o.rows[string(key)]; ok {
			return r.value, true
		}
	}
	return nil, false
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
func mergeRows(lists [][]*overlayRow, s Span, limit int) (merged []Pair) {
	pop := func(list []*overlayRow) (head *overlayRow, rest []*overlayRow) {
		switch {
		case len(list) == 0:
			return nil, nil
		case s.Descending:
			return list[len(list)-1], list[:len(list)-1]
		}
		return list[0], list[1:]
	}
	for found := 0; found < limit; {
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
	return merged
}

// storedRowsLocked opens an iterator over the rows currently in Pebble. It performs no I/O.
func (x *Index) storedRowsLocked() (keyIterator, error) {
	return newKeyIterator(dbOf(&x.store), &pebble.IterOptions{
		LowerBound: []byte{prefixRow}, UpperBound: []byte{prefixRow + 1}, UseL6Filters: true,
	})
}

// storedRow returns the value of a key, nil if there is none.
func storedRow(it keyIterator, key []byte) ([]byte, error) {
	var buf [600]byte
	if !it.SeekPrefixGE(rowKey(buf[:0], key)) {
		return nil, it.Error()
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	return ownValue(value), nil
}

// ownValue copies an existing value. The copy is not nil, even if it is empty.
func ownValue(value []byte) []byte { return append(make([]byte, 0, len(value)), value...) }
