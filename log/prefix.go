package eventlog

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Prefix describes the leading part of a segment, up to a frame boundary.
type Prefix struct {
	Last uint64 // position of the last event, or the segment's first position minus 1 if the prefix is empty
	Time int64  // timestamp of the last event
	Size int64  // in bytes
	// Hash covers the segment header and the frames, like the hash in a footer. Two files with the same Hash contain
	// the same events up to Last.
	Hash [32]byte
}

// PrefixTo verifies a segment like VerifySegment, but only through the frame that ends at position. If that range is
// corrupt or position is inside a frame, it returns a *CorruptError and the intact prefix, with Hash unset.
func PrefixTo(fs vfs.FS, path string, position uint64) (Prefix, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return Prefix{}, err
	}
	defer f.Close()
	checked := newCheckedPart(f)
	err = checked.extend(f, f.size, position, new(decoder))
	p := Prefix{Last: checked.last, Time: checked.lastTime, Size: checked.end}
	if err == nil {
		checked.sum.Sum(p.Hash[:0])
	}
	return p, err
}

// checkedPart tracks the prefix of a segment that has been verified so far.
type checkedPart struct {
	segment
	sum hash.Hash // running segment hash, as stored in the footer
}

func newCheckedPart(f *file) *checkedPart {
	t := &checkedPart{segment{base: f.header.base, last: f.header.base - 1, end: segmentHeaderSize}, sha256.New()}
	b := f.header.encode()
	t.sum.Write(b[:])
	return t
}

// footer marks t as sealed and returns the footer that matches the frames verified so far.
func (t *checkedPart) footer() []byte {
	tr := t.trailer([32]byte(t.sum.Sum(nil)))
	b := appendFooter(nil, &tr, t.offsets)
	t.seal(tr.hash, int64(len(b)))
	return b
}

// extend verifies further frames, up to offset limit or through the frame that ends at position. Pass math.MaxUint64 as
// position to stop only at limit. If d is nil, CRCs are verified but digests are not. After an error, t describes the
// preceding frames, but t.sum is invalid.
func (t *checkedPart) extend(f *file, limit int64, position uint64, d *decoder) error {
	reader := f.frames(limit)
	defer reader.release()
	reader.seek(t.end)
	reader.hash = t.sum
	var offsets []uint32
	for t.last < position && reader.off < reader.limit {
		var err error
		if offsets, err = reader.readFrame(t.last+1, t.lastTime, offsets[:0], d); err != nil {
			return err
		}
		t.add(&reader.frame, offsets)
	}
	switch {
	case position == math.MaxUint64 || t.last == position:
		return nil
	case t.last > position:
		return reader.damage(reader.start, fmt.Sprintf("position %d lies inside a frame", position))
	}
	return reader.damage(reader.off, fmt.Sprintf("the log ends with position %d", t.last))
}

// hashed remembers how far HashTo has read, so that each call reads only new frames.
type hashed struct {
	mu sync.Mutex
	*checkedPart
}

// HashTo returns the Prefix.Hash of the segment that contains position, up to that position, which must be the last of
// a frame.
func (l *Log) HashTo(position uint64) (sum [32]byte, err error) {
	l.mu.RLock()
	s := l.findLocked(position)
	l.mu.RUnlock()
	if s == nil {
		return sum, ErrNotFound
	}
	defer func() { err = l.report(s.base, err) }()
	l.hashed.mu.Lock()
	defer l.hashed.mu.Unlock()
	f, err := openFile(l.dir.fs, l.path(s.base), s.base)
	if err != nil {
		return sum, err
	}
	defer f.Close()
	f.erased = l.isErased
	checked := l.hashed.checkedPart
	if checked == nil || checked.base != s.base || checked.last > position {
		checked = newCheckedPart(f)
	}
	l.hashed.checkedPart = nil // a failure of extend invalidates the running hash
	if err := checked.extend(f, f.size, position, new(decoder)); err != nil {
		return sum, fmt.Errorf("hash up to position %d: %w", position, err)
	}
	checked.offsets = nil // record offsets are needed only to build a footer
	l.hashed.checkedPart = checked
	checked.sum.Sum(sum[:0])
	return sum, nil
}
