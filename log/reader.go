package eventlog

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"sync"

	"cairn/event"
)

// extent locates a record in a segment. The record starts at off. end is the offset of the next record or the end of
// the frames, so the range may include the next frame's header.
type extent struct {
	base     uint64 // first position of the segment
	off, end int64
	last     bool // true for the last record of the segment
}

// decoders pools the decoders for point reads. Decoded events remain valid after the decoder is reused.
var decoders = sync.Pool{New: func() any { return new(decoder) }}

func (l *Log) path(base uint64) string { return l.dir.join(SegmentName(base)) }

// Read returns the event at position after verifying its checksums. It returns a *CorruptError on corruption, and
// ErrNotFound if position is beyond Last.
func (l *Log) Read(position uint64) (event.Event, error) {
	x, err := l.locate(position)
	if err != nil {
		return event.Event{}, err
	}
	return l.eventAt(x, position, false /* stored */)
}

// ReadStored is like Read but also returns an erased payload that has not been overwritten yet. See ScanStored.
func (l *Log) ReadStored(position uint64) (event.Event, error) {
	x, err := l.locate(position)
	if err != nil {
		return event.Event{}, err
	}
	return l.eventAt(x, position, true /* stored */)
}

// eventAt reads the event at position from extent x. It omits an erased payload unless stored is true.
func (l *Log) eventAt(x extent, position uint64, stored bool) (e event.Event, err error) {
	d := decoders.Get().(*decoder)
	defer decoders.Put(d)
	if err := l.eventInto(&e, d, make([]byte, x.end-x.off), x, position, stored); err != nil {
		return event.Event{}, err
	}
	return e, nil
}

// eventInto is like eventAt, but reads the record into b, which has the size of x. The payload of e refers to b.
func (l *Log) eventInto(e *event.Event, d *decoder, b []byte, x extent, position uint64, stored bool) error {
	r, err := l.recordAt(b, x, position)
	if err != nil {
		return err
	}
	if err := d.record(r, e); err != nil {
		return l.corrupt(x.base, x.off, err)
	}
	if !stored && l.isErased(position) {
		stripPayload(e)
	}
	return nil
}

// ReadRecord returns the record at a position. Proofs depend on its digest, so that is verified even in a packed file.
func (l *Log) ReadRecord(position uint64) (Record, error) {
	x, err := l.locate(position)
	if err != nil {
		return Record{}, err
	}
	r, err := l.recordAt(make([]byte, x.end-x.off), x, position)
	if err != nil {
		return Record{}, err
	}
	r.packed = false
	d := decoders.Get().(*decoder)
	defer decoders.Put(d)
	err = d.parse(r.header())
	if err != nil {
		return Record{}, l.corrupt(x.base, x.off, err)
	}
	wiped, err := d.checkDigest(r)
	if err != nil {
		return Record{}, l.corrupt(x.base, x.off, err)
	}
	if wiped || l.isErased(position) {
		return Record{Header: r.header(), Erased: true}, nil
	}
	return Record{Header: r.header(), Salt: [16]byte(r.salted), Payload: r.payload()}, nil
}

// recordAt reads the record at extent x into b, and verifies its CRCs and its position.
func (l *Log) recordAt(b []byte, x extent, position uint64) (rawRecord, error) {
	h, err := l.handles.acquire(x.base)
	if err == nil {
		err = readFull(h.file, b, x.off)
		l.handles.release(h)
	}
	if err != nil {
		return rawRecord{}, l.corrupt(x.base, x.off, err)
	}
	r, err := decodeRecord(b, l.isErased)
	_, r.packed = h.file.(*packedFile)
	if err == nil {
		err = checkPosition(r.header(), position)
	}
	if err != nil {
		err = l.corrupt(x.base, x.off, err)
	}
	return r, err
}

func checkPosition(header []byte, position uint64) error {
	got, err := peekHeader(header)
	if err != nil {
		return err
	}
	return samePosition(got.position, position)
}

func samePosition(got, want uint64) error {
	if got != want {
		return formatError(fmt.Sprintf("record has position %d, expected %d", got, want))
	}
	return nil
}

