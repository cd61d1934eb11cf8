package eventlog

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Excerpt presents consecutive frames of a segment as a file that can be verified by itself. The base position in its
// header is that of its first event. It has a footer only if it is an entire sealed segment. It reads from the log's
// files and is valid until the log is closed.
type Excerpt struct {
	*io.SectionReader
	log    *Log
	base   uint64 // first position of the segment
	whole  bool
	packed *storedSegment // non-nil if the excerpt is the raw file of a compressed segment
}

// ErrInsideFrame means that a position is not on a frame boundary where one is required.
var ErrInsideFrame = errors.New("the position is inside a frame")

// Excerpt returns the frames that hold positions first through last, which must be in one segment. If whole is true,
// the range must cover an entire sealed segment. The result is then the file as stored, possibly compressed, and this
// call performs no I/O.
func (l *Log) Excerpt(first, last uint64, whole bool) (*Excerpt, error) {
	l.mu.RLock()
	s := l.findLocked(first)
	inSegment := s != nil && s.has(last) && first <= last
	coversSealed := inSegment && s.sealed && first == s.base && last == s.last
	if !inSegment || whole && !coversSealed {
		l.mu.RUnlock()
		return nil, fmt.Errorf("positions %d to %d of one segment: %w", first, last, ErrNotFound)
	}

	base := s.base
	size := s.size
	stored := s.stored
	packed := s.codec != codecNone
	l.mu.RUnlock()
	if whole && packed {
		file := &storedSegment{l.handles, base, l.path(base), stored}
		return &Excerpt{SectionReader: io.NewSectionReader(file, 0, stored), log: l, base: base, whole: true, packed: file}, nil
	}
	if whole {
		content := io.NewSectionReader(segmentReader{l.handles, base}, 0, size)
		return &Excerpt{SectionReader: content, log: l, base: base, whole: true}, nil
	}
	return l.partialExcerpt(base, first, last)
}

// partialExcerpt returns the frames with positions first through last of the segment at base, after a header that names
// first as the base.
func (l *Log) partialExcerpt(base, first, last uint64) (*Excerpt, error) {
	from := int64(segmentHeaderSize)
	end := int64(0)
	var err error
	if first > base {
		from, err = l.frameAt(first)
	}
	if err == nil {
		_, end, err = l.ActiveAt(last)
	}

	var damage *CorruptError
	if errors.As(err, &damage) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("positions %d to %d: %w: %w", first, last, ErrInsideFrame, err)
	}

	reader := &behindHeader{file: segmentReader{l.handles, base}, skip: from - segmentHeaderSize}
	if err := readFull(reader.file, reader.header[:], 0); err != nil {
		return nil, l.corrupt(base, 0, err)
	}
	header, err := decodeSegmentHeader(reader.header[:])
	if err != nil {
		return nil, l.corrupt(base, 0, err)
	}
	header.base = first
	reader.header = header.encode()
	return &Excerpt{SectionReader: io.NewSectionReader(reader, 0, end-reader.skip), log: l, base: base}, nil
}

// Packed reports whether the excerpt is the raw file of a packed (compressed) segment.
func (e *Excerpt) Packed() bool { return e.packed != nil }

// behindHeader reads as a substitute segment header followed by a suffix of a segment file.
type behindHeader struct {
	header [segmentHeaderSize]byte
	file   io.ReaderAt
	skip   int64 // number of bytes omitted after the file's original header
}

func (r *behindHeader) ReadAt(p []byte, off int64) (n int, err error) {
	if off < segmentHeaderSize {
		n = copy(p, r.header[off:])
	}
	if n < len(p) {
		var more int
		more, err = r.file.ReadAt(p[n:], off+int64(n)+r.skip)
		n += more
	}
	return n, err
}

