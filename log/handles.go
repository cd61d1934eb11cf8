package eventlog

import (
	"container/list"
	"errors"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// idleHandles is the default for Options.OpenFiles, the number of idle segment files kept open.
const idleHandles = 256

// handles holds the segment files that are open for reading. A log may have tens of thousands of
// segments, so idle files are closed, least recently used first. A file in use is never closed.
type handles struct {
	dir   directory
	limit int

	mu     sync.Mutex
	open   map[uint64]*handle // keyed by the segment's first position
	idle   list.List          // LRU list of *handle that were released, most recently used last
	drops  uint64             // number of drop calls; lets adopt detect a concurrent file replacement
	closed bool
}

type handle struct {
	base uint64
	file vfs.File
	// refs, idle and dropped are guarded by handles.mu.
	refs    int
	idle    *list.Element // element of handles.idle; kept during later reads, so that they allocate nothing
	dropped bool          // no longer in handles.open; closed when refs reaches 0
}

func newHandles(d directory, limit int) *handles {
	return &handles{dir: d, limit: limit, open: make(map[uint64]*handle)}
}

// acquire returns the open file of a segment. It stays open until release.
func (c *handles) acquire(base uint64) (*handle, error) {
	for {
		h, drops, err := c.lookup(base)
		if h != nil || err != nil {
			return h, err
		}
		// Open the file without holding the lock, so that a slow open does not block other readers.
		f, err := c.dir.fs.Open(c.dir.join(SegmentName(base)))
		if errors.Is(err, fs.ErrNotExist) {
			err = &CorruptError{File: c.dir.join(SegmentName(base)), Reason: "the file is missing", Err: err}
		}
		if err != nil {
			return nil, err
		}
		if h, err = c.adopt(drops, base, f); h != nil || err != nil {
			return h, err
		}
	}
}

// lookup acquires the segment's handle if its file is already open. It also returns the current drop count, which the
// caller passes to adopt.
func (c *handles) lookup(base uint64) (*handle, uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, 0, ErrClosed
	}
	h := c.open[base]
	if h != nil {
		h.refs++
	}
	return h, c.drops, nil
}

// adopt takes ownership of f, a newly opened segment file, and returns an acquired handle. If the segment already has a
// handle, adopt closes f and returns that handle. If drop was called since lookup returned drops, f may be a replaced
// file, so adopt closes it and returns nil.
func (c *handles) adopt(drops, base uint64, f vfs.File) (*handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drops != drops {
		return nil, f.Close()
	}
	h := c.open[base]
	if c.closed || h != nil {
		if err := f.Close(); err != nil {
			return nil, err
		}
		if c.closed {
			return nil, ErrClosed
		}
		h.refs++
		return h, nil
	}
	h = &handle{base: base, file: f, refs: 1}
	c.open[base] = h
	return h, nil
}

// release drops one reference to h. Close errors are ignored, because nothing was written through the handle.
func (c *handles) release(h *handle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.refs--
	if h.refs > 0 {
		return
	}
	if h.dropped {
		_ = h.file.Close()
		return
	}
	if h.idle == nil {
		h.idle = c.idle.PushBack(h)
	}
	c.idle.MoveToBack(h.idle)
	for c.idle.Len() > c.limit {
		c.dropLocked(c.idle.Front().Value.(*handle))
	}
}

// drop evicts the cached handle of a segment whose file has been replaced.
func (c *handles) drop(base uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drops++
	if h := c.open[base]; h != nil {
		c.dropLocked(h)
	}
}

func (c *handles) dropLocked(h *handle) {
	delete(c.open, h.base)
	h.dropped = true
	if h.idle != nil {
		c.idle.Remove(h.idle)
	}
	if h.refs == 0 {
		_ = h.file.Close()
	}
}

// close closes idle files immediately, and files in use when they are released.
func (c *handles) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, h := range c.open {
		c.dropLocked(h)
	}
}

// segmentReader reads one segment through the file handle cache. It holds no handle between reads.
type segmentReader struct {
	handles *handles
	base    uint64
}

func (r segmentReader) ReadAt(p []byte, off int64) (int, error) {
	h, err := r.handles.acquire(r.base)
	if err != nil {
		return 0, err
	}
	defer r.handles.release(h)
	return h.file.ReadAt(p, off)
}
