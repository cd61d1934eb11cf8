package eventlog

import (
	"context"
	"encoding/binary"
	"io"
	"sort"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// syncPacked is the number of bytes between syncs while a packed file is written. Frequent small syncs avoid stalling
// the syncs of appends.
const syncPacked = 4 << 20

// packer writes the packed (compressed) file of a segment. Call choose or keep first to select the compression
// settings.
type packer struct {
	packedHeader
	ctx     context.Context
	pace    Pace
	from    vfs.File    // uncompressed view of the source segment
	old     *packedFile // the source file if its unchanged blocks can be copied verbatim, otherwise nil
	size    int64       // uncompressed segment size
	events  int64       // number of events in the segment
	holes   []hole      // payload ranges to zero, in ascending order
	packing *packing

	// Buffers for the batch of blocks that compress or copyBlocks processed last.
	plain  []byte
	packed []byte
	parts  []packedPart
	stored run

	to      vfs.File
	off     int64 // bytes written
	entries []byte
}

// packedPart holds the end offset and CRC of one compressed block in packer.packed.
type packedPart struct {
	end int
	crc uint32
}

// hole is the byte range of an erased payload, which is written as crc followed by zeros.
type hole struct {
	from, to int64
	crc      [4]byte
}

// newPacker returns a packer for an open segment.
func newPacker(ctx context.Context, f vfs.File, s *segment, pace Pace) *packer {
	return &packer{packedHeader: packedHeader{end: s.end}, ctx: ctx, pace: pace, from: f, size: s.size, events: int64(s.last - s.base + 1)}
}

// wait blocks until the rate limit allows n more bytes.
func (p *packer) wait(n int) error {
	if p.pace == nil {
		return p.ctx.Err()
	}
	return p.pace(p.ctx, n)
}

// leaveOut marks the payloads at positions to be zeroed in the output.
func (p *packer) leaveOut(l *Log, positions []uint64) error {
	for _, position := range positions {
		header, size, x, err := l.readHead(position)
		if err != nil {
			return err
		}
		err = p.wait(leadSize + len(header))
		if err != nil {
			return err
		}
		h := hole{from: x.off + leadSize + int64(len(header)), to: x.off + size}
		binary.LittleEndian.PutUint32(h.crc[:], zerosCRC(h.to-h.from-int64(len(h.crc))))
		p.holes = append(p.holes, h)
	}
	return nil
}

// zerosCRC returns the CRC of n zeros.
func zerosCRC(n int64) (sum uint32) {
	var zeros [4 << 10]byte
	for ; n > 0; n -= int64(len(zeros)) {
		sum = crc(sum, zeros[:min(n, int64(len(zeros)))])
	}
	return sum
}

// apply overwrites the bytes of b that overlap the hole with its CRC and zeros. b[0] corresponds to segment offset off.
func (h *hole) apply(b []byte, off int64) {
	if from, to := max(h.from-off, 0), min(h.to-off, int64(len(b))); from < to {
		clear(b[from:to])
	}
	for i, c := range h.crc {
		if at := h.from + int64(i) - off; at >= 0 && at < int64(len(b)) {
			b[at] = c
		}
	}
}

// holesIn returns the erased payload ranges that overlap the segment range [from, to).
func (p *packer) holesIn(from, to int64) []hole {
	rest := p.holes[sort.Search(len(p.holes), func(i int) bool { return p.holes[i].to > from }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].from >= to })]
}

// read reads from the source segment with the erased payloads zeroed.
func (p *packer) read(b []byte, off int64) error {
	if err := readFull(p.from, b, off); err != nil {
		return err
	}
	for _, h := range p.holesIn(off, off+int64(len(b))) {
		h.apply(b, off)
	}
	return nil
}

// begin resets the output buffers for the blocks [first, end), waits for the rate limit, and returns the blocks'
// uncompressed byte range.
func (p *packer) begin(first, end int64) (from, to int64, err error) {
	from, _ = p.span(first)
	_, to = p.span(end - 1)
	p.packed, p.parts = p.packed[:0], p.parts[:0]
	return from, to, p.wait(int(to - from))
}

// compress compresses the blocks [first, end) into p.packed.
func (p *packer) compress(first, end int64) error {
	from, to, err := p.begin(first, end)
	if err != nil {
		return err
	}
	return p.addCompressed(from, to)
}