// WriteTo writes the excerpt to w and verifies exactly the bytes that it writes. It returns an error on corruption or
// if a payload is being overwritten; the caller must then discard the output.
func (e *Excerpt) WriteTo(w io.Writer) (_ int64, err error) {
	defer func() { err = e.log.report(e.base, err) }()
	if e.packed != nil {
		return e.packed.WriteTo(w)
	}
	tee := &inOrder{ReaderAt: e.SectionReader, to: w}
	_, err = CheckExcerpt(e.log.path(e.base), tee, e.Size(), e.whole)
	switch {
	case tee.err != nil:
		err = tee.err
	case err == nil && tee.next != e.Size():
		err = fmt.Errorf("%s: only %d of %d bytes were read in order", e.log.path(e.base), tee.next, e.Size())
	}
	return tee.next, err
}

// Check is CheckExcerpt for an excerpt that is not a whole file.
func (e *Excerpt) Check() (Prefix, error) {
	p, err := CheckExcerpt(e.log.path(e.base), e, e.Size(), false /* sealed */)
	return p, e.log.report(e.base, err)
}

// inOrder is a ReaderAt that copies sequential reads to a writer and does not copy other reads. Verification reads the
// frames and then the footer sequentially, so the writer receives the whole file.
type inOrder struct {
	io.ReaderAt
	to   io.Writer
	next int64
	err  error // error returned by the destination writer
}

func (t *inOrder) ReadAt(p []byte, off int64) (int, error) {
	n, err := t.ReaderAt.ReadAt(p, off)
	if off != t.next || n < len(p) {
		return n, err
	}
	t.next += int64(n)
	_, t.err = t.to.Write(p)
	if t.err != nil {
		return 0, t.err
	}
	return n, err
}

// CheckExcerpt verifies an excerpt or an entire sealed segment and returns its summary. path is used only in errors.
// Excerpts with the same Hash contain the same events, whether or not payloads were erased.
func CheckExcerpt(path string, r io.ReaderAt, size int64, sealed bool) (Prefix, error) {
	var b [segmentHeaderSize]byte
	err := readFull(r, b[:], 0)
	if err != nil {
		return Prefix{}, corrupt(path, 0, err)
	}
	h, err := decodeSegmentHeader(b[:])
	if err != nil {
		return Prefix{}, corrupt(path, 0, err)
	}

	f := &file{File: readOnly{r: r}, path: path, size: size, header: h}
	if sealed {
		s, err := f.verify()
		if err != nil {
			return Prefix{}, err
		}
		return Prefix{Last: s.last, Time: s.lastTime, Size: s.size, Hash: s.hash}, nil
	}

	checked := newCheckedPart(f)
	if err := checked.extend(f, f.size, math.MaxUint64, new(decoder)); err != nil {
		return Prefix{}, err
	}
	prefix := Prefix{Last: checked.last, Time: checked.lastTime, Size: checked.end}
	checked.sum.Sum(prefix.Hash[:0])
	return prefix, nil
}

// JoinExcerpts merges excerpts into one and drops duplicate frames. Each part must overlap or directly follow the
// preceding parts. At an invalid frame it appends the rest of that part unchanged and stops, so the reader of the
// result detects the corruption.
func JoinExcerpts(parts [][]byte) []byte {
	var joined []byte
	last := uint64(0)
	for _, part := range parts {
		if len(joined) == 0 {
			joined = append(joined, part[:min(len(part), segmentHeaderSize)]...)
		}
		if len(part) < segmentHeaderSize {
			return joined
		}
		for offset := segmentHeaderSize; offset < len(part); {
			frame, err := decodeFrameHeader(part[offset:])
			if err != nil || frame.length > int64(len(part)-offset) {
				return append(joined, part[offset:]...)
			}
			if frame.first > last {
				joined = append(joined, part[offset:offset+int(frame.length)]...)
				last = frame.last()
			}
			offset += int(frame.length)
		}
	}
	return joined
}

// readOnly adapts an io.ReaderAt to vfs.File for code that only calls ReadAt.
type readOnly struct {
	vfs.File // always nil; only ReadAt is called
	r        io.ReaderAt
}

func (f readOnly) ReadAt(p []byte, off int64) (int, error) { return f.r.ReadAt(p, off) }
