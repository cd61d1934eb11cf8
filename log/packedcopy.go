package eventlog

import (
	"context"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// UnpackCopy returns the segment in a file that was read into memory, and whether it was packed. Damage is a
// *CorruptError.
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

// PackCopy returns the packed file of a sealed segment in memory. It has large blocks, which take the least space.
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
