package index

import (
	"errors"
	"fmt"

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
	x.beginRowWrite(&pairs)
	defer x.endRowWrite(&pairs)
	x.addLocked(events)
	for _, p := range pairs {
		x.active.setRow(p)
	}
	x.appendEnd = x.active.through()
}

// beginRowWrite must be called before rows change, and endRowWrite afterwards.
func (x *Index) beginRowWrite(pairs *[]Pair) {
	x.rowCache.beginWrite(*pairs)
	x.rowGaps.beginWrite(pairs)
}

func (x *Index) endRowWrite(pairs *[]Pair) {
	x.rowGaps.endWrite(pairs)
	x.rowCache.endWrite()
}

// Row returns the current value of a row, or nil if there is none, and the last position of the last fully added append
// at the time of the read. The caller must not modify the value.
func (x *Index) Row(key []byte) (value []byte, position uint64, err error) {
	values, position, err := x.values([][]byte{key}, false /* caches */)
	if err != nil {
		return nil, 0, err
	}
	return values[0], position, nil
}

// Values is like Row but reads several keys from one consistent state. It is fastest if the keys are sorted. Unlike Row,
// whose callers usually replace the row next, it caches the values.
func (x *Index) Values(keys ...[]byte) (values [][]byte, position uint64, err error) {
	return x.values(keys, true /* caches */)
}

func (x *Index) values(keys [][]byte, caches bool) (values [][]byte, position uint64, err error) {
	x.open.RLock()
	defer x.open.RUnlock()
	values = make([][]byte, len(keys))
	missing := make([]int, 0, len(keys)) // indexes of the keys that no overlay has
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
	var it lookupIter
	missing, writesEnded := x.rowCache.lookup(keys, values, missing, func() {
		stored.refs.Add(1)
		it, err = stored.borrow(prefixRow)
	})
	x.mu.RUnlock()
	if len(missing) == 0 {
		return values, position, nil
	}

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
	if caches {
		x.rowCache.add(keys, values, missing, writesEnded)
	}
	return values, position, nil
}

// WriteRows atomically writes rows directly to Pebble. They are visible to later reads unless an overlay shadows them.
// It is safe for concurrent use.
//
// WriteRows does not fsync. A crash may lose the most recent WriteRows and DropRows calls, each as a whole, but none
// that returned before a successful Commit. After a storage failure, every call fails.
func (x *Index) WriteRows(pairs []Pair) error {
	x.beginRowWrite(&pairs)
	defer x.endRowWrite(&pairs)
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

// SyncRows makes the earlier calls of WriteRows and DropRows durable, without a Commit.
func (x *Index) SyncRows() error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	err := x.store.failed()
	if err == nil {
		err = x.store.guard(func() error { return dbOf(&x.store).LogData(nil, pebble.Sync) })
	}
	if err != nil {
		return fmt.Errorf("index: sync rows: %w", err)
	}
	return nil
}

// DropRows deletes every stored row whose key has the prefix, with the same durability as WriteRows. Rows in the
// in-memory overlays are unaffected and are still committed.
func (x *Index) DropRows(prefix []byte) error {
	x.rowCache.beginDrop()
	defer x.rowCache.endWrite()
	defer x.store.hasUnflushedDrop.Store(true)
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
