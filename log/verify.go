package eventlog

import (
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// VerifySegment reads a sealed segment and checks all of it: header, frames, every CRC and digest,
// and the footer. Damage is a *CorruptError. The file's name must be that of a segment.
func VerifySegment(fs vfs.FS, path string) (SegmentInfo, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return SegmentInfo{}, err
	}
	defer f.Close()
	s, err := f.verify()
	if err != nil {
		return SegmentInfo{}, err
	}
	return s.info(), nil
}

// VerifyWiped checks a sealed segment as VerifySegment does, or another one up to the position last as PrefixTo does. It returns the hash
// of a sealed one, and the positions of the events whose payloads were overwritten.
func VerifyWiped(fs vfs.FS, path string, last uint64, sealed bool) (hash [32]byte, wiped []uint64, err error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return hash, nil, err
	}
	defer f.Close()
	d := &decoder{onWiped: func(position uint64) { wiped = append(wiped, position) }}
	if !sealed {
		err = newCheckedPart(f).extend(f, f.size, last, d)
		return hash, wiped, err
	}
	s, err := f.verifyWith(d)
	if err != nil {
		return hash, nil, err
	}
	return s.hash, wiped, nil
}

// SealedInfo describes a sealed segment as its footer does. It reads nothing else.
func SealedInfo(fs vfs.FS, path string) (SegmentInfo, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return SegmentInfo{}, err
	}
	defer f.Close()
	t, err := f.trailer()
	if err != nil {
		return SegmentInfo{}, err
	}
	return sealedSegment(&t, f.size).info(), nil
}

// openSegment opens a segment file that no open log owns. The caller closes it.
func openSegment(fs vfs.FS, path string) (*file, error) {
	base, ok := parseSegmentName(fs.PathBase(path))
	if !ok {
		return nil, &CorruptError{File: path, Reason: "not the name of a segment"}
	}
	f, err := openFile(fs, path, base)
	if err == nil {
		f.erased = tornIn(fs, path)
	}
	return f, err
}

// verify checks all of a sealed segment and returns it.
func (f *file) verify() (*segment, error) { return f.verifyWith(new(decoder)) }

func (f *file) verifyWith(d *decoder) (*segment, error) {
	t, err := f.trailer()
	if err != nil {
		return nil, err
	}
	if p, packed := f.File.(*packedFile); packed {
		if err := p.copyTable(io.Discard); err != nil {
			return nil, f.corrupt(segmentHeaderSize, err)
		}
	}
	read := newCheckedPart(f)
	if err := read.extend(f, t.footer, math.MaxUint64, d); err != nil {
		return nil, err
	}
	same, err := f.ends(t.footer, read.footer())
	if err == nil && !same {
		err = &CorruptError{File: f.path, Offset: t.footer, Reason: "footer does not match the frames"}
	}
	return &read.segment, err
}

// VerifyPrefix checks the first size bytes of a segment as VerifySegment does a sealed one: they
// must be its header and whole frames. Damage is a *CorruptError.
func VerifyPrefix(fs vfs.FS, path string, size int64) error {
	f, err := openSegment(fs, path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.verifyPrefix(size)
}

// VerifyPrefix is VerifyPrefix of a segment of the log, whose payloads may be overwritten meanwhile.
func (l *Log) VerifyPrefix(name string, size int64) error {
	f, err := openSegment(l.dir.fs, l.dir.join(name))
	if err != nil {
		return err
	}
	defer f.Close()
	f.erased = l.isErased
	return f.verifyPrefix(size)
}

func (f *file) verifyPrefix(size int64) error {
	if size > f.size {
		return &CorruptError{File: f.path, Offset: f.size, Reason: "the file ends too early"}
	}
	return newCheckedPart(f).extend(f, size, math.MaxUint64, new(decoder))
}

// verify checks a record whose CRCs match: its digest, and that it stands at a position in a frame
// of a time.
func (d *decoder) verify(r rawRecord, position uint64, time int64) error {
	if err := d.parse(r.header()); err != nil {
		return err
	}
	if d.number[fieldPosition] != position || int64(d.number[fieldTime]) != time {
		return errNotNext
	}
	wiped, err := d.checkDigest(r)
	if err == nil && !wiped {
		_, _, err = splitPayload(r.payload())
	}
	if wiped && d.onWiped != nil && d.number[fieldErasedCopy] != 1 {
		d.onWiped(position)
	}
	return err
}
