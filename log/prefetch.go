package eventlog

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// A read that takes longer than slowRead probably went to disk. On a busy machine a page cache hit is occasionally that
// slow too, and needless prefetching would double the cost of the remaining reads. Prefetching therefore starts only
// after slowReads consecutive slow reads.
const (
	slowRead  = 50 * time.Microsecond
	slowReads = 3
)

// Points performs point reads of events, and can prefetch them concurrently when they are not in the page cache. It is
// not safe for concurrent use and must be closed.
type Points struct {
	Log     *Log
	Stored  bool          // include erased payloads that are not yet overwritten, as ReadStored does
	slow    int           // number of consecutive slow reads
	ahead   []*prefetched // pending prefetch batches, in request order
	readers sync.WaitGroup
	ended   atomic.Bool  // set by Close to cancel pending prefetches
	memory  *pointMemory // nil unless Reuse was called
	event   event.Event
}

// prefetched is a batch of events that one goroutine prefetches.
type prefetched struct {
	positions []uint64         // positions that Read has not consumed yet
	events    chan event.Event // events in the order of positions; closed early if Read must fetch the rest itself
}

// pointMemory is the memory that successive point reads reuse.
type pointMemory struct {
	record  []byte
	decoder decoder
}

var pointMemories = sync.Pool{New: func() any { return &pointMemory{decoder: decoder{block: textBlock}} }}

// Reuse makes the payload and tags of an event valid only until the next Read or Close, as those of a Scanner are.
func (p *Points) Reuse() { p.memory = pointMemories.Get().(*pointMemory) }

// Read is like Log.Read, but returns the prefetched event if there is one. The next call overwrites the result.
func (p *Points) Read(position uint64) (*event.Event, error) {
	if len(p.ahead) > 0 {
		var ok bool
		p.event, ok = p.take(position)
		if ok {
			return &p.event, nil
		}
	}
	begun := time.Now()
	err := p.readFromLog(position)
	if p.Slow() || time.Since(begun) > slowRead {
		p.slow++
	} else {
		p.slow = 0
	}
	return &p.event, err
}

// readFromLog reads an event that was not prefetched into p.event.
func (p *Points) readFromLog(position uint64) error {
	location, err := p.Log.locate(position)
	if err != nil {
		return err
	}
	memory := p.memory
	if memory == nil {
		p.event, err = p.Log.eventAt(location, position, p.Stored)
		return err
	}

	memory.record = resize(memory.record, location.end-location.off)
	p.event = event.Event{Tags: p.event.Tags}
	return p.Log.eventInto(&p.event, &memory.decoder, memory.record, location, position, p.Stored)
}

// take returns the event at position if it was prefetched, and discards the prefetched events before it.
func (p *Points) take(position uint64) (event.Event, bool) {
	for ; len(p.ahead) > 0; p.ahead = p.ahead[1:] {
		batch := p.ahead[0]
		for len(batch.positions) > 0 {
			next := batch.positions[0]
			batch.positions = batch.positions[1:]
			e, ok := <-batch.events
			if next == position {
				return e, ok
			}
		}
	}
	return event.Event{}, false
}

// Slow reports whether reads have been waiting for the disk. If so, the caller should call Prefetch with the upcoming
// positions.
func (p *Points) Slow() bool { return p.slow >= slowReads }

const (
	// prefetchMost limits both the bytes prefetched for one record and the total bytes that one goroutine buffers.
	prefetchMost = 64 << 10
	// prefetchTogether is the number of records that one goroutine prefetches. On a fast disk, issuing a request costs
	// as much CPU time as waiting for it, so several goroutines issue requests in parallel.
	prefetchTogether = 32
)

// Prefetch starts reading the events at positions in the background. Subsequent Read calls must request these
// positions, or a subset, in the same order and with no others in between.
func (p *Points) Prefetch(positions []uint64) {
	for chunk := range slices.Chunk(slices.Clone(positions), prefetchTogether) {
		batch := &prefetched{positions: chunk, events: make(chan event.Event, len(chunk))}
		p.ahead = append(p.ahead, batch)
		p.readers.Go(func() { p.prefetch(chunk, batch.events) })
	}
}

// Close cancels prefetching and waits for the prefetch goroutines to exit.
func (p *Points) Close() {
	p.ended.Store(true)
	p.readers.Wait()
	if p.memory != nil && cap(p.memory.record) <= prefetchMost {
		pointMemories.Put(p.memory)
	}
	p.memory = nil
}

// prefetch sends the events at positions to events. To overlap disk I/O, it issues all hints of a stage before it waits
// for any: first for the footer offsets, then for the block tables of packed files, then for the records. It stops at a
// record that fails or exceeds the buffer limit, and Read fetches the rest.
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
		record, err := l.locate(position)
		if err != nil || p.ended.Load() {
			break
		}
		l.advise(record.base, func(f vfs.File) error {
			if packed, ok := f.(*packedFile); ok {
				return packed.prefetchEntries(record.off, min(record.end-record.off, prefetchMost))
			}
			return nil
		})
		extents = append(extents, record)
	}

	for _, record := range extents {
		l.advise(record.base, func(f vfs.File) error { return f.Prefetch(record.off, min(record.end-record.off, prefetchMost)) })
	}
	bytesLeft := int64(prefetchMost)
	for i, record := range extents {
		bytesLeft -= record.end - record.off
		if bytesLeft < 0 || p.ended.Load() {
			return
		}
		e, err := l.eventAt(record, positions[i], p.Stored)
		if err != nil {
			return
		}
		events <- e
	}
}

// entry locates the footer entry that stores the record offset for position. ok is false if the segment has no footer
// yet.
func (l *Log) entry(position uint64) (base uint64, at int64, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.findLocked(position)
	if s == nil || !s.sealed {
		return 0, 0, false
	}
	return s.base, s.end + int64(position-s.base)*tableEntry, true
}

// advise issues a prefetch hint for the segment starting at base. It ignores errors, because the subsequent read
// reports them.
func (l *Log) advise(base uint64, request func(vfs.File) error) {
	h, err := l.handles.acquire(base)
	if err != nil {
		return
	}
	defer l.handles.release(h)
	_ = request(h.file)
}
