package index

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// nearKey is the size of the stack buffer for event ID keys. Longer keys are allocated on the heap.
const nearKey = 128

// Answers takes the place of the stream in a Lookup of an answer key's digest, which is unique in the whole log.
const Answers = ""

// Lookup returns the position of the event in stream with the given client-supplied ID. Apply calls it to deduplicate
// every such ID, so nearly all lookups miss. Only the Apply goroutine may call it.
func (x *Index) Lookup(id, stream string) (position uint64, ok bool, err error) {
	var near [nearKey]byte
	key := idKey(near[:0], id, stream)
	x.open.RLock()
	defer x.open.RUnlock()
	x.mu.RLock()
	if x.closed {
		x.mu.RUnlock()
		return 0, false, ErrClosed
	}
	if x.recent.lacks(stream, id) {
		x.mu.RUnlock()
		return 0, false, nil
	}
	position = findID(key, x.active, x.frozen)
	if position > 0 {
		x.mu.RUnlock()
		return position, true, nil
	}
	stored := x.committed
	stored.refs.Add(1) // safe because the index still holds its own reference
	x.mu.RUnlock()
	version, known := x.knownVersion(stream)
	if !known || version > 0 || stream == Answers { // a stream without events has no IDs
		position, err = stored.findID(key)
	}
	releaseErr := stored.release()
	if err == nil {
		err = releaseErr
	}
	return position, position > 0, err
}

// Lookup returns the position of the event in stream with the given client-supplied ID.
func (v *View) Lookup(id, stream string) (position uint64, ok bool, err error) {
	if v.err != nil {
		return 0, false, v.err
	}
	var near [nearKey]byte
	key := idKey(near[:0], id, stream)
	v.index.mu.RLock()
	if v.index.recent.lacks(stream, id) { // the filter covers at least the events of the view
		v.index.mu.RUnlock()
		return 0, false, nil
	}
	position = findID(key, v.active, v.frozen)
	v.index.mu.RUnlock()
	if position == 0 {
		position, err = v.committed.findID(key)
	}
	if position == 0 || position > v.at {
		return 0, false, err
	}
	return position, true, nil
}

// findID looks up an event ID key in the in-memory overlays and returns the event's position, or 0. IDs are unique
// within a stream.
func findID(key []byte, overlays ...*overlay) (position uint64) {
	for _, o := range overlays {
		if o == nil || o.isAhead(key) {
			continue
		}
		if ent := o.ids.find(key); ent != nil {
			return o.base + uint64(ent.first)
		}
	}
	return 0
}

// findID looks up an event ID key in Pebble and returns the event's position, or 0. It skips the read for a UUID
// greater than all stored ones, which is common because UUIDv7 values are time-ordered.
func (g *committed) findID(key []byte) (position uint64, err error) {
	if key[0] == prefixUUID && bytes.Compare(key, g.lastUUID) > 0 {
		return 0, nil
	}
	key = bytes.Clone(key) // keys passed to Pebble escape; the copy lets the caller's buffer stay on the stack
	var buf [16]byte
	value, ok, err := g.get(key, buf[:0])
	if err != nil || !ok {
		return 0, err
	}
	return decodeID(key, value)
}

// findLastUUID returns the greatest stored UUID key. On a read error it returns a key above all UUID keys, so that
// every lookup reads from Pebble and reports the error.
func (g *committed) findLastUUID() []byte {
	it, err := snapshotOf(g).NewIter(&pebble.IterOptions{LowerBound: []byte{prefixUUID}, UpperBound: []byte{prefixUUID + 1}})
	if err != nil {
		return []byte{prefixUUID + 1}
	}
	var last []byte
	if it.Last() {
		last = bytes.Clone(it.Key())
	}
	if it.Close() != nil {
		return []byte{prefixUUID + 1}
	}
	return last
}
