package eventlog

import (
	"encoding/binary"

	"cairn/event"
)

// Scanner iterates over events in ascending or descending position order. It is not safe for concurrent use.
//
//	s := log.Scan(from)
//	defer s.Close()
//	for s.Next() {
//		use(s.Event())
//	}
//	return s.Err()
type Scanner struct {
	log    *Log
	back   bool
	frames bool   // the scan must start on a frame boundary
	stored bool   // include erased payloads that are not yet overwritten
	serial bool   // see Serial
	next   uint64 // position of the event that Next reads next

	base     uint64      // first position of the current segment; 0 before the first read
	readable uint64      // forward scans: cached last readable position of the current segment
	reader   frameReader // used by forward scans
	packed   bool        // forward scans: whether the current segment is compressed
	table    table       // record offsets for reverse scans

	decoder decoder
	raw     rawRecord
	event   event.Event
	err     error
	closed  bool
}

// textBlock is the size of the arena that backs the strings of scanned events. About ten events share one allocation.
const textBlock = 2 << 10

// Scan returns a Scanner that reads forward, starting at position from.
func (l *Log) Scan(from uint64) *Scanner {
	return &Scanner{log: l, next: max(from, 1), decoder: decoder{block: textBlock}}
}

// ScanBack returns a Scanner that reads backward to position 1, starting at position from, or at Last if from is
// higher.
func (l *Log) ScanBack(from uint64) *Scanner {
	return &Scanner{log: l, back: true, next: min(from, l.Last()), decoder: decoder{block: textBlock}}
}

// Serial makes a new forward scan work only on its caller's goroutine, instead of decompressing ahead on all cores. It is for
// callers that run several scans, or that must leave cores free. It returns s.
func (s *Scanner) Serial() *Scanner {
	s.serial = true
	return s
}

// Next advances to the next event and reports whether there is one. A forward scan returns false at the end of the log,
// and can resume after more events are appended. After an error, Next always returns false.
func (s *Scanner) Next() bool {
	if s.err != nil || s.closed {
		return false
	}
	var ok bool
	if s.back {
		ok, s.err = s.down()
	} else {
		ok, s.err = s.up()
	}
	if !ok {
		s.err = s.log.report(s.base, s.err)
		s.Release()
	}
	return ok
}

// Event returns the current event. It is valid until the next call to Next, Release or Close, which reuse the memory of
// Data, Meta and Tags. Its strings stay valid, but retaining one keeps textBlock bytes in memory.
func (s *Scanner) Event() *event.Event { return &s.event }

// Header returns the record header of the event that Next has read, valid as long as Event is.
func (s *Scanner) Header() []byte { return s.raw.header() }

// Err returns the error that stopped the scan, or nil at the end of the log. Corruption is reported as a *CorruptError.
func (s *Scanner) Err() error { return s.err }

// Release frees the read buffers without ending the scan. Call it before a long pause between calls to Next.
func (s *Scanner) Release() {
	s.reader.release()
	s.table.window.release()
	s.raw = rawRecord{}
	s.event.Data = nil
	s.event.Meta = nil
}

// Close ends the scan.
func (s *Scanner) Close() {
	s.closed = true
	s.Release()
}

// up reads the event at s.next in a forward scan.
func (s *Scanner) up() (bool, error) {
	if s.next > s.readable {
		if ok, err := s.extend(); !ok {
			return false, err
		}
	}
	reader := &s.reader
	if reader.left == 0 {
		atFrame, err := reader.atFrame()
		if err == nil && atFrame {
			err = s.enter()
		}
		if err != nil {
			return false, err
		}
	}
	at := reader.off
	r, err := reader.record()
	if err != nil {
		return false, err
	}
	r.packed = s.packed
	if err := s.take(r); err != nil {
		return false, corrupt(reader.path, at, err)
	}
	s.next++
	return true, nil
}

// enter reads a frame header and checks its position range. Frames become readable atomically, so a frame that extends
// past s.readable is corrupt. It must be rejected here, because the scan would never reach its CRC check.
func (s *Scanner) enter() error {
	k := &s.reader
	if err := k.enter(); err != nil {
		return err
	}
	if k.frame.first != s.next || k.frame.last() > s.readable {
		return k.damage(k.start, "frame does not follow the previous frame")
	}
	return nil
}

