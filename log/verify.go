package eventlog

import (
	"errors"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// VerifySegment verifies a whole sealed segment: the header, the frames, every CRC and digest, and the footer. It
// returns a *CorruptError on corruption. The file must have a valid segment name.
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

// VerifyWiped verifies a segment and returns the positions whose payloads were zeroed. If sealed is true, it verifies
// the whole file like VerifySegment and also returns its hash. Otherwise it verifies up to position last, like
// PrefixTo.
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

// SealedInfo returns the summary stored in a sealed segment's footer, without reading the frames.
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

// openSegment opens a segment file by path, independently of any open Log. The caller must close it.
func openSegment(fs vfs.FS, path string) (*file, error) {
	base, ok := parseSegmentName(fs.PathBase(path))
	if !ok {
		return nil, &CorruptError{File: path, Reason: "not the name of a segment"}
	}
	f, err := openFile(fs, path, base)
	if err != nil {
		return nil, err
	}
	f.erased, err = tornPayloadsNextTo(fs, path)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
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
	checked := newCheckedPart(f)
	if err := checked.extend(f, t.footer, math.MaxUint64, d); err != nil {
		return nil, err
	}
	same, err := f.endsWith(t.footer, checked.footer())
	if err == nil && !same {
		err = &CorruptError{File: f.path, Offset: t.footer, Reason: "footer does not match the frames"}
	}
	return &checked.segment, err
}

// VerifyPrefix verifies the first size bytes of a segment, which must consist of the header and complete frames. It
// returns a *CorruptError on corruption.
func VerifyPrefix(fs vfs.FS, path string, size int64) error {
	f, err := openSegment(fs, path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.verifyPrefix(size)
}

// VerifyPrefix is like the function VerifyPrefix for one of this log's segments, but tolerates payloads that a
// concurrent erasure is overwriting.
func (l *Log) VerifyPrefix(name string, size int64) error {
	base, _ := parseSegmentName(name)
	f, err := openSegment(l.dir.fs, l.dir.join(name))
	if err != nil {
		return l.report(base, err)
	}
	defer f.Close()
	f.erased = l.isErased
	return l.report(base, f.verifyPrefix(size))
}

func (f *file) verifyPrefix(size int64) error {
	if size > f.size {
		return &CorruptError{File: f.path, Offset: f.size, Reason: "the file is truncated"}
	}
	return newCheckedPart(f).extend(f, size, math.MaxUint64, new(decoder))
}

// verify checks the digest, position and timestamp of a record whose CRCs were already verified.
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