// addCompressed compresses the segment range [from, to) block by block and appends the result to p.packed.
func (p *packer) addCompressed(from, to int64) error {
	p.plain = resize(p.plain, to-from)
	err := p.read(p.plain, from)
	if err != nil {
		return err
	}
	for at := int64(0); at < to-from; at += p.block {
		start := len(p.packed)
		block := p.plain[at:min(at+p.block, to-from)]
		p.packed, err = p.packing.compress(p.packed, block)
		if err != nil {
			return err
		}
		p.parts = append(p.parts, packedPart{end: len(p.packed), crc: crc(0, p.packed[start:])})
	}
	return nil
}

// copyBlocks is like compress, but copies blocks that contain no erased payload verbatim from the old file. A corrupt
// block is copied with its original CRC, so it remains detectable.
func (p *packer) copyBlocks(first, end int64) error {
	_, _, err := p.begin(first, end)
	if err != nil {
		return err
	}
	err = p.old.readRun(&p.stored, p.entry(first), p.entry(end))
	if err != nil {
		return err
	}

	for i := first; i < end; i++ {
		from, to := p.span(i)
		if len(p.holesIn(from, to)) > 0 {
			if err := p.addCompressed(from, to); err != nil {
				return err
			}
			continue
		}
		b, sum := p.stored.part(p.entry(i))
		p.packed = append(p.packed, b...)
		p.parts = append(p.parts, packedPart{len(p.packed), sum})
	}
	return nil
}

// writeParts writes the blocks in p.packed and adds their entries to the block table.
func (p *packer) writeParts() error {
	for _, part := range p.parts {
		p.entries = binary.LittleEndian.AppendUint32(p.entries, uint32(p.off)+uint32(part.end))
		p.entries = binary.LittleEndian.AppendUint32(p.entries, part.crc)
	}
	return p.write(p.packed)
}

// writeBlocks writes the dictionary and all blocks.
func (p *packer) writeBlocks() error {
	if p.codec >= codecSmall {
		p.packed = append(p.packed[:0], p.packing.dictionary.content...)
		p.parts = append(p.parts[:0], packedPart{len(p.packed), crc(0, p.packed)})
		if err := p.writeParts(); err != nil {
			return err
		}
	}
	next := p.compress
	if p.old != nil {
		next = p.copyBlocks
	}
	for first := int64(0); first < p.blocks(); first += p.runBlocks() {
		if err := next(first, min(first+p.runBlocks(), p.blocks())); err != nil {
			return err
		}
		if err := p.writeParts(); err != nil {
			return err
		}
	}
	return nil
}

// writeTo writes the packed file.
func (p *packer) writeTo(to vfs.File) error {
	p.to = to
	p.off = segmentHeaderSize
	p.entries = nil
	if err := p.writeBlocks(); err != nil {
		return err
	}
	p.table = p.off
	if err := p.write(binary.LittleEndian.AppendUint32(p.entries, crc(0, p.entries))); err != nil {
		return err
	}
	for at := p.end; at < p.size; at += runSize {
		p.plain = resize(p.plain, min(runSize, p.size-at))
		if err := readFull(p.from, p.plain, at); err != nil {
			return err
		}
		if err := p.write(p.plain); err != nil {
			return err
		}
	}

	// The header is written last, because it contains the offset of the block table.
	var segment [segmentHeaderSize]byte
	if err := readFull(p.from, segment[:], 0); err != nil {
		return err
	}
	header := p.encode(segment)
	return p.writeAt(header[:], 0)
}

func (p *packer) write(b []byte) error {
	before := p.off
	p.off += int64(len(b))
	if err := p.writeAt(b, before); err != nil {
		return err
	}
	if before/syncPacked == p.off/syncPacked { // the write did not reach the next multiple of syncPacked
		return nil
	}
	return p.to.SyncData()
}

// writeAt writes all of b at off. Like vfs.File.WriteAt, it may modify b.
func (p *packer) writeAt(b []byte, off int64) error {
	size := len(b)
	n, err := p.to.WriteAt(b, off)
	if err == nil && n < size {
		err = io.ErrShortWrite
	}
	return err
}
