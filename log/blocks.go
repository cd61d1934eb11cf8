package eventlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// This file reads a packed (compressed) segment by the offsets of the uncompressed one. A read finds the blocks that
// cover its range, loads their entries of the block table, and then verifies and decompresses only those blocks.
// packed.go shows the layout. Entry numbers are one higher than block numbers if the file has a dictionary.

// blockEntryCRCAt is the offset of the CRC within a block table entry.
const blockEntryCRCAt = 4

// runSize is the number of uncompressed bytes that are read or compressed in one batch of small blocks.
const runSize = 32 << 10

// runBlocks returns the number of blocks that are read or compressed in one batch.
func (h *packedHeader) runBlocks() int64 { return max(1, runSize/h.block) }

// run holds consecutive parts of a packed file in their on-disk form, together with their block table entries. A part
// is a compressed block or the dictionary.
type run struct {
	first   int64  // index of the run's first block table entry
	begin   int64  // file offset of the first part
	entries []byte // the run's block table entries; aliases table
	data    []byte // on-disk bytes of the parts

	table, plain []byte // reusable buffers for table entries and decompressed data
}

var runs = sync.Pool{New: func() any { return new(run) }}

// end returns the file offset of the end of the part that block table entry k describes.
func (r *run) end(k int64) int64 {
	return int64(binary.LittleEndian.Uint32(r.entries[(k-r.first)*blockEntry:]))
}

// part returns the on-disk bytes and the expected CRC for block table entry k.
func (r *run) part(k int64) (b []byte, sum uint32) {
	from := r.begin
	if k > r.first {
		from = r.end(k - 1)
	}
	b = r.data[from-r.begin : r.end(k)-r.begin]
	entry := r.entries[(k-r.first)*blockEntry:]
	return b, binary.LittleEndian.Uint32(entry[blockEntryCRCAt:])
}

// lostBlock is the error for a range of a segment that is unreadable because its compressed block is corrupt.
type lostBlock struct {
	formatError
	end int64 // segment offset at which the unreadable range ends
}

// Unwrap returns the underlying formatError, so that callers classify the error as corruption.
func (e *lostBlock) Unwrap() error { return e.formatError }

// lost returns a lostBlock error for block table entry k. If that entry is the dictionary, the error covers all blocks.
func (p *packedFile) lost(k int64, reason string) error {
	block := k - p.entry(0)
	if block < 0 {
		return &lostBlock{formatError("the dictionary of the packed segment " + reason), p.end}
	}
	_, end := p.span(block)
	return &lostBlock{formatError(fmt.Sprintf("block %d of the packed segment %s", block, reason)), end}
}

// readEntries reads the block table entries [first, end) into r and validates their offsets.
func (p *packedFile) readEntries(r *run, first, end int64) error {
	from := max(first-1, 0) // the preceding entry holds the start offset of the first part
	r.table = resize(r.table, (end-from)*blockEntry)
	if err := readFull(tables{p}, r.table, p.table+from*blockEntry); err != nil {
		return err
	}
	r.first = first
	r.begin = segmentHeaderSize
	r.entries = r.table
	if first > 0 {
		r.begin = int64(binary.LittleEndian.Uint32(r.table))
		r.entries = r.table[blockEntry:]
	}

	partStart := r.begin
	for k := first; k < end; k++ {
		partEnd := r.end(k)
		if partEnd < partStart || partEnd-partStart > 2*p.block+maxDictionary || partEnd > p.table {
			return p.lost(k, "has an invalid offset")
		}
		partStart = partEnd
	}
	return nil
}

// readRun reads the block table entries [first, end) and the bytes they describe into r. It does not verify CRCs.
func (p *packedFile) readRun(r *run, first, end int64) error {
	if err := p.readEntries(r, first, end); err != nil {
		return err
	}
	r.data = resize(r.data, r.end(end-1)-r.begin)
	return readFull(p.File, r.data, r.begin)
}

