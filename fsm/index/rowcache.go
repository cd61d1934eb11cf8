package index

import "sync"

const (
	// rowCacheShare is the size of the index's block cache divided by that of its row cache.
	rowCacheShare = 16
	// maxCachedRow is the size of the largest cached value. A lookup is cheap compared with sending a larger one.
	maxCachedRow = 8 << 10
	// cachedRowOverhead is the approximate memory of a cached row in bytes, excluding its key and value.
	cachedRowOverhead = 64
)

// rowCache holds stored rows that were read recently, because looking up each row of a page in Pebble costs more than finding the
// page. A write removes its rows before they change, so a cached value equals the stored one in every state that a reader can see.
// The mutex is acquired after Index.mu.
type rowCache struct {
	limitBytes int

	mu           sync.RWMutex
	newer, older map[string][]byte // once newer has half of limitBytes, it replaces older
	newerBytes   int
	writesBegun  uint64
	writesEnded  uint64
}

// beginWrite must be called before rows change, and endWrite afterwards.
func (c *rowCache) beginWrite(pairs []Pair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writesBegun++
	for _, p := range pairs {
		delete(c.newer, string(p.Key))
		delete(c.older, string(p.Key))
	}
}

// beginDrop is like beginWrite, for a change of any rows.
func (c *rowCache) beginDrop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writesBegun++
	c.newer, c.older = nil, nil
	c.newerBytes = 0
}

func (c *rowCache) endWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writesEnded++
}

// lookup sets values[i] for each i in wanted whose key is cached, and returns the other indexes. If there are any, it calls
// takeSnapshot, which must not block, and whose state is consistent with the cached values. writesEnded is for add.
func (c *rowCache) lookup(keys, values [][]byte, wanted []int, takeSnapshot func()) (missing []int, writesEnded uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	missing = wanted[:0]
	for _, i := range wanted {
		value, ok := c.newer[string(keys[i])]
		if !ok {
			value, ok = c.older[string(keys[i])]
		}
		values[i] = value
		if !ok {
			missing = append(missing, i)
		}
	}
	if len(missing) > 0 {
		takeSnapshot()
	}
	return missing, c.writesEnded
}

// add caches the values that were read from the snapshot of lookup, unless that may have missed a write.
func (c *rowCache) add(keys, values [][]byte, missing []int, writesEnded uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writesBegun != writesEnded {
		return
	}
	for _, i := range missing {
		if values[i] == nil || len(values[i]) > maxCachedRow {
			continue
		}
		if c.newer == nil || c.newerBytes >= c.limitBytes/2 {
			c.older = c.newer
			c.newer = map[string][]byte{}
			c.newerBytes = 0
		}
		c.newer[string(keys[i])] = values[i]
		c.newerBytes += len(keys[i]) + len(values[i]) + cachedRowOverhead
	}
}
