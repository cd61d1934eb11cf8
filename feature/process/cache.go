package process

import (
	"strings"
	"sync"
)

// maxCache is the capacity of a Cache, in bytes of events.
const maxCache = 32 << 20

// Cache stores workflow histories between worker reports, so that each report reads only new events. It is valid only
// while nothing is erased or deleted and events are read with the same schema versions. It is safe for concurrent use.
type Cache struct {
	mu   sync.Mutex
	all  map[string]*history // by cacheKey; guarded by mu
	size int                 // total bytes; guarded by mu
}

func cacheKey(g *Group, tag string) string {
	return g.Name + "\x00" + tag + "\x00" + strings.Join(g.Types, "\x00") + "\x01" + strings.Join(g.Within, "\x00")
}

// take returns a workflow's cached history, or an empty one. The caller owns it exclusively until put.
func (c *Cache) take(g *Group, tag string) *history {
	if c == nil {
		return newHistory(g, tag)
	}
	key := cacheKey(g, tag)
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.all[key]
	if h == nil {
		return newHistory(g, tag)
	}
	delete(c.all, key)
	c.size -= h.size
	h.Group = g // the cached Group has the callbacks of an earlier request
	return h
}

func (c *Cache) put(h *history) {
	if c == nil || h.last == 0 {
		return
	}
	key := cacheKey(h.Group, h.tag)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil || c.size+h.size > maxCache { // evict everything; the few active workflows are reread
		c.all, c.size = map[string]*history{}, 0
	}
	if c.all[key] == nil {
		c.all[key], c.size = h, c.size+h.size
	}
}
