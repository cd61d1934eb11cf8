package eventlog

import (
	"crypto/sha256"
	"errors"
	"fmt"
)

var errAppended = errors.New("frame was already appended")

// Create sets the log id and the segment size of an empty log. The first Append creates the first
// file.
func (l *Log) Create(id LogID, segmentSize int64) error {
	if err := l.writable(); err != nil {
		return err
	}
	switch {
	case l.todo != nil:
		return ErrNotCut
	case l.identity.Load() != nil:
		return errors.New("create event log: the log already exists")
	case segmentSize < MinSegmentSize || segmentSize > MaxSegmentSize:
		return fmt.Errorf("create event log: segment size %d is not between %d and %d", segmentSize, MinSegmentSize, MaxSegmentSize)
	}
	l.identity.Store(&segmentHeader{logID: id, segmentSize: segmentSize})
	return nil
}

// Append writes the frame to the active segment. Its events are readable when Append returns, and durable after the
// next Sync. If the frame would make a non-empty segment exceed the segment size, Append seals that segment and starts
// a new one. An empty frame is ignored. b must be Reset before it is reused. After an encoding or write error, all
// further writes return ErrPoisoned.
func (l *Log) Append(b *FrameBuilder) error {
	if err := l.writable(); err != nil {
		return err
	}
	switch {
	case l.todo != nil:
		return ErrNotCut
	case l.identity.Load() == nil:
		return ErrNotCreated
	case b.err == nil && b.Count() == 0:
		return nil
	}
	if err := l.append(b); err != nil {
		return l.poison(fmt.Errorf("append at position %d: %w", b.head.first, err))
	}
	return nil
}

func (l *Log) append(b *FrameBuilder) error {
	switch {
	case b.err != nil:
		return b.err
	case b.head.first != l.Last()+1:
		return fmt.Errorf("frame does not follow position %d", l.Last())
	case b.head.time < l.times:
		return fmt.Errorf("time %d is before that of the last event, %d", b.head.time, l.times)
	}
	frame := b.seal()
	if l.active != nil && l.active.end+int64(len(frame)) > l.identity.Load().segmentSize {
		if err := l.seal(); err != nil {
			return err
		}
	}
	if l.active == nil {
		if err := l.roll(b.head.first); err != nil {
			return err
		}
	}
	l.hash.Write(frame[:frameHeaderSize])
	for _, o := range b.offsets {
		head, _, _ := recordSizes(frame[o:])
		l.hash.Write(frame[o : int(o)+head])
	}
	// Prevent reuse of the frame, because a vfs.File may modify the buffer that it writes.
	b.err = errAppended
	if err := l.write(frame, l.active.end); err != nil {
		return err
	}
	l.publish(&b.head, b.offsets)
	return nil
}

// write writes to the active segment.
func (l *Log) write(p []byte, off int64) error {
	size := len(p)
	n, err := l.file.WriteAt(p, off)
	if err == nil && n != size {
		err = errors.New("short write")
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", SegmentName(l.active.base), err)
	}
	return nil
}

// publish makes the last written frame visible to readers.
func (l *Log) publish(h *frameHeader, offsets []uint32) {
	s := l.active
	l.mu.Lock()
	before := s.size
	if s.last < s.base {
		l.segments = append(l.segments, s)
		before = 0
	}
	s.add(h, offsets)
	written := s.size - before
	l.mu.Unlock()
	l.times = h.time
	l.last.Store(h.last())
	l.countWritten(written)
}

// countWritten adds n written bytes to the metrics and to the background sync's byte count.
func (l *Log) countWritten(n int64) {
	l.bytes.Add(n)
	l.unsynced.Add(n)
	l.flusher.wrote(n)
}

// roll creates the segment whose first event has position base. It is added to l.segments with its
// first frame.
func (l *Log) roll(base uint64) error {
	name := SegmentName(base)
	f, err := l.dir.create(name)
	if err != nil {
		return err
	}
	l.created.Add(1)
	l.file = f
	l.active = &segment{base: base, last: base - 1, end: segmentHeaderSize, size: segmentHeaderSize}
	// Open a second handle for reads and syncs, because a vfs.File must not be written and synced concurrently.
	if l.active.pin, err = l.handles.acquire(base); err != nil {
		return err
	}
	header := *l.identity.Load()
	header.base = base
	b := header.encode()
	l.hash = sha256.New()
	l.hash.Write(b[:])
	return l.write(b[:], 0)
}

// seal writes the active segment's footer and closes its write handle. The log has no active segment until the next
// roll.
func (l *Log) seal() error {
	s := l.active
	t := s.trailer([32]byte(l.hash.Sum(nil)))
	l.footer = appendFooter(l.footer[:0], &t, s.offsets)
	size := int64(len(l.footer))
	if err := l.write(l.footer, s.end); err != nil {
		return err
	}
	if err := l.file.Close(); err != nil {
		return fmt.Errorf("close %s: %w", SegmentName(s.base), err)
	}
	l.mu.Lock()
	s.seal(t.hash, size)
	l.mu.Unlock()
	l.file = nil
	l.active = nil
	l.hash = nil
	l.rolls.Add(1)
	l.countWritten(size)
	l.logger.Debug("segment sealed", "segment", SegmentName(s.base), "last", s.last, "bytes", s.size)
	return nil
}
