package eventlog

import (
	"encoding/binary"
	"math"

	"cairn/event"
)

// A frame holds the events of one Raft entry: a 48-byte header followed by one record per event.
//
//	0              4     8       16     24      32     40      44        48
//	+--------------+-----+-------+------+-------+------+-------+---------+--------+-----+
//	| bit 31: one, | CRC | Raft  | Raft | first | time | count | version | record | ... |
//	| length       |     | index | term | pos.  |      |       |         |        |     |
//	| u32          | u32 | u64   | u64  | u64   | i64  | u32   | u32     |        |     |
//	+--------------+-----+-------+------+-------+------+-------+---------+--------+-----+
//
// The length includes the header. The time is the timestamp of every event in the frame.
//
// The CRC covers each record's first 12 bytes and header, in order, and then the frame header without the CRC field. It
// excludes salts and payloads so that they can be erased in place.
//
// A version field of 0 denotes version 1, shown here. A segment may mix frame versions. Later versions start with the
// same 48 bytes, but their CRC covers only the other 44 header bytes, so a binary that does not know the version can
// distinguish such a frame from a corrupt one.
//
// Bit 31 of the first u32 is set in a frame and clear in a record, so a reader that starts inside a frame can recognize
// the next frame header.
const (
	frameHeaderSize = 48
	frameBit        = 1 << 31
	maxFrame        = 1 << 30
)

// Offsets of the fields that follow the length in a frame header.
const (
	frameCRCOffset     = 4
	frameIndexOffset   = 8
	frameTermOffset    = 16
	frameFirstOffset   = 24
	frameTimeOffset    = 32
	frameCountOffset   = 40
	frameVersionOffset = 44
)

// hasFrameBit reports whether frameBit is set in the little-endian u32 at the start of b.
func hasFrameBit(b []byte) bool { return binary.LittleEndian.Uint32(b)&frameBit != 0 }

type frameHeader struct {
	length int64 // size of the frame in bytes, including the header
	crc    uint32
	index  uint64
	term   uint64
	first  uint64
	time   int64
	count  uint32

	version uint32 // format version; this binary writes 0
}

func (h *frameHeader) last() uint64 { return h.first + uint64(h.count) - 1 }

func (h *frameHeader) summary() Frame {
	return Frame{Index: h.index, Term: h.term, First: h.first, Last: h.last(), Time: h.time}
}

// putFrameHeader encodes h into the first frameHeaderSize bytes of b. It ignores h.crc and computes the frame CRC from
// records, the running CRC of the record headers.
func putFrameHeader(b []byte, h *frameHeader, records uint32) {
	binary.LittleEndian.PutUint32(b[0:], uint32(h.length)|frameBit)
	binary.LittleEndian.PutUint64(b[frameIndexOffset:], h.index)
	binary.LittleEndian.PutUint64(b[frameTermOffset:], h.term)
	binary.LittleEndian.PutUint64(b[frameFirstOffset:], h.first)
	binary.LittleEndian.PutUint64(b[frameTimeOffset:], uint64(h.time))
	binary.LittleEndian.PutUint32(b[frameCountOffset:], h.count)
	binary.LittleEndian.PutUint32(b[frameVersionOffset:], h.version)
	binary.LittleEndian.PutUint32(b[frameCRCOffset:], frameCRC(records, b))
}

// decodeFrameHeader decodes a frame header. The result is unverified, because the CRC can be checked only after all
// records have been read. For a frame in a newer format, it verifies the header CRC and returns the header with
// ErrFormat.
func decodeFrameHeader(b []byte) (frameHeader, error) {
	var h frameHeader
	if len(b) < frameHeaderSize {
		return h, formatError("frame header is truncated")
	}
	length := binary.LittleEndian.Uint32(b)
	h = frameHeader{
		length: int64(length &^ frameBit),
		crc:    binary.LittleEndian.Uint32(b[frameCRCOffset:]),
		index:  binary.LittleEndian.Uint64(b[frameIndexOffset:]),
		term:   binary.LittleEndian.Uint64(b[frameTermOffset:]),
		first:  binary.LittleEndian.Uint64(b[frameFirstOffset:]),
		time:   int64(binary.LittleEndian.Uint64(b[frameTimeOffset:])),
		count:  binary.LittleEndian.Uint32(b[frameCountOffset:]),

		version: binary.LittleEndian.Uint32(b[frameVersionOffset:]),
	}
	switch {
	case length&frameBit == 0:
		return h, formatError("not a frame")
	case h.version != 0 && h.length >= frameHeaderSize && h.crc == frameCRC(0, b):
		return h, ErrFormat
	case h.length > maxFrame,
		h.count == 0,
		int64(h.count) > (h.length-frameHeaderSize)/recordOverhead,
		h.first == 0,
		h.last() < h.first,
		h.version != 0:
		return h, formatError("frame header is invalid")
	}
	return h, nil
}

