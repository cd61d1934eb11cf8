package eventlog

import (
	"encoding/binary"
	"fmt"
)

// Footer of a sealed segment: a table of offsets, then a trailer of fixed size at the very end of
// the file.
//
//	+-----------------------------------+---------+
//	| offset of each record, u32 each   | trailer |
//	+-----------------------------------+---------+
//
// Trailer, 112 bytes:
//
//	0       8      16      24     32      40      48      80       88      92        96     100   104     112
//	+-------+------+-------+------+-------+-------+-------+--------+-------+---------+------+-----+-------+
//	| first | last | first | last | first | last  | hash  | offset | table | version | zero | CRC | magic |
//	| pos.  | pos. | time  | time | index | index |       | of the | CRC   |         |      |     |       |
//	|       |      |       |      |       |       |       | footer |       |         |      |     |       |
//	| u64   | u64  | i64   | i64  | u64   | u64   | 32    | u64    | u32   | u32     | u32  | u32 | 8     |
//	+-------+------+-------+------+-------+-------+-------+--------+-------+---------+------+-----+-------+
//	index: Raft index of a frame. hash: SHA-256 over the segment header, and of
//	each frame its header and its records' first 12 bytes and headers, in
//	order. CRC: over bytes 0 to 100.
//
// The table has its own CRC, so that opening a log reads only the trailers. A wrong offset leads to
// a record with another position, which is noticed when it is read.
const (
	trailerMagic   = "cairnend"
	trailerVersion = 1
	trailerSize    = 112
	tableEntry     = 4
)

// Offsets of the fields of a trailer.
const (
	trailerFirstAt      = 0
	trailerLastAt       = 8
	trailerFirstTimeAt  = 16
	trailerLastTimeAt   = 24
	trailerFirstIndexAt = 32
	trailerLastIndexAt  = 40
	trailerHashAt       = 48
	trailerFooterAt     = 80
	trailerTableCRCAt   = 88
	trailerVersionAt    = 92
	trailerReservedAt   = 96
	trailerCRCAt        = 100
	trailerMagicAt      = 104
)

// trailer summarizes a sealed segment.
type trailer struct {
	first, last           uint64 // positions of the segment's first and last event
	firstTime, lastTime   int64
	firstIndex, lastIndex uint64
	hash                  [32]byte
	footer                int64 // offset at which the frames end and the footer begins
	tableCRC              uint32
}

// appendFooter appends a segment footer to dst. It computes the CRC of the offset table and ignores t.tableCRC.
func appendFooter(dst []byte, t *trailer, offsets []uint32) []byte {
	start := len(dst)
	for _, o := range offsets {
		dst = binary.LittleEndian.AppendUint32(dst, o)
	}
	tableCRC := crc(0, dst[start:])
	start = len(dst)
	dst = binary.LittleEndian.AppendUint64(dst, t.first)
	dst = binary.LittleEndian.AppendUint64(dst, t.last)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.firstTime))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.lastTime))
	dst = binary.LittleEndian.AppendUint64(dst, t.firstIndex)
	dst = binary.LittleEndian.AppendUint64(dst, t.lastIndex)
	dst = append(dst, t.hash[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.footer))
	dst = binary.LittleEndian.AppendUint32(dst, tableCRC)
	dst = binary.LittleEndian.AppendUint32(dst, trailerVersion)
	dst = binary.LittleEndian.AppendUint32(dst, 0)
	dst = binary.LittleEndian.AppendUint32(dst, crc(0, dst[start:]))
	return append(dst, trailerMagic...)
}

// decodeTrailer reads the last trailerSize bytes of a file of the given size.
func decodeTrailer(b []byte, size int64) (trailer, error) {
	var t trailer
	switch {
	case len(b) != trailerSize:
		return t, formatError("footer is truncated")
	case string(b[trailerMagicAt:]) != trailerMagic:
		return t, formatError("no footer")
	case binary.LittleEndian.Uint32(b[trailerCRCAt:]) != crc(0, b[:trailerCRCAt]):
		return t, formatError("CRC of the footer does not match")
	}

	version := binary.LittleEndian.Uint32(b[trailerVersionAt:])
	if version != trailerVersion {
		return t, fmt.Errorf("footer version %d: %w", version, ErrFormat)
	}
	t = trailer{
		first:      binary.LittleEndian.Uint64(b[trailerFirstAt:]),
		last:       binary.LittleEndian.Uint64(b[trailerLastAt:]),
		firstTime:  int64(binary.LittleEndian.Uint64(b[trailerFirstTimeAt:])),
		lastTime:   int64(binary.LittleEndian.Uint64(b[trailerLastTimeAt:])),
		firstIndex: binary.LittleEndian.Uint64(b[trailerFirstIndexAt:]),
		lastIndex:  binary.LittleEndian.Uint64(b[trailerLastIndexAt:]),
		hash:       [32]byte(b[trailerHashAt:trailerFooterAt]),
		footer:     int64(binary.LittleEndian.Uint64(b[trailerFooterAt:])),
		tableCRC:   binary.LittleEndian.Uint32(b[trailerTableCRCAt:]),
	}

	tableSize := size - trailerSize - t.footer
	badRange := t.first == 0 || t.last < t.first || t.firstTime > t.lastTime
	badTable := t.footer < segmentHeaderSize || tableSize <= 0 || tableSize%tableEntry != 0
	badCount := uint64(tableSize/tableEntry) != t.last-t.first+1
	if badRange || !isZero(b[trailerReservedAt:trailerCRCAt]) || badTable || badCount {
		return t, formatError("footer is invalid")
	}
	return t, nil
}
