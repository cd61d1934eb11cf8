package fold

import "cairn/fsm/index"

// Cache is a write-through Store that keeps a generation's recently written rows in memory for the following batches.
type Cache struct {
	Store
	newer, older map[string][]byte // values of rows, by key; nil = there is no such row
	bytes        int               // size of newer
	complete     bool              // the cache has all rows of the generation, so a row that it lacks does not exist
}

// cacheOverhead is the approximate memory per cached row in bytes, excluding its key and value.
const cacheOverhead = 64

// NewCache returns a cache in front of store. Set empty if the store has no rows of the generation yet.
func NewCache(store Store, empty bool) *Cache {
	return &Cache{Store: store, newer: make(map[string][]byte), complete: empty}
}

// Bound keeps the cache at about limit bytes by evicting the least recently written rows.
func (c *Cache) Bound(limit int) {
	if c.bytes > limit { // one batch has written more than fits
		*c = *NewCache(c.Store, false)
	} else if c.bytes > limit/2 {
		c.complete = c.complete && c.older == nil
		c.older = c.newer
		c.newer = make(map[string][]byte)
		c.bytes = 0
	}
}

// Row implements Source.
func (c *Cache) Row(key []byte) ([]byte, uint64, error) {
	value, ok := c.newer[string(key)]
	if !ok {
		value, ok = c.older[string(key)]
	}
	if ok || c.complete && key[8] == rowPrefix {
		return value, 0, nil
	}
	return c.Store.Row(key)
}

// WriteRows implements Store.
func (c *Cache) WriteRows(pairs []index.Pair) error {
	if err := c.Store.WriteRows(pairs); err != nil {
		return err
	}
	for _, p := range pairs {
		if p.Key[8] == rowPrefix {
			c.newer[string(p.Key)] = p.Value
			c.bytes += len(p.Key) + len(p.Value) + cacheOverhead
		}
	}
	return nil
}
