package eventlog

import (
	"errors"
	"io/fs"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// Remnant is an intact record in a damaged log.
type Remnant struct {
	Event  event.Event
	Header []byte // the record's header, from which Leaf computes its Merkle leaf
	Frame  Frame  // zero unless the record's whole frame is intact
}

// Remnants calls visit, in ascending order, for each record after a position that passes its CRCs and its digest, whatever
// surrounds it. It hides the payloads that erased selects. The argument of visit is valid until it returns.
//
// Where a record's header is destroyed, Remnants searches its payload for the next record. Client data that imitates a
// record with one of the following positions would then be taken for that event.
func Remnants(fsys vfs.FS, dir string, after uint64, erased Erased, visit func(*Remnant) error) error {
	d := directory{fsys, dir}
	bases, _, err := d.list()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for i, base := range bases {
		s := remnantSearch{next: base, last: math.MaxUint64}
		if i+1 < len(bases) {
			s.last = bases[i+1] - 1
		}
		if s.last <= after {
			continue
		}
		err := s.file(fsys, d.join(SegmentName(base)), func(r *Remnant) error {
			if r.Event.Position <= after {
				return nil
			}
			if erased.includes(r.Event.Position) {
				stripPayload(&r.Event)
			}
			return visit(r)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// remnantSearch finds the records of one segment.
//
// Damage may have destroyed the lengths that lead from one record to the next. The search therefore advances byte by
// byte until it finds an intact frame, or a record header with a plausible position and a matching CRC. From there it
// follows the lengths again.
type remnantSearch struct {
	frameReader
	decoder    decoder
	next, last uint64 // the range of positions that may still follow
	known      int64  // offset after the last record with an intact header
	whole      Frame  // the last intact frame
}

// file visits the records of a segment. A file that cannot be opened because of damage has none.
func (s *remnantSearch) file(fs vfs.FS, path string, visit func(*Remnant) error) error {
	t, err := openTrial(fs, path)
	if err != nil {
		return unlessLost(err)
	}
	defer t.File.Close()
	if _, err := t.search(); err != nil { // corrects a single flipped bit, if that explains the damage
		return err
	}
	f, err := t.open()
	if f == nil {
		f = &file{File: t, path: path, size: t.size} // the first sector is unreadable
	}
	defer f.Close()

	if err := unlessLost(err); err != nil {
		return err
	}
	s.frameReader = *f.frames(f.size)
	defer s.release()
	for off := int64(segmentHeaderSize); off+frameHeaderSize <= s.limit; {
		var r *Remnant
		r, off, err = s.step(off)
		if err = unlessLost(corrupt(path, off, err)); err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if err := visit(r); err != nil {
			return err
		}
	}
	return nil
}

// unlessLost returns nil for an error that only reports damage, which the search expects.
func unlessLost(err error) error {
	if Lost(err) {
		return nil
	}
	return err
}

// step returns the record at off, if there is an intact one. Even with an error, it returns the offset to try next.
func (s *remnantSearch) step(off int64) (r *Remnant, next int64, err error) {
	const sector = 512
	b, err := s.at(off, frameHeaderSize, s.limit)
	if lost, ok := errors.AsType[*lostBlock](err); ok {
		return nil, max(lost.end, off+1), err
	}
	if err != nil {
		return nil, (off/sector + 1) * sector, err
	}

	if h, err := decodeFrameHeader(b); err == nil || errors.Is(err, ErrFormat) {
		s.seek(off)
		if _, err := s.readFrame(h.first, h.time, nil, nil); err != nil {
			return nil, off + 1, err
		}
		s.whole = h.summary()
		return nil, off + frameHeaderSize, nil
	}

	headSize, size, sizesErr := recordSizes(b)
	position, _ := field(b[leadSize:], fieldPosition, wireVarint)
	// A record takes at least recordOverhead bytes, which limits how many positions the skipped bytes can have held.
	maxSkipped := uint64(off-s.known) / recordOverhead
	if sizesErr != nil || position < s.next || position > min(s.last, s.next+maxSkipped) {
		return nil, off + 1, nil
	}

	b, err = s.at(off, headSize, s.limit)
	if err != nil {
		return nil, off + 1, err
	}
	if _, _, err := checkHead(b); err != nil {
		return nil, off + 1, err
	}

	s.next = position + 1
	s.known = off + int64(size)
	s.seek(off)
	raw, err := s.record()
	if err != nil {
		return nil, s.known, err
	}
	r = &Remnant{Header: raw.header()}
	if err := s.decoder.record(raw, &r.Event); err != nil {
		return nil, s.known, err
	}
	if s.whole.First <= position && position <= s.whole.Last {
		r.Frame = s.whole
	}
	return r, s.known, nil
}
