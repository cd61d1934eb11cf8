package eventlog

import (
	"context"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// UnpackCopy returns the uncompressed contents of the in-memory segment file b, and whether b was compressed. It
// returns a *CorruptError on corruption.
func UnpackCopy(path string, b []byte) (segment []byte, packed bool, err error) {
	f, err := unpack(vfs.NewMemFile(b))
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	p, packed := f.(*packedFile)
	if !packed {
		return b, false, nil
	}
	segment = make([]byte, p.size)
	return segment, true, corrupt(path, 0, readFull(p, segment, 0))
}

// PackCopy compresses an in-memory sealed segment into the packed file format. It uses large blocks, which take the
// least space.
func PackCopy(path string, segment []byte) ([]byte, error) {
	f := &file{File: vfs.NewMemFile(segment), path: path, size: int64(len(segment))}
	h, err := decodeSegmentHeader(segment)
	if err != nil {
		return nil, corrupt(path, 0, err)
	}
	f.header = h
	t, err := f.trailer()
	if err != nil {
		return nil, err
	}
	p := newPacker(context.Background(), f, sealedSegment(&t, f.size), nil)
	if err := p.choose(codecLarge, 0, math.MaxInt64); err != nil {
		return nil, err
	}
	to, err := vfs.NewMem().OpenReadWrite("packed", vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	defer to.Close()
	if err := p.writeTo(to); err != nil {
		return nil, err
	}
	packed := make([]byte, p.off)
	return packed, readFull(to, packed, 0)
}
