package eventlog

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// After a crash, Open expects the following layout. P is the savepoint position, Options.Through.
//
//	      sealed         sealed        holds P                      after P
//	+---------------+ +----------+ +-----------+ - - - - - + + - - - - - - - +
//	| header footer | |          | | frames    | frames?   | | frames?       | ...
//	+---------------+ +----------+ +-----------+ - - - - - + + - - - - - - - +
//	  must be intact and without gaps         P  torn, missing or intact: removed by Cut
//
// If a segment's successor starts at or before P, the segment was sealed before the sync that made P durable, so its
// footer must be present. The segment that contains P may have an unsynced footer, either intact or torn. P may be its
// last position or an earlier one.

// file is a segment file that is being checked.
type file struct {
	vfs.File
	path   string
	size   int64
	header segmentHeader
	erased Erased // selects erased payloads, which are allowed to fail their CRC
}

// openFile opens a segment and checks its header. The caller closes it.
func openFile(fs vfs.FS, path string, base uint64) (*file, error) {
	f, err := Unpacked(fs).Open(path)
	if err != nil {
		return nil, err
	}
	s := &file{File: f, path: path}
	if err := s.readHeader(base); err != nil {
		_ = f.Close()
		return nil, err
	}
	return s, nil
}

// stored returns the segment's on-disk size and compression codec.
func (f *file) stored() (int64, codec) {
	if p, packed := f.File.(*packedFile); packed {
		return p.stored, p.codec
	}
	return f.size, codecNone
}

func (f *file) readHeader(base uint64) error {
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("stat %s: %w", f.path, err)
	}
	f.size = info.Size()
	var b [segmentHeaderSize]byte
	if err := readFull(f, b[:], 0); err != nil {
		return f.corrupt(0, err)
	}
	if f.header, err = decodeSegmentHeader(b[:]); err != nil {
		return f.corrupt(0, err)
	}
	if f.header.base != base {
		return f.corrupt(0, formatError("base position does not match the file name"))
	}
	return nil
}

// corrupt adds the file's path to err, and converts it to a *CorruptError if it indicates corruption.
func (f *file) corrupt(off int64, err error) error {
	if err = corrupt(f.path, off, err); isCorrupt(err) {
		return err
	}
	return fmt.Errorf("%s: %w", f.path, err)
}

// trailer reads and checks the trailer of a sealed segment.
func (f *file) trailer() (trailer, error) {
	off := f.size - trailerSize
	if off < segmentHeaderSize {
		return trailer{}, f.corrupt(f.size, formatError("no footer"))
	}
	var b [trailerSize]byte
	if err := readFull(f, b[:], off); err != nil {
		return trailer{}, f.corrupt(off, err)
	}
	t, err := decodeTrailer(b[:], f.size)
	if err == nil && t.first != f.header.base {
		err = formatError("footer belongs to another segment")
	}
	if err != nil {
		return trailer{}, f.corrupt(off, err)
	}
	return t, nil
}

// frames returns a reader of the frames up to limit.
func (f *file) frames(limit int64) *frameReader {
	return &frameReader{window: window{file: f}, path: f.path, off: segmentHeaderSize, limit: limit, erased: f.erased}
}

// recover rebuilds the in-memory segment list from disk and records in l.todo what Cut must remove.
func (l *Log) recover() error {
	bases, obsolete, err := l.dir.list()
	if err != nil {
		return err
	}
	if l.progressAtOpen, err = readWipeProgress(l.dir); err != nil {
		return err
	}
	l.wipeProgress = *l.progressAtOpen
	savepoint := l.options.Through
	retained, _ := slices.BinarySearch(bases, savepoint+1) // number of segments that start at or before the savepoint
	next := uint64(1)
	l.todo = &cut{remove: obsolete}
	l.applied = savepoint

	sealed := l.readSealed(bases[:max(retained-1, 0)])
	for i, base := range bases[:retained] {
		if base > next {
			return l.missing(next)
		}
		if base < next {
			return &CorruptError{File: l.path(base), Reason: fmt.Sprintf("the previous segment ends at position %d", next-1)}
		}
		if i+1 < retained {
			err = l.recoverSealed(&sealed[i])
		} else {
			err = l.recoverLast(base)
		}
		if err != nil {
			return err
		}
		next = l.segments[i].last + 1
	}
	if retained == 0 && savepoint > 0 {
		return l.missing(1)
	}
	for _, base := range bases[retained:] {
		l.todo.remove = append(l.todo.remove, SegmentName(base))
		if err := l.recoverTail(base); err != nil {
			return err
		}
	}
	for _, s := range l.segments {
		l.bytes.Add(s.size)
		if s.sealed {
			l.saved.Add(s.size - s.stored)
		}
	}
	return nil
}

