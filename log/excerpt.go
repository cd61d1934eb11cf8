package eventlog

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Excerpt is a file with some consecutive frames of a segment. Its header has the position of its
// first event as base, and it has no footer, unless it is a whole sealed segment. So it can be
// checked by itself. It is read from the log's files, until the log is closed.
type Excerpt struct {
	*io.SectionReader
	path   string
	whole  bool
	packed *storedSegment // it is the file of a packed segment; nil = it is not
}

// ErrInsideFrame means that a position does not begin or end a frame, as asked for.
var ErrInsideFrame = errors.New("the position is inside a frame")

// Excerpt returns the frames with the positions first to last, which must be in one segment. If whole
// is true these must be all events of a sealed segment, and the result is the file as it is stored: perhaps packed.
// Then nothing is read yet.
func (l *Log) Excerpt(first, last uint64, whole bool) (*Excerpt, error) {
	l.mu.RLock()
	s := l.findLocked(first)
	if s == nil || !s.has(last) || first > last || whole && (!s.sealed || first != s.base || last != s.last) {
		l.mu.RUnlock()
		return nil, fmt.Errorf("positions %d to %d of one segment: %w", first, last, ErrNotFound)
	}
	base, size, stored, packed := s.base, s.size, s.stored, s.codec != codecNone
	l.mu.RUnlock()
	if whole && packed {
		file := &storedSegment{l.handles, base, l.path(base), stored}
		return &Excerpt{io.NewSectionReader(file, 0, stored), file.path, whole, file}, nil
	}
	if whole {
		return &Excerpt{io.NewSectionReader(segmentReader{l.handles, base}, 0, size), l.path(base), whole, nil}, nil
	}
	from, end := int64(segmentHeaderSize), int64(0)
	var err error
	if first > base {
		from, err = l.frameAt(first)
	}
	if err == nil {
		_, end, err = l.ActiveAt(last)
	}
	if damage := (*CorruptError)(nil); errors.As(err, &damage) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("positions %d to %d: %w: %w", first, last, ErrInsideFrame, err)
	}
	r := &behindHeader{file: segmentReader{l.handles, base}, skip: from - segmentHeaderSize}
	if err := readFull(r.file, r.header[:], 0); err != nil {
		return nil, corrupt(l.path(base), 0, err)
	}
	h, err := decodeSegmentHeader(r.header[:])
	if err != nil {
		return nil, corrupt(l.path(base), 0, err)
	}
	h.base = first
	r.header = h.encode()
	return &Excerpt{io.NewSectionReader(r, 0, end-r.skip), l.path(base), false, nil}, nil
}

// Packed reports whether it is the file of a packed segment.
func (e *Excerpt) Packed() bool { return e.packed != nil }

// behindHeader is a header, and a file from a place on.
type behindHeader struct {
	header [segmentHeaderSize]byte
	file   io.ReaderAt
	skip   int64 // so much of the file is left out behind its own header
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

// WriteTo writes exactly the bytes that it verifies. Damage of the disk, and a payload that is being
// overwritten, is an error: then w has something that must not be used.
func (e *Excerpt) WriteTo(w io.Writer) (int64, error) {
	if e.packed != nil {
		return e.packed.WriteTo(w)
	}
	t := &inOrder{ReaderAt: e.SectionReader, to: w}
	_, err := CheckExcerpt(e.path, t, e.Size(), e.whole)
	switch {
	case t.err != nil:
		err = t.err
	case err == nil && t.next != e.Size():
		err = fmt.Errorf("%s: only %d of %d bytes were read in order", e.path, t.next, e.Size())
	}
	return t.next, err
}

// inOrder passes on what is read in order. Frames are, and then the footer.
type inOrder struct {
	io.ReaderAt
	to   io.Writer
	next int64
	err  error // of to
}

func (t *inOrder) ReadAt(p []byte, off int64) (int, error) {
	n, err := t.ReaderAt.ReadAt(p, off)
	if off != t.next || n < len(p) {
		return n, err
	}
	t.next += int64(n)
	if _, t.err = t.to.Write(p); t.err != nil {
		return 0, t.err
	}
	return n, err
}

// CheckExcerpt verifies an excerpt, or a whole sealed segment, and describes it. path is for
// errors. Two excerpts with the same Hash have the same events, whether or not payloads were erased.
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
	t := newCheckedPart(f)
	if err := t.extend(f, f.size, math.MaxUint64, new(decoder)); err != nil {
		return Prefix{}, err
	}
	p := Prefix{Last: t.last, Time: t.lastTime, Size: t.end}
	t.sum.Sum(p.Hash[:0])
	return p, nil
}

// JoinExcerpts returns the excerpt with the events of all parts. Each part must begin at or before
// the position after the previous ones. Frames that several parts have are taken once. A damaged
// part is the last one, as it is: whoever reads the excerpt finds the damage.
func JoinExcerpts(parts [][]byte) []byte {
	var all []byte
	last := uint64(0)
	for _, part := range parts {
		if len(all) == 0 {
			all = append(all, part[:min(len(part), segmentHeaderSize)]...)
		}
		if len(part) < segmentHeaderSize {
			return all
		}
		for at := segmentHeaderSize; at < len(part); {
			h, err := decodeFrameHeader(part[at:])
			if err != nil || h.length > int64(len(part)-at) {
				return append(all, part[at:]...)
			}
			if h.first > last {
				all = append(all, part[at:at+int(h.length)]...)
				last = h.last()
			}
			at += int(h.length)
		}
	}
	return all
}

// readOnly is a file of which only bytes are read.
type readOnly struct {
	vfs.File // nil: nothing else is called
	r        io.ReaderAt
}

func (f readOnly) ReadAt(p []byte, off int64) (int, error) { return f.r.ReadAt(p, off) }