// FrameBuilder encodes the events of one Raft entry as a frame. It reuses its buffers and is not safe for concurrent
// use.
type FrameBuilder struct {
	head    frameHeader
	buf     []byte   // space for the frame header, then the records
	offsets []uint32 // offset of each record in buf
	records uint32   // running CRC of each record's first 12 bytes and header
	err     error    // first encoding error; Log.Append returns it
}

// keepBuffer is the largest buffer that a FrameBuilder keeps for the next frame.
const keepBuffer = 4 << 20

// Reset starts a new frame for the Raft entry at index. first is the position of the frame's first event, and time is
// the timestamp of all its events.
func (b *FrameBuilder) Reset(index, term, first uint64, time int64) {
	b.head = frameHeader{index: index, term: term, first: first, time: time}
	if cap(b.buf) < frameHeaderSize || cap(b.buf) > keepBuffer {
		b.buf = make([]byte, frameHeaderSize, 64<<10)
	}
	b.buf = b.buf[:frameHeaderSize]
	b.offsets = b.offsets[:0]
	b.records = 0
	b.err = nil
}

// Add encodes e as the next record and returns its Merkle leaf hash. e must have the frame's next position and the
// frame's timestamp. Add does not retain e. Errors are deferred to Log.Append.
func (b *FrameBuilder) Add(e *event.Event, salt [16]byte) (leaf [32]byte) {
	switch want := b.head.first + uint64(b.head.count); {
	case b.err != nil:
		return leaf
	case len(b.buf) == 0:
		b.err = formatError("frame builder was not reset before use")
		return leaf
	case e.Position != want:
		b.err = formatError("event does not have the frame's next position")
		return leaf
	case e.Time != b.head.time:
		b.err = formatError("event time differs from the frame's time")
		return leaf
	case e.Version == 0:
		b.err = formatError("event has no version")
		return leaf
	}
	buf, leaf, err := appendRecord(b.buf, e, salt)
	return b.finishRecord(buf, leaf, err)
}

// AddErased adds a record read by Dump, with its salt and payload zeroed. The record must have the frame's next
// position.
func (b *FrameBuilder) AddErased(r *DumpedRecord) (leaf [32]byte) {
	if b.err != nil {
		return leaf
	}
	return b.finishRecord(appendWiped(b.buf, r.Header, r.length), Leaf(r.Header), nil)
}

// finishRecord adopts buf, which is b.buf plus one new record, and updates the frame's CRC, offsets and count.
func (b *FrameBuilder) finishRecord(buf []byte, leaf [32]byte, err error) [32]byte {
	start := len(b.buf)
	b.buf = buf
	if err != nil {
		b.err = err
		return leaf
	}
	if len(b.buf) > maxFrame || b.head.count == math.MaxUint32 {
		b.err = formatError("frame is too large")
		return leaf
	}
	head, _, _ := recordSizes(b.buf[start:])
	b.records = crc(b.records, b.buf[start:start+head])
	b.offsets = append(b.offsets, uint32(start))
	b.head.count++
	return leaf
}

// Count returns how many events have been added since Reset.
func (b *FrameBuilder) Count() int { return int(b.head.count) }

// seal writes the frame header and returns the encoded frame, which is valid until the next Reset.
func (b *FrameBuilder) seal() []byte {
	b.head.length = int64(len(b.buf))
	putFrameHeader(b.buf, &b.head, b.records)
	return b.buf
}