func (l *Log) missing(base uint64) error {
	return &CorruptError{File: l.path(base), Reason: fmt.Sprintf("the file with position %d is missing", base)}
}

// open opens a segment, checks that it continues this log, and adopts its log ID.
func (l *Log) open(base uint64) (*file, error) {
	f, err := openFile(l.dir.fs, l.path(base), base)
	if err != nil {
		return nil, err
	}
	f.erased = l.progressAtOpen.isInProgress
	h, err := f.follows(l.identity.Load())
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	l.identity.Store(h)
	return f, nil
}

// openParallel is the number of sealed segments that Open reads concurrently. The work is I/O-bound.
const openParallel = 16

// sealedFile is the result of reading a sealed segment's header and trailer at startup.
type sealedFile struct {
	base    uint64
	header  segmentHeader // base is zeroed so that headers of different segments can be compared
	segment *segment
	err     error
}

// readSealed reads headers and trailers of the sealed segments that begin at bases.
func (l *Log) readSealed(bases []uint64) []sealedFile {
	files := make([]sealedFile, len(bases))
	var next atomic.Int64
	var readers sync.WaitGroup
	for range min(openParallel, len(bases)) {
		readers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(bases)); i = next.Add(1) - 1 {
				files[i].base = bases[i]
				files[i].err = files[i].read(l)
			}
		})
	}
	readers.Wait()
	return files
}

func (s *sealedFile) read(l *Log) error {
	f, err := openFile(l.dir.fs, l.path(s.base), s.base)
	if err != nil {
		return err
	}
	defer f.Close()
	t, err := f.trailer()
	if err != nil {
		return err
	}
	s.header = f.header
	s.segment = sealedSegment(&t, f.size)
	s.segment.stored, s.segment.codec = f.stored()
	s.header.base = 0
	return nil
}

