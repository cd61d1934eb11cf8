package eventlog

import (
	"encoding/binary"
	"fmt"
)

// A segment file. Integers are little-endian, CRCs are CRC-32C.
//
//	+----------------+-------+-------+-----+-------+------------------------+
//	| segment header | frame | frame | ... | frame | footer (when sealed)   |
//	+----------------+-------+-------+-----+-------+------------------------+
//
// The format of each part is described in the file with its name: segment.go, frame.go, record.go
// and footer.go.

// Segment header, 64 bytes. It is the same in all files of a log, except for base, and for the log
// id after 'cairn recover' (succession.go).
//
//	0        8         12       14       16       32             40     48     60    64
//	+--------+---------+--------+--------+--------+--------------+------+------+-----+
//	| magic  | version | codec  | key id | log id | segment size | base | zero | CRC |
//	| 8      | u32     | u16: 0 | u16: 0 | 16     | u64          | u64  | 12   | u32 |
//	+--------+---------+--------+--------+--------+--------------+------+------+-----+
//	base: position of the first event. CRC: over bytes 0 to 60.
const (
	segmentMagic      = "cairnseg"
	segmentVersion    = 1
	segmentHeaderSize = 64

	// MinSegmentSize and MaxSegmentSize limit the segment size of a log, in bytes.
	MinSegmentSize = 256
	MaxSegmentSize = 1 << 30
)

// Offsets of the fields of a segment header.
const (
	segmentVersionAt  = 8
	segmentCodecAt    = 12
	segmentKeyIDAt    = 14
	segmentLogIDAt    = 16
	segmentSizeAt     = 32
	segmentBaseAt     = 40
	segmentReservedAt = 48
	segmentCRCAt      = 60
)

// segmentHeader holds the fields of a segment header that vary.
type segmentHeader struct {
	logID       LogID
	segmentSize int64
	base        uint64
}

func (h *segmentHeader) encode() [segmentHeaderSize]byte {
	var b [segmentHeaderSize]byte
	copy(b[0:], segmentMagic)
	binary.LittleEndian.PutUint32(b[segmentVersionAt:], segmentVersion)
	copy(b[segmentLogIDAt:], h.logID[:])
	binary.LittleEndian.PutUint64(b[segmentSizeAt:], uint64(h.segmentSize))
	binary.LittleEndian.PutUint64(b[segmentBaseAt:], h.base)
	binary.LittleEndian.PutUint32(b[segmentCRCAt:], crc(0, b[:segmentCRCAt]))
	return b
}

func decodeSegmentHeader(b []byte) (segmentHeader, error) {
	var h segmentHeader
	switch {
	case len(b) < segmentHeaderSize:
		return h, formatError("segment header is truncated")
	case string(b[:len(segmentMagic)]) != segmentMagic:
		return h, formatError("not a segment")
	case binary.LittleEndian.Uint32(b[segmentCRCAt:]) != crc(0, b[:segmentCRCAt]):
		return h, formatError("CRC of the segment header does not match")
	}

	version := binary.LittleEndian.Uint32(b[segmentVersionAt:])
	if version != segmentVersion {
		return h, fmt.Errorf("segment version %d: %w", version, ErrFormat)
	}
	codecID := binary.LittleEndian.Uint16(b[segmentCodecAt:])
	keyID := binary.LittleEndian.Uint16(b[segmentKeyIDAt:])
	if codecID != 0 || keyID != 0 {
		return h, fmt.Errorf("codec %d, key %d: %w", codecID, keyID, ErrFormat)
	}
	copy(h.logID[:], b[segmentLogIDAt:])
	size := binary.LittleEndian.Uint64(b[segmentSizeAt:])
	if size < MinSegmentSize || size > MaxSegmentSize {
		return h, formatError("segment size is out of bounds")
	}
	h.segmentSize = int64(size)
	h.base = binary.LittleEndian.Uint64(b[segmentBaseAt:])
	if h.base == 0 {
		return h, formatError("base position is zero")
	}
	if !isZero(b[segmentReservedAt:segmentCRCAt]) {
		return h, formatError("reserved bytes of the segment header are not zero")
	}
	return h, nil
}

// segment is the in-memory state of one segment file. base, its first position, is immutable. The other fields are
// guarded by Log.mu.
type segment struct {
	base    uint64
	last    uint64 // position of the last event; base-1 while there is none
	end     int64  // where the frames end and the footer begins
	size    int64  // bytes written, including the footer
	synced  int64  // bytes known to be durable
	sealed  bool   // the footer is written
	stored  int64  // on-disk size once sealed; less than size if compressed
	codec   codec  // compression format of the file
	dense   bool   // skip compression: it would save too little, or the file is corrupt
	hash    [32]byte
	offsets []uint32 // offset of each record; nil once sealed, when the footer stores them

	firstTime, lastTime   int64
	firstIndex, lastIndex uint64

	pin *handle // keeps the file open until it is sealed and synced; cleared under both Log.mu and Log.syncMu, so either lock permits reads
}

// SegmentInfo describes a sealed segment.
type SegmentInfo struct {
	Name                string // file name without the directory
	Base, Last          uint64 // positions of its first and last event
	Size                int64  // uncompressed size in bytes
	FirstTime, LastTime int64  // timestamps of the first and last event, in nanoseconds
	Hash                [32]byte
}

func (s *segment) info() SegmentInfo {
	return SegmentInfo{
		Name: SegmentName(s.base), Base: s.base, Last: s.last, Size: s.size,
		FirstTime: s.firstTime, LastTime: s.lastTime, Hash: s.hash,
	}
}

// has reports whether the segment contains a position.
func (s *segment) has(position uint64) bool { return s.base <= position && position <= s.last }

// add updates the segment's state for one appended frame. offsets are the record offsets relative to the frame.
func (s *segment) add(h *frameHeader, offsets []uint32) {
	if s.last < s.base {
		s.firstTime = h.time
		s.firstIndex = h.index
	}
	s.lastTime = h.time
	s.lastIndex = h.index
	for _, o := range offsets {
		s.offsets = append(s.offsets, uint32(s.end)+o)
	}
	s.last = h.last()
	s.end += h.length
	s.size = s.end
}

// seal marks the segment as sealed by a footer of size bytes.
func (s *segment) seal(hash [32]byte, size int64) {
	s.sealed = true
	s.hash = hash
	s.offsets = nil
	s.size += size
	s.stored = s.size
}

// trailer returns the trailer of the segment, whose hash is sum.
func (s *segment) trailer(sum [32]byte) trailer {
	return trailer{
		first: s.base, last: s.last, firstTime: s.firstTime, lastTime: s.lastTime,
		firstIndex: s.firstIndex, lastIndex: s.lastIndex, hash: sum, footer: s.end,
	}
}

// sealedSegment builds the in-memory state of a sealed segment from its trailer and size.
func sealedSegment(t *trailer, size int64) *segment {
	return &segment{
		base: t.first, last: t.last, end: t.footer, size: size, synced: size, stored: size, sealed: true, hash: t.hash,
		firstTime: t.firstTime, lastTime: t.lastTime, firstIndex: t.firstIndex, lastIndex: t.lastIndex,
	}
}
