package eventlog

import (
	"container/list"
	"sync"
)

// cachedSize is the minimum size of a block that is cached after decompression. Smaller blocks hold few events and are
// cheap to decompress again.
const cachedSize = 16 << 10

// decodedBlocks caches recently decompressed large blocks. All packed files share it, so memory use does not grow with
// the number of open files.
var decodedBlocks = blockCache{limit: 16 << 20}

// blockCache is an LRU cache of decompressed blocks. Closing a file evicts its blocks, so a payload that was erased
// from disk does not remain in the cache.
type blockCache struct {
	limit int // capacity in bytes

	mu    sync.Mutex
	files map[*packedFile]map[int64]*list.Element // cached blocks by file and block number
	used  list.List                               // LRU list of *cachedBlock, most recently used first
	bytes int
}

type cachedBlock struct {
	file  *packedFile
	i     int64
	bytes []byte // decompressed contents; immutable
}

// get returns the decompressed block i of f, reading and caching it on a miss.
func (c *blockCache) get(f *packedFile, i int64) ([]byte, error) {
	c.mu.Lock()
	if e := c.files[f][i]; e != nil {
		c.used.MoveToFront(e)
		c.mu.Unlock()
		return e.Value.(*cachedBlock).bytes, nil
	}
	c.mu.Unlock()
	from, to := f.span(i)
	b := make([]byte, to-from)
	err := f.decodeRun(b, from, i, i+1)
	if err == nil {
		c.add(&cachedBlock{f, i, b})
	}
	return b, err
}

func (c *blockCache) add(b *cachedBlock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files[b.file][b.i] != nil { // a concurrent reader already cached this block
		return
	}
	if c.files == nil {
		c.files = make(map[*packedFile]map[int64]*list.Element)
	}
	if c.files[b.file] == nil {
		c.files[b.file] = make(map[int64]*list.Element)
	}
	c.files[b.file][b.i] = c.used.PushFront(b)
	for c.bytes += len(b.bytes); c.bytes > c.limit; {
		c.dropLocked(c.used.Back())
	}
}

// drop evicts all cached blocks of f.
func (c *blockCache) drop(f *packedFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.files[f] {
		c.dropLocked(e)
	}
}

func (c *blockCache) dropLocked(e *list.Element) {
	b := c.used.Remove(e).(*cachedBlock)
	c.bytes -= len(b.bytes)
	delete(c.files[b.file], b.i)
	if len(c.files[b.file]) == 0 {
		delete(c.files, b.file)
	}
}