// recoverSealed adds a segment that precedes the one containing the savepoint. If its log ID differs from the previous
// segment's, its first event must record that change.
func (l *Log) recoverSealed(s *sealedFile) error {
	if s.err != nil {
		return s.err
	}
	if before := l.identity.Load(); before == nil || *before != s.header {
		f, err := l.open(s.base)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	l.segments = append(l.segments, s.segment)
	l.times = s.segment.lastTime
	return nil
}

// recoverLast adds the segment that contains the savepoint. The segment counts as sealed only if its frames are
// followed by exactly the footer computed from them. A valid-looking trailer is not enough, because it could be
// client-supplied data of the last event.
func (l *Log) recoverLast(base uint64) error {
	f, err := l.open(base)
	if err != nil {
		return err
	}
	defer f.Close()
	checked, err := l.scan(f)
	if err != nil {
		return err
	}
	s := &checked.segment
	l.segments = append(l.segments, s)
	l.times = s.lastTime
	if f.size > s.end {
		sealed := *checked // a copy, because footer marks its receiver as sealed
		hasFooter, err := f.endsWith(s.end, sealed.footer())
		if err != nil {
			return err
		}
		if hasFooter {
			*s = sealed.segment
			s.synced = s.size
			s.stored, s.codec = f.stored()
			l.todo.footer = true
			return nil
		}
	}
	l.active = s
	l.hash = checked.sum
	l.todo.rewrite = f.size > s.end
	return nil
}

// endsWith reports whether the file's contents from off to the end equal b.
func (f *file) endsWith(off int64, b []byte) (bool, error) {
	if f.size-off != int64(len(b)) {
		return false, nil
	}
	got := make([]byte, len(b))
	if err := readFull(f, got, off); err != nil {
		return false, f.corrupt(off, err)
	}
	return bytes.Equal(got, b), nil
}

// scan verifies the frames of the segment that contains the savepoint, and returns the prefix up to the savepoint.
// Intact frames after it only advance l.tailIndex and l.applied.
func (l *Log) scan(f *file) (*checkedPart, error) {
	checked := newCheckedPart(f)
	checked.lastTime = l.times
	if err := checked.extend(f, f.size, l.options.Through, nil); err != nil {
		return nil, beforeSavepoint(err, checked.last, l.options.Through)
	}
	checked.synced = checked.size
	reader := f.frames(f.size)
	defer reader.release()
	reader.seek(checked.end)
	return checked, l.scanTail(reader, checked.last+1, checked.lastTime)
}

// beforeSavepoint annotates a *CorruptError with the last intact position and the savepoint position.
func beforeSavepoint(err error, last, savepoint uint64) error {
	var c *CorruptError
	if errors.As(err, &c) {
		c.Reason += fmt.Sprintf("; intact up to position %d, the savepoint is at %d", last, savepoint)
	}
	return err
}

// recoverTail scans a segment that starts after the savepoint for intact frames. They advance l.tailIndex even if
// earlier frames are lost, because their presence proves that their Raft entries were committed.
func (l *Log) recoverTail(base uint64) error {
	f, err := openFile(l.dir.fs, l.path(base), base)
	if isCorrupt(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if known := l.identity.Load(); known != nil && known.logID != f.header.logID {
		return nil
	}
	k := f.frames(f.size)
	defer k.release()
	return l.scanTail(k, base, l.times)
}

// scanTail reads frames from k.off up to the first corrupt one. Each frame advances l.tailIndex, and also l.applied if
// no earlier event is missing.
func (l *Log) scanTail(k *frameReader, next uint64, time int64) error {
	var offsets []uint32
	contiguous := next == l.applied+1
	for k.off < k.limit {
		var err error
		offsets, err = k.readFrame(next, time, offsets[:0], nil)
		if isCorrupt(err) {
			return nil
		}
		if err != nil {
			return err
		}
		next = k.frame.last() + 1
		time = k.frame.time
		l.tailIndex = max(l.tailIndex, k.frame.index)
		if contiguous {
			l.applied = k.frame.last()
		}
	}
	return nil
}

// readFrame reads and verifies the frame at k.off. The frame must start at position next and have a timestamp of at
// least time. It appends the record offsets, relative to the frame, to offsets. If d is nil, CRCs are verified but
// payload digests are not.
func (k *frameReader) readFrame(next uint64, time int64, offsets []uint32, d *decoder) ([]uint32, error) {
	if err := k.enter(); err != nil {
		return offsets, err
	}
	if k.frame.first != next || k.frame.time < time {
		return offsets, k.damage(k.start, "frame does not follow the previous frame")
	}
	for k.left > 0 {
		offsets = append(offsets, uint32(k.off-k.start))
		at := k.off
		r, err := k.record()
		if err != nil {
			return offsets, err
		}
		if d != nil {
			err = d.verify(r, next, k.frame.time)
		} else {
			err = checkPositionAndTime(r.header(), next, k.frame.time)
		}
		if err != nil {
			return offsets, corrupt(k.path, at, err)
		}
		next++
	}
	return offsets, nil
}

const errNotNext = formatError("record position or time does not match its frame")

// checkPositionAndTime verifies that a record header has the expected position and timestamp.
func checkPositionAndTime(header []byte, position uint64, time int64) error {
	p, err := peekHeader(header)
	if err == nil && (p.position != position || p.time != time) {
		err = errNotNext
	}
	return err
}