// intactPart returns the on-disk bytes for block table entry k after verifying their CRC.
func (p *packedFile) intactPart(r *run, k int64) ([]byte, error) {
	b, sum := r.part(k)
	if crc(0, b) != sum {
		return nil, p.lost(k, "does not match its CRC")
	}
	return b, nil
}

func resize(b []byte, n int64) []byte { return slices.Grow(b[:0], int(n))[:n] }

// readBlocks decompresses frame data into b, starting at segment offset at. It returns the number of bytes read, which
// is at least one but may be less than len(b).
func (p *packedFile) readBlocks(b []byte, at int64) (int, error) {
	b = b[:min(int64(len(b)), p.end-at)]
	first := p.blockAt(at)
	end := p.blockAt(at+int64(len(b))-1) + 1
	if p.block >= cachedSize {
		from, to := p.span(first)
		if at > from || int64(len(b)) < to-from {
			block, err := decodedBlocks.get(p, first)
			if err != nil {
				return 0, err
			}
			return copy(b, block[at-from:]), nil
		}
		// Only scans read whole blocks, and they read each block once, so these reads bypass the cache.
		lastFrom, lastTo := p.span(end - 1)
		if lastTo > at+int64(len(b)) {
			b = b[:lastFrom-at]
			end--
		}
	}

	blocksPerRun := p.runBlocks()
	if end-first <= blocksPerRun {
		return len(b), p.decodeRun(b, at, first, end)
	}
	runCount := (end - first + blocksPerRun - 1) / blocksPerRun
	return len(b), inParallel(runCount, func(n int64) error {
		return p.decodeRun(b, at, first+n*blocksPerRun, min(first+(n+1)*blocksPerRun, end))
	})
}

// inParallel calls do for each n in [0, count), using up to GOMAXPROCS goroutines.
func inParallel(count int64, do func(n int64) error) error {
	var workers errgroup.Group
	var next atomic.Int64
	for range min(int64(runtime.GOMAXPROCS(0)), count) {
		workers.Go(func() error {
			for n := next.Add(1) - 1; n < count; n = next.Add(1) - 1 {
				if err := do(n); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return workers.Wait()
}

// decodeRun decompresses the blocks [first, end) and copies the bytes that overlap b into it. b[0] corresponds to
// segment offset at.
func (p *packedFile) decodeRun(b []byte, at, first, end int64) error {
	dict, err := p.loadDictionary()
	if err != nil {
		return err
	}
	r := runs.Get().(*run)
	defer runs.Put(r)

	if err := p.readRun(r, p.entry(first), p.entry(end)); err != nil {
		return err
	}
	for i := first; i < end; i++ {
		packed, err := p.intactPart(r, p.entry(i))
		if err != nil {
			return err
		}
		from, to := p.span(i)
		// Decompress in place if the bytes that may be overwritten after the block belong to the next block of this run.
		limit := to - at + decodeRoom
		inPlace := p.codec == codecLZ4 && from >= at && i+1 < end && limit <= int64(len(b))
		if inPlace {
			_, err = dict.decompress(p.codec, b[from-at:from-at:limit], packed, to-from)
		} else {
			r.plain, err = dict.decompress(p.codec, r.plain, packed, to-from)
			if err == nil {
				copy(b[max(from-at, 0):], r.plain[max(at-from, 0):])
			}
		}
		if err != nil {
			return p.lost(p.entry(i), "can't be decompressed")
		}
	}
	return nil
}

// copyTable copies the block table and its CRC to w, and returns an error if the CRC does not match.
func (p *packedFile) copyTable(w io.Writer) error {
	tableEnd := p.footer() - checksumSize
	var stored [checksumSize]byte
	if err := readFull(p.File, stored[:], tableEnd); err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	table := io.NewSectionReader(p.File, p.table, tableEnd-p.table)
	if _, err := io.Copy(io.MultiWriter(w, sum), table); err != nil {
		return err
	}
	if sum.Sum32() != binary.LittleEndian.Uint32(stored[:]) {
		return formatError("CRC of the block table does not match")
	}
	_, err := w.Write(stored[:])
	return err
}
