package storage

import (
	"math"
	"sync"

	"github.com/hashicorp/raft"
)

// Cache keeps the newest Raft entries in memory, so that replicating and applying them needs no disk reads. It is
// bounded by bytes. The Raft library's cache is bounded by count, which is unsuitable because entry sizes vary by a
// factor of ten thousand.
//
// It holds a contiguous range of indexes that ends with the newest entry, and only entries that the underlying store
// has accepted. Entries that the store has not written yet exist nowhere else, so they are kept regardless of the
// limit. Entries are shared with Raft and must not be modified once stored.
type Cache struct {
	raft.LogStore               // the underlying store
	written       func() uint64 // index up to which the store has written all entries
	limit         int64

	mu    sync.RWMutex
	logs  []*raft.Log // guarded by mu; logs[0] has index first
	first uint64      // guarded by mu
	bytes int64       // guarded by mu
}

var (
	_ raft.LogStore          = (*Cache)(nil)
	_ raft.MonotonicLogStore = (*Cache)(nil)
)

// NewCache returns a cache of at most limit bytes in front of a store.
func NewCache(under raft.LogStore, limit int64) *Cache {
	c := &Cache{LogStore: under, written: func() uint64 { return math.MaxUint64 }, limit: limit}
	if log, ok := under.(*Log); ok {
		c.written = log.pendingWrites.written
	}
	return c
}

// IsMonotonic delegates to the underlying store.
func (c *Cache) IsMonotonic() bool {
	m, ok := c.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// GetLog returns an entry from memory or from the store.
func (c *Cache) GetLog(index uint64, l *raft.Log) error {
	c.mu.RLock()
	if index >= c.first && index-c.first < uint64(len(c.logs)) {
		*l = *c.logs[index-c.first]
		c.mu.RUnlock()
		return nil
	}
	c.mu.RUnlock()
	return c.LogStore.GetLog(index, l)
}

// StoreLog writes one entry.
func (c *Cache) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries to the underlying store and then caches them.
func (c *Cache) StoreLogs(logs []*raft.Log) error {
	if err := c.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range logs {
		c.addLocked(l)
	}
	return nil
}

func (c *Cache) addLocked(l *raft.Log) {
	if len(c.logs) > 0 && l.Index != c.first+uint64(len(c.logs)) {
		c.clearLocked()
	}
	if len(c.logs) == 0 {
		c.first = l.Index
	}
	c.logs = append(c.logs, l)
	c.bytes += logSize(l)
	drop := 0
	for excess := c.bytes - c.limit; excess > 0 && c.first+uint64(drop) <= c.written(); drop++ {
		excess -= logSize(c.logs[drop])
	}
	c.dropLocked(drop)
}

// dropLocked evicts the n oldest entries. It clears their slots so that they can be garbage collected before append
// reallocates the slice.
func (c *Cache) dropLocked(n int) {
	for i := range n {
		c.bytes -= logSize(c.logs[i])
		c.logs[i] = nil
	}
	c.logs = c.logs[n:]
	c.first += uint64(n)
}

func (c *Cache) clearLocked() {
	c.logs = nil
	c.first = 0
	c.bytes = 0
}

// DeleteRange removes entries from either end of the store and from memory.
func (c *Cache) DeleteRange(first, last uint64) error {
	// Evict first, so that a concurrent reader never finds a cached entry that the store has already deleted.
	c.mu.Lock()
	c.forgetLocked(first, last)
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}

func (c *Cache) forgetLocked(first, last uint64) {
	if len(c.logs) == 0 || last < first {
		return
	}
	newest := c.first + uint64(len(c.logs)) - 1
	switch {
	case last < c.first || first > newest:
	case first <= c.first && last >= newest:
		c.clearLocked()
	case first <= c.first:
		c.dropLocked(int(last - c.first + 1))
	default: // evict everything from first onwards, so that the cached range stays contiguous
		left := int(first - c.first)
		for i := left; i < len(c.logs); i++ {
			c.bytes -= logSize(c.logs[i])
			c.logs[i] = nil
		}
		c.logs = c.logs[:left]
	}
}

// Size returns the total size of the cached entries in bytes.
func (c *Cache) Size() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bytes
}
