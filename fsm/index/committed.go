package index

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// committed is a reference-counted Pebble snapshot as of one commit. The index holds a reference until the next commit.
type committed struct {
	store *store
	snap  any    // *pebble.Snapshot; see opaque.go
	base  uint64 // position of the last event in the snapshot
	refs  atomic.Int64

	lastUUID []byte // greatest stored event ID key that is a UUID, or nil
	// lastHead is the head record that was read last. One operation often needs the same record several times.
	lastHead atomic.Pointer[Pair]

	mu   sync.Mutex
	idle []lookupIter // least recently used first
}

// lookupIter is a pooled iterator for point lookups. Creating an iterator, or moving it to another sstable, costs more
// than most reads. Each one therefore serves a single kind of key.
type lookupIter struct {
	keyIterator
	prefix    byte
	epoch     uint64 // store.epoch when the iterator was created
	rowWrites uint64 // store.rowWritesEnded at that time
}

// maxIdle limits the pooled iterators of one snapshot.
const maxIdle = 16

func (s *store) newCommitted(base uint64) (*committed, error) {
	g := &committed{store: s, base: base}
	g.refs.Store(1)
	err := s.guard(func() error {
		g.snap = dbOf(s).NewSnapshot()
		return nil
	})
	if err != nil {
		return g, err
	}
	g.lastUUID = g.findLastUUID()
	return g, nil
}

func (g *committed) release() error {
	if g.refs.Add(-1) > 0 {
		return nil
	}
	return g.store.guard(func() error { return errors.Join(g.dropIdle(), snapshotOf(g).Close()) })
}

// get returns the value of key, appended to dst[:0].
func (g *committed) get(key, dst []byte) (value []byte, ok bool, err error) {
	it, err := g.borrow(key[0])
	if err != nil {
		return dst[:0], false, fmt.Errorf("index: read: %w", err)
	}
	value = dst[:0]
	if it.SeekPrefixGE(key) {
		var v []byte
		v, err = it.ValueAndErr()
		value = append(value, v...)
		ok = true
	}
	if err = errors.Join(err, it.Error()); err != nil {
		return dst[:0], false, fmt.Errorf("index: read: %w", errors.Join(err, it.Close()))
	}
	return value, ok, g.putBack(it)
}

// borrow returns an iterator over the keys with a prefix. It performs no I/O. Rows are read from the database instead
// of the snapshot, because WriteRows changes them between commits.
func (g *committed) borrow(prefix byte) (it lookupIter, err error) {
	g.mu.Lock()
	for i, it := range slices.Backward(g.idle) {
		if it.prefix == prefix && g.reusable(it) {
			g.idle = slices.Delete(g.idle, i, i+1)
			g.mu.Unlock()
			return it, nil
		}
	}

	g.mu.Unlock()
	var from pebble.Reader = snapshotOf(g)
	if prefix == prefixRow {
		from = dbOf(g.store)
	}

	// Most lookups miss, so the last level's Bloom filters pay off, but only while they stay cached. Those of event IDs
	// outgrow the cache first, and loading a filter costs much more than the block read that it would save.
	isEventID := prefix == prefixID || prefix == prefixUUID
	filtersFitCache := g.base*filterBits/8 < uint64(g.store.cacheBytes/4)
	it = lookupIter{prefix: prefix, epoch: g.store.epoch.Load(), rowWrites: g.store.rowWritesEnded.Load()}
	it.keyIterator, err = newKeyIterator(from, &pebble.IterOptions{
		LowerBound:   []byte{prefix},
		UpperBound:   []byte{prefix + 1},
		UseL6Filters: !isEventID || filtersFitCache,
	})
	return it, err
}

// reusable reports whether it pins no obsolete sstables, and sees every row that a new iterator would see.
func (g *committed) reusable(it lookupIter) bool {
	return it.epoch == g.store.epoch.Load() && (it.prefix != prefixRow || it.rowWrites == g.store.rowWritesBegun.Load())
}

// putBack returns it to the pool, and closes the least recently used iterator if the pool is full.
func (g *committed) putBack(it lookupIter) error {
	g.mu.Lock()
	if g.reusable(it) && it.Error() == nil {
		g.idle = append(g.idle, it)
		if len(g.idle) <= maxIdle {
			g.mu.Unlock()
			return nil
		}
		it = g.idle[0]
		g.idle = slices.Delete(g.idle, 0, 1)
	}
	g.mu.Unlock()
	return it.Close()
}

// dropIdle closes the pooled iterators.
func (g *committed) dropIdle() error {
	g.mu.Lock()
	idle := g.idle
	g.idle = nil
	g.mu.Unlock()
	var err error
	for _, i := range idle {
		err = errors.Join(err, i.Close())
	}
	return err
}
