package archive

import (
	"context"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Read-ahead limits. The request size doubles while a file is read sequentially. Nearly sequential reads count too,
// because the blocks of a compressed segment are read concurrently.
const (
	firstRead = 64 << 10
	maxRead   = 8 << 20
	maxChunks = 3 // chunks cached per reader: the last two, and the block table of a compressed segment
)

// chunk is a cached byte range of a file.
type chunk struct {
	at   int64
	data []byte
	step int64 // read-ahead size with which the chunk was fetched
}

func (c *chunk) end() int64 { return c.at + int64(len(c.data)) }

// reader reads a file from the store with read-ahead.
type reader struct {
	vfs.File // nil, because the write methods are never called
	ctx      context.Context
	store    Store
	file     File
	same     bool // fail with ErrReplaced if the file has changed since it was listed
	info     info
	next     int64 // offset of the next Read, which one goroutine at a time may call

	mu     sync.Mutex
	chunks []chunk // LRU cache, most recently used last
}

func newReader(ctx context.Context, store Store, f File) *reader {
	return &reader{ctx: ctx, store: store, file: f}
}

func (r *reader) Stat() (vfs.FileInfo, error) { return r.info, nil }

func (r *reader) Close() error { return nil }

func (r *reader) Prefetch(int64, int64) error { return nil }

func (r *reader) Fd() uintptr { return vfs.InvalidFd }

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.ReadAt(p, r.next)
	r.next += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

func (r *reader) ReadAt(p []byte, off int64) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n < len(p) {
		at := off + int64(n)
		if at >= r.file.Size {
			return n, io.EOF
		}
		i := slices.IndexFunc(r.chunks, func(c chunk) bool { return c.at <= at && at < c.end() })
		if i < 0 {
			if err := r.fetch(at, int64(len(p)-n)); err != nil {
				return n, err
			}
			continue
		}
		c := r.chunks[i]
		r.chunks = append(slices.Delete(r.chunks, i, i+1), c)
		n += copy(p[n:], c.data[at-c.at:])
	}
	return n, nil
}

// fetch downloads and caches a byte range. If the range starts shortly after a cached chunk, fetch continues from that
// chunk's end and doubles the read-ahead.
func (r *reader) fetch(at, size int64) error {
	next := chunk{at: at, step: firstRead}
	for _, c := range r.chunks {
		gap := at - c.end()
		if gap >= 0 && gap <= c.step {
			next = chunk{at: c.end(), step: min(2*c.step, maxRead)}
		}
	}

	length := max(at+size-next.at, next.step)
	var b []byte
	var err error
	if r.same {
		b, err = r.store.GetSame(r.ctx, r.file, next.at, length)
	} else {
		b, err = r.store.Get(r.ctx, r.file.Name, next.at, length)
	}
	if err == nil && next.at+int64(len(b)) <= at {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return &os.PathError{Op: "read", Path: r.store.String(r.file.Name), Err: err}
	}

	next.data = b
	r.chunks = append(r.chunks, next)
	if len(r.chunks) > maxChunks {
		r.chunks = slices.Delete(r.chunks, 0, 1)
	}
	return nil
}
