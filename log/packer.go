package eventlog

import (
	"context"
	"encoding/binary"
	"io"
	"sort"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// syncPacked is after how many bytes a packed file is synced, so that no sync delays those of appends for long.
const syncPacked = 4 << 20

// packer writes the packed file of a segment. Before that, choose or keep decides how.
type packer struct {
	packedHeader
	ctx     context.Context
	pace    Pace
	from    vfs.File    // the segment
	old     *packedFile // the same, if its blocks that lose nothing can be copied as they are; else nil
	size    int64       // of the segment
	events  int64       // in it
	holes   []hole      // ascending
	packing *packing

	// The blocks that compress or copyBlocks was asked for last.
	plain  []byte
	packed []byte
	parts  []packedPart
	stored run

	to      vfs.File
	off     int64 // bytes written
	entries []byte
}

// packedPart is a block in packer.packed.
type packedPart struct {
	end int
	crc uint32
}

// hole is the place of a payload that is left out, with its CRC.
type hole struct {
	from, to int64
	crc      [4]byte
}

// newPacker returns a packer for an open segment.
func newPacker(ctx context.Context, f vfs.File, s *segment, pace Pace) *packer {
	return &packer{packedHeader: packedHeader{end: s.end}, ctx: ctx, pace: pace, from: f, size: s.size, events: int64(s.last - s.base + 1)}
}

// wait returns when n more bytes may be processed.
func (p *packer) wait(n int) error {
	if p.pace == nil {
		return p.ctx.Err()
	}
	return p.pace(p.ctx, n)
}

// leaveOut has the payloads at some positions replaced by zeros.
func (p *packer) leaveOut(l *Log, positions []uint64) error {
	for _, position := range positions {
		header, size, x, err := l.readHead(position)
		if err == nil {
			err = p.wait(leadSize + len(header))
		}
		if err != nil {
			return err
		}
		h := hole{from: x.off + leadSize + int64(len(header)), to: x.off + size}
		binary.LittleEndian.PutUint32(h.crc[:], zerosCRC(h.to-h.from-4))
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

// apply puts a hole into b, which is the segment's part from off on.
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

// holesIn returns the holes that overlap a part of the segment.
func (p *packer) holesIn(from, to int64) []hole {
	rest := p.holes[sort.Search(len(p.holes), func(i int) bool { return p.holes[i].to > from }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].from >= to })]
}

// read reads from the segment as it will be.
func (p *packer) read(b []byte, off int64) error {
	if err := readFull(p.from, b, off); err != nil {
		return err
	}
	for _, h := range p.holesIn(off, off+int64(len(b))) {
		h.apply(b, off)
	}
	return nil
}

// begin prepares for the blocks from first to before end, and returns which part of the segment they have.
func (p *packer) begin(first, end int64) (from, to int64, err error) {
	from, _ = p.span(first)
	_, to = p.span(end - 1)
	p.packed, p.parts = p.packed[:0], p.parts[:0]
	return from, to, p.wait(int(to - from))
}

// compress puts the blocks from first to before end into p.packed.
func (p *packer) compress(first, end int64) error {
	from, to, err := p.begin(first, end)
	if err != nil {
		return err
	}
	return p.addCompressed(from, to)
}

// addCompressed adds the blocks with a part of the segment to p.packed.
func (p *packer) addCompressed(from, to int64) error {
	p.plain = resize(p.plain, to-from)
	err := p.read(p.plain, from)
	for at := int64(0); at < to-from && err == nil; at += p.block {
		before := len(p.packed)
		if p.packed, err = p.packing.compress(p.packed, p.plain[at:min(at+p.block, to-from)]); err == nil {
			p.parts = append(p.parts, packedPart{len(p.packed), crc(0, p.packed[before:])})
		}
	}
	return err
}

// copyBlocks is compress with the blocks of the old file, as far as they lose nothing. Damage is copied, and found as before.
func (p *packer) copyBlocks(first, end int64) error {
	_, _, err := p.begin(first, end)
	if err == nil {
		err = p.old.readRun(&p.stored, p.entry(first), p.entry(end))
	}
	for i := first; i < end && err == nil; i++ {
		if from, to := p.span(i); len(p.holesIn(from, to)) > 0 {
			err = p.addCompressed(from, to)
			continue
		}
		b, sum := p.stored.part(p.entry(i))
		p.packed = append(p.packed, b...)
		p.parts = append(p.parts, packedPart{len(p.packed), sum})
	}
	return err
}

// writeParts writes p.packed, and adds its entries to the table.
func (p *packer) writeParts() error {
	for _, part := range p.parts {
		p.entries = binary.LittleEndian.AppendUint32(p.entries, uint32(p.off)+uint32(part.end))
		p.entries = binary.LittleEndian.AppendUint32(p.entries, part.crc)
	}
	return p.write(p.packed)
}

// writeBlocks writes the dictionary and all blocks.
func (p *packer) writeBlocks() error {
	if p.codec == codecSmall {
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
	p.to, p.off, p.entries = to, segmentHeaderSize, nil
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
	if err := p.writeAt(b, before); err != nil || before/syncPacked == p.off/syncPacked {
		return err
	}
	return p.to.SyncData()
}

// writeAt may change b, as files do.
func (p *packer) writeAt(b []byte, off int64) error {
	size := len(b)
	n, err := p.to.WriteAt(b, off)
	if err == nil && n < size {
		err = io.ErrShortWrite
	}
	return err
}
