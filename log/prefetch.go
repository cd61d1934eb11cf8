package eventlog

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// slowRead is a duration that reads from a disk exceed. On a busy machine a read from the page cache does so
// too now and then, and reading ahead would double the cost of the rest. So it takes some in a row.
const (
	slowRead  = 50 * time.Microsecond
	slowReads = 3
)

// Points reads single events, and several at once if they come from a cold disk. One goroutine uses
// it and closes it.
type Points struct {
	Log     *Log
	Stored  bool          // read as ReadStored does
	slow    int           // reads in a row that were
	ahead   []*prefetched // in the order in which they were requested
	readers sync.WaitGroup
	ended   atomic.Bool // pending reads are no longer needed
}

// prefetched is the work of one goroutine that reads ahead.
type prefetched struct {
	positions []uint64         // not yet taken
	events    chan event.Event // of positions, in the same order; closed early if Read must read the rest
}

// Read is Log.Read.
func (p *Points) Read(position uint64) (event.Event, error) {
	if e, ok := p.take(position); ok {
		return e, nil
	}
	read := p.Log.Read
	if p.Stored {
		read = p.Log.ReadStored
	}
	if p.Slow() {
		return read(position)
	}
	begun := time.Now()
	e, err := read(position)
	if p.slow++; time.Since(begun) <= slowRead {
		p.slow = 0
	}
	return e, err
}

// take returns the event at a position if it was read ahead, and drops those before it.
func (p *Points) take(position uint64) (event.Event, bool) {
	for ; len(p.ahead) > 0; p.ahead = p.ahead[1:] {
		a := p.ahead[0]
		for len(a.positions) > 0 {
			at := a.positions[0]
			a.positions = a.positions[1:]
			if e, ok := <-a.events; at == position {
				return e, ok
			}
		}
	}
	return event.Event{}, false
}

// Slow reports whether reads had to wait for the disk. Then it pays to call Prefetch with the next
// positions.
func (p *Points) Slow() bool { return p.slow >= slowReads }

const (
	// prefetchMost limits the bytes that are read ahead of one record, and those that one goroutine
	// keeps.
	prefetchMost = 64 << 10
	// prefetchTogether is how many records one goroutine reads. On a fast disk a request takes as
	// much processor time as waiting for its result, so several goroutines send requests at once.
	prefetchTogether = 32
)

// Prefetch begins to read the events at some positions. The caller must then call Read for these
// positions or some of them, in the same order, and for no others in between.
func (p *Points) Prefetch(positions []uint64) {
	for some := range slices.Chunk(slices.Clone(positions), prefetchTogether) {
		a := &prefetched{positions: some, events: make(chan event.Event, len(some))}
		p.ahead = append(p.ahead, a)
		p.readers.Go(func() { p.prefetch(some, a.events) })
	}
}

// Close waits until no goroutine of Prefetch uses the log.
func (p *Points) Close() {
	p.ended.Store(true)
	p.readers.Wait()
}

// prefetch first requests all offsets in the footers, which are on disk, too, before it waits for
// the first one. It does the same with the block tables of packed files. Then it requests all records
// and reads them. Records that fail or are too large are left to Read.
func (p *Points) prefetch(positions []uint64, events chan<- event.Event) {
	defer close(events)
	l := p.Log
	for _, position := range positions {
		if base, at, ok := l.entry(position); ok {
			l.advise(base, func(f vfs.File) error { return f.Prefetch(at, 2*tableEntry) })
		}
	}
	extents := make([]extent, 0, len(positions))
	for _, position := range positions {
		x, err := l.locate(position)
		if err != nil || p.ended.Load() {
			break
		}
		l.advise(x.base, func(f vfs.File) error {
			if packed, ok := f.(*packedFile); ok {
				return packed.prefetchEntries(x.off, min(x.end-x.off, prefetchMost))
			}
			return nil
		})
		extents = append(extents, x)
	}
	for _, x := range extents {
		l.advise(x.base, func(f vfs.File) error { return f.Prefetch(x.off, min(x.end-x.off, prefetchMost)) })
	}
	room := int64(prefetchMost)
	for i, x := range extents {
		if room -= x.end - x.off; room < 0 || p.ended.Load() {
			return
		}
		e, err := l.eventAt(x, positions[i], p.Stored)
		if err != nil {
			return
		}
		events <- e
	}
}

// entry returns where a footer has the offset of a position's record; ok is false if its segment
// has no footer yet.
func (l *Log) entry(position uint64) (base uint64, at int64, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.findLocked(position)
	if s == nil || !s.sealed {
		return 0, 0, false
	}
	return s.base, s.end + int64(position-s.base)*tableEntry, true
}

// advise tells the disk what will be read of a segment. Errors are left to that read.
func (l *Log) advise(base uint64, request func(vfs.File) error) {
	h, err := l.handles.acquire(base)
	if err != nil {
		return
	}
	defer l.handles.release(h)
	_ = request(h.file)
}
