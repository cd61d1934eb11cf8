package snapshot

import (
	"context"
	"io"
)

// SegmentSource downloads log segments from another node. *client.Files implements it.
type SegmentSource interface {
	// Segment reads the uncompressed byte range [offset, end) of a segment.
	Segment(ctx context.Context, name string, offset, end int64) (io.ReadCloser, error)
	// StoredSegment reads a whole segment in its on-disk form and reports whether that is compressed. size is the
	// uncompressed size.
	StoredSegment(ctx context.Context, name string, size int64) (body io.ReadCloser, packed bool, err error)
}

// packedTries is the number of attempts that request the compressed file. Compressed transfers cannot be resumed, so
// later attempts use resumable uncompressed transfers.
const packedTries = 3

// OpenSegment implements Download.Open for a segment on another node. The result may be a compressed (Packed) file,
// unless s.Hash is "", which denotes an unsealed segment that may have grown since. received is called with the size of
// each read.
func OpenSegment(ctx context.Context, from SegmentSource, s Segment, offset int64, attempt int, received func(int)) (io.ReadCloser, error) {
	if s.Hash == "" || offset > 0 || attempt >= packedTries {
		body, err := from.Segment(ctx, s.Name, offset, s.Size)
		return Counted(body, err, received)
	}
	body, packed, err := from.StoredSegment(ctx, s.Name, s.Size)
	if body, err = Counted(body, err, received); packed && err == nil {
		return Packed{body}, nil
	}
	return body, err
}

// Counted wraps body so that received is called with the size of each read. If err is not nil, it returns err.
func Counted(body io.ReadCloser, err error, received func(int)) (io.ReadCloser, error) {
	if err != nil {
		return nil, err
	}
	return &counted{body, received}, nil
}

type counted struct {
	io.ReadCloser
	received func(int)
}

// Read implements io.Reader.
func (c *counted) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.received(n)
	return n, err
}
