package eventlog

import (
	"io"
	"sync"
)

// readAhead holds the chunk that follows a window. A scan of a packed segment decompresses it in the background while
// the caller consumes the current chunk.
type readAhead struct {
	next []byte // filled until done is closed, or nil; the first aheadRoom bytes are reserved for the previous chunk's tail
	off  int64  // segment offset of the chunk being read ahead
	done chan struct{}
	err  error // result of the background read; set before done is closed

	used []byte // the read-ahead buffer that currently backs the window, if any
}

const (
	// aheadSize is the read-ahead size of a long scan. Larger chunks make the scan wait for the background goroutine
	// less often.
	aheadSize = 1 << 20
	// aheadRoom is the maximum size of a record that can span two read-ahead chunks. Larger records fall back to a
	// synchronous read.
	aheadRoom = chunkSize
)

var aheadBuffers = sync.Pool{New: func() any { return new([]byte) }}

// readAhead starts decompressing the next chunk in the background, if the file is packed and the scan is long enough to
// benefit.
func (w *window) readAhead(limit int64) {
	off := w.off + int64(len(w.buf))
	want := min(w.walked/chunkShare, aheadSize)
	if want < chunkSize || off >= limit {
		return
	}
	h, packed := packedIn(w.file)
	if !packed || off >= h.end {
		return
	}
	// Round up to a block boundary, because whole blocks bypass the cache and are decompressed in parallel.
	_, end := h.span(h.blockAt(min(off+want, h.end) - 1))
	size := aheadRoom + int(min(end, limit)-off)
	buf := *aheadBuffers.Get().(*[]byte)
	if cap(buf) < size {
		buf = make([]byte, size)
	}
	a := &w.ahead
	a.next = buf[:size]
	a.off = off
	a.done = make(chan struct{})
	a.err = nil
	go func() { // takeAhead or release waits for this goroutine
		defer close(a.done)
		a.err = readFull(w.file, a.next[aheadRoom:], off)
	}()
}

// takeAhead advances the window to the read-ahead chunk. It returns false if that chunk cannot supply the n bytes at
// off.
func (w *window) takeAhead(off int64, n int) bool {
	a := &w.ahead
	if a.next == nil {
		return false
	}
	<-a.done
	next := a.next
	kept := a.off - off
	a.next = nil

	begin := aheadRoom - kept
	startsInWindow := off >= w.off && kept >= 0
	fits := begin >= 0 && int64(n) <= int64(len(next))-begin
	if a.err != nil || !startsInWindow || !fits {
		a.free(next)
		return false
	}

	copy(next[begin:], w.buf[off-w.off:])
	a.free(a.used)
	a.used = next
	w.buf = next[begin:]
	w.off = off
	w.walked += int64(len(next) - aheadRoom)
	return true
}

func (a *readAhead) free(b []byte) {
	if b != nil {
		aheadBuffers.Put(&b)
	}
}

func (a *readAhead) release() {
	if a.next != nil {
		<-a.done
	}
	a.free(a.next)
	a.free(a.used)
	*a = readAhead{}
}

// packedIn reports whether r reads a packed (compressed) file, and returns its header if so.
func packedIn(r io.ReaderAt) (packedHeader, bool) {
	var f io.ReaderAt
	switch r := r.(type) {
	case *file:
		f = r.File
	case segmentReader:
		if h, err := r.handles.acquire(r.base); err == nil {
			defer r.handles.release(h)
			f = h.file
		}
	}
	if p, packed := f.(*packedFile); packed {
		return p.packedHeader, true
	}
	return packedHeader{}, false
}