// take decodes the record and checks that it has position s.next.
func (s *Scanner) take(r rawRecord) error {
	if err := s.decoder.record(r, &s.event); err != nil {
		return err
	}
	s.raw = r
	if !s.stored && s.log.isErased(s.next) {
		stripPayload(&s.event)
	}
	return samePosition(s.event.Position, s.next)
}

// extend refreshes the readable range of a forward scan and moves to the next segment if necessary. ok is false at the
// end of the log.
func (s *Scanner) extend() (ok bool, err error) {
	l := s.log
	last := l.Last()
	if s.next > last {
		return false, nil
	}
	l.mu.RLock()
	seg := l.findLocked(s.next)
	if seg == nil {
		l.mu.RUnlock()
		return false, ErrNotFound
	}
	base := seg.base
	readable := min(seg.last, last)
	limit := seg.end
	l.mu.RUnlock()
	s.readable, s.reader.limit = readable, limit
	if base == s.base {
		return true, nil
	}
	s.reader.release()
	s.base = base
	s.reader = frameReader{window: window{file: segmentReader{l.handles, base}, isSerial: s.serial}, path: l.path(base), limit: limit, erased: l.isErased}
	_, s.packed = packedIn(s.reader.file)
	if s.next == base {
		s.reader.seek(segmentHeaderSize)
		return true, nil
	}
	off, err := s.begin()
	if err != nil {
		return false, err
	}
	s.reader.seek(off)
	return true, nil
}

// begin returns the start offset for a forward scan that starts in the middle of a segment.
func (s *Scanner) begin() (int64, error) {
	if s.frames {
		return s.log.frameAt(s.next)
	}
	x, err := s.log.locate(s.next)
	return x.off, err
}

// table buffers a range of a segment's record offsets for a reverse scan.
type table struct {
	window  window // read buffer for the records
	path    string
	first   uint64   // position of offsets[0]
	offsets []uint32 // record offsets, plus a final upper bound for the end of the last record
}

// tablePart is the number of record offsets that a reverse scan loads in one read.
const tablePart = 1024

// down reads the event at s.next in a reverse scan.
func (s *Scanner) down() (bool, error) {
	if s.next == 0 {
		return false, nil
	}
	t := &s.table
	if len(t.offsets) == 0 || s.next < t.first {
		if err := s.loadTable(); err != nil {
			return false, err
		}
	}
	i := s.next - t.first
	off, end := int64(t.offsets[i]), int64(t.offsets[i+1])
	if off < segmentHeaderSize+frameHeaderSize || end-off < recordOverhead {
		return false, &CorruptError{File: t.path, Offset: off, Reason: "record offsets in the footer are invalid"}
	}
	b, err := t.window.before(segmentHeaderSize, off, int(end-off))
	if err != nil {
		return false, corrupt(t.path, off, err)
	}
	r, err := decodeRecord(b, s.log.isErased)
	if err == nil {
		err = s.take(r)
	}
	if err != nil {
		return false, corrupt(t.path, off, err)
	}
	s.next--
	return true, nil
}

// loadTable loads the offsets of s.next and of the positions before it.
func (s *Scanner) loadTable() error {
	l, t := s.log, &s.table
	l.mu.RLock()
	seg := l.findLocked(s.next)
	if seg == nil {
		l.mu.RUnlock()
		return ErrNotFound
	}
	base := seg.base
	end := seg.end
	sealed := seg.sealed
	t.first = base
	if s.next-base >= tablePart {
		t.first = s.next - tablePart + 1
	}
	count := int(s.next - t.first + 1)
	extra := 1 // also load the following offset, which bounds the record at s.next
	if s.next == seg.last {
		extra = 0
	}
	t.offsets = t.offsets[:0]
	if !sealed {
		i := int(t.first - base)
		t.offsets = append(t.offsets, seg.offsets[i:i+count+extra]...)
	}
	l.mu.RUnlock()
	file := segmentReader{l.handles, base}
	t.path = l.path(base)
	if base != s.base {
		t.window.release()
		t.window, s.base = window{file: file}, base
	}
	if sealed {
		at := end + int64(t.first-base)*tableEntry
		b := make([]byte, (count+extra)*tableEntry)
		if err := readFull(file, b, at); err != nil {
			return corrupt(t.path, at, err)
		}
		for i := 0; i < len(b); i += tableEntry {
			t.offsets = append(t.offsets, min(binary.LittleEndian.Uint32(b[i:]), uint32(end)))
		}
	}
	if extra == 0 {
		t.offsets = append(t.offsets, uint32(end))
	}
	return nil
}
