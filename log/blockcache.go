package eventlog

import (
	"container/list"
	"sync"
)

// cachedSize is from which size on blocks are kept. Smaller ones are quick to decompress again, and have few events.
const cachedSize = 16 << 10

// decodedBlocks has the large blocks of packed files that were read last, whatever the number of open files.
var decodedBlocks = blockCache{limit: 16 << 20}

// blockCache keeps blocks, until newer ones need the memory or their file is closed. So nothing stays of
// payloads that are gone from the files.
type blockCache struct {
	limit int // bytes

	mu    sync.Mutex
	files map[*packedFile]map[int64]*list.Element // by number of the block
	used  list.List                               // of *cachedBlock, the one used last at the front
	bytes int
}

type cachedBlock struct {
	file  *packedFile
	i     int64
	bytes []byte // never changed
}

// get returns block i of a file.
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
	if c.files[b.file][b.i] != nil { // another reader was faster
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

// drop frees the blocks of a file.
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