// locate returns the segment and byte range of the record at position.
func (l *Log) locate(position uint64) (extent, error) {
	if position == 0 || position > l.Last() {
		return extent{}, ErrNotFound
	}
	l.mu.RLock()
	s := l.findLocked(position)
	if s == nil {
		l.mu.RUnlock()
		return extent{}, ErrNotFound
	}
	x := extent{base: s.base, end: s.end, last: position == s.last}
	i := int64(position - s.base)
	tableOffset := s.end
	if !s.sealed {
		x.off = int64(s.offsets[i])
		if !x.last {
			x.end = int64(s.offsets[i+1])
		}
		l.mu.RUnlock()
		return x, nil
	}
	l.mu.RUnlock()

	// The footer of a sealed segment starts with the offset of each record. The following entry bounds this record.
	b := make([]byte, tableEntry, 2*tableEntry)
	if !x.last {
		b = b[:2*tableEntry]
	}
	entryOffset := tableOffset + i*tableEntry
	if err := readFull(segmentReader{l.handles, x.base}, b, entryOffset); err != nil {
		return x, l.corrupt(x.base, entryOffset, err)
	}
	x.off = int64(binary.LittleEndian.Uint32(b))
	if !x.last {
		x.end = int64(binary.LittleEndian.Uint32(b[tableEntry:]))
	}
	if x.off < segmentHeaderSize+frameHeaderSize || x.end > tableOffset || x.end-x.off < recordOverhead {
		return x, l.corrupt(x.base, entryOffset, formatError("record offsets in the footer are invalid"))
	}
	return x, nil
}

// readHead reads and verifies the header of the record at position, but not its payload. It also returns the record's
// total size and its location.
func (l *Log) readHead(position uint64) (header []byte, recordSize int64, x extent, err error) {
	if x, err = l.locate(position); err != nil {
		return nil, 0, x, err
	}
	const firstReadSize = 1 << 10 // a longer header needs a second read
	b := make([]byte, min(firstReadSize, x.end-x.off))
	f := segmentReader{l.handles, x.base}
	if err = readFull(f, b, x.off); err != nil {
		return nil, 0, x, l.corrupt(x.base, x.off, err)
	}
	headSize, _, err := recordSizes(b)
	if err == nil && headSize > len(b) {
		if int64(headSize) > x.end-x.off {
			err = formatError("record is truncated")
		} else {
			b = slices.Grow(b, headSize-len(b))[:headSize]
			err = readFull(f, b, x.off)
		}
	}
	var head []byte
	var size int
	if err == nil {
		if head, size, err = checkHead(b); err == nil {
			header = head[leadSize:]
			err = checkPosition(header, position)
		}
	}
	if err != nil {
		err = l.corrupt(x.base, x.off, err)
	}
	return header, int64(size), x, err
}

// SeekTime returns the first position whose time is t or later, Last()+1 if
// there is none.
func (l *Log) SeekTime(t int64) (uint64, error) {
	end := l.Last()
	l.mu.RLock()
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].lastTime >= t })
	if i == len(l.segments) {
		l.mu.RUnlock()
		return end + 1, nil
	}
	low, high := l.segments[i].base, l.segments[i].last
	l.mu.RUnlock()
	// Binary search within the segment. Its last event has a time of at least t, but may be newer than position end, so
	// cap the upper bound.
	for high = min(high, end+1); low < high; {
		middle := low + (high-low)/2
		header, _, _, err := l.readHead(middle)
		if err != nil {
			return 0, fmt.Errorf("seek time %d: %w", t, err)
		}
		at, err := peekHeader(header)
		if err != nil {
			return 0, fmt.Errorf("seek time %d: %w", t, err)
		}
		if at.time >= t {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low, nil
}

// Sealed returns the sealed segments that end before position through, in ascending order. Together with ActiveAt it
// describes all bytes up to through. Both results depend only on through: a segment that ends exactly at through counts
// as active even if it has since been sealed. All these bytes are durable after Sync(through).
func (l *Log) Sealed(through uint64) []SegmentInfo {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var infos []SegmentInfo
	for _, s := range l.segments {
		if !s.sealed || s.last >= through {
			break
		}
		infos = append(infos, s.info())
	}
	return infos
}

// ActiveAt returns the name of the segment that contains position through, and the length of its prefix up to and
// including that event. name is "" if through is 0. It returns an error if through is not the last position of a frame.
func (l *Log) ActiveAt(through uint64) (name string, length int64, err error) {
	if through == 0 {
		return "", 0, nil
	}
	_, size, x, err := l.readHead(through)
	if err != nil {
		return "", 0, fmt.Errorf("length up to position %d: %w", through, err)
	}
	end := x.off + size
	if !x.last && x.end-end != frameHeaderSize {
		return "", 0, fmt.Errorf("length up to position %d: it does not end a frame", through)
	}
	return SegmentName(x.base), end, nil
}

// Written returns how many bytes of a segment file are written and will not change; ok is false if
// there is no such file.
func (l *Log) Written(name string) (size int64, ok bool) {
	base, ok := parseSegmentName(name)
	if !ok {
		return 0, false
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	if s := l.findLocked(base); s != nil && s.base == base {
		return s.size, true
	}
	return 0, false
}
