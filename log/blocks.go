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

// runSize is how many bytes of a segment are read or packed together, if its blocks are smaller.
const runSize = 32 << 10

// runBlocks returns how many blocks are read or packed together.
func (h *packedHeader) runBlocks() int64 { return max(1, runSize/h.block) }

// run is some consecutive parts of a packed file as they are stored: blocks, or the dictionary.
type run struct {
	first   int64  // number of the first entry
	begin   int64  // where its part begins in the file
	entries []byte // from the first one on; in the memory of table
	data    []byte // the parts

	table, plain []byte // buffers
}

var runs = sync.Pool{New: func() any { return new(run) }}

// end returns where the part of entry k ends in the file.
func (r *run) end(k int64) int64 {
	return int64(binary.LittleEndian.Uint32(r.entries[(k-r.first)*blockEntry:]))
}

// part returns the bytes of entry k, and the CRC that they should have.
func (r *run) part(k int64) (b []byte, sum uint32) {
	from := r.begin
	if k > r.first {
		from = r.end(k - 1)
	}
	return r.data[from-r.begin : r.end(k)-r.begin], binary.LittleEndian.Uint32(r.entries[(k-r.first)*blockEntry+4:])
}

// lostBlock says that a part of a segment can't be read, because its block is damaged.
type lostBlock struct {
	formatError
	end int64 // of the part
}

// Unwrap returns the reason, which makes it damage of the file.
func (e *lostBlock) Unwrap() error { return e.formatError }

// lost returns the error for the part of entry k. Without the dictionary all blocks are lost.
func (p *packedFile) lost(k int64, reason string) error {
	i := k - p.entry(0)
	if i < 0 {
		return &lostBlock{formatError("the dictionary of the packed segment " + reason), p.end}
	}
	_, end := p.span(i)
	return &lostBlock{formatError(fmt.Sprintf("block %d of the packed segment %s", i, reason)), end}
}

// readEntries reads the entries from first to before end.
func (p *packedFile) readEntries(r *run, first, end int64) error {
	from := max(first-1, 0) // the entry before says where the first part begins
	r.table = resize(r.table, (end-from)*blockEntry)
	if err := readFull(tables{p}, r.table, p.table+from*blockEntry); err != nil {
		return err
	}
	r.first, r.begin, r.entries = first, segmentHeaderSize, r.table
	if first > 0 {
		r.begin, r.entries = int64(binary.LittleEndian.Uint32(r.table)), r.table[blockEntry:]
	}
	for before, k := r.begin, first; k < end; k++ {
		next := r.end(k)
		if next < before || next-before > 2*p.block+maxDictionary || next > p.table {
			return p.lost(k, "has a place that makes no sense")
		}
		before = next
	}
	return nil
}

// readRun reads the entries from first to before end, and their parts. It compares no CRC.
func (p *packedFile) readRun(r *run, first, end int64) error {
	if err := p.readEntries(r, first, end); err != nil {
		return err
	}
	r.data = resize(r.data, r.end(end-1)-r.begin)
	return readFull(p.File, r.data, r.begin)
}

// intactPart returns the bytes of entry k, if they have their CRC.
func (p *packedFile) intactPart(r *run, k int64) ([]byte, error) {
	b, sum := r.part(k)
	if crc(0, b) != sum {
		return nil, p.lost(k, "does not match its CRC")
	}
	return b, nil
}

func resize(b []byte, n int64) []byte { return slices.Grow(b[:0], int(n))[:n] }

// readBlocks reads from the frames at offset at, and returns how much that was: at least one byte.
func (p *packedFile) readBlocks(b []byte, at int64) (int, error) {
	b = b[:min(int64(len(b)), p.end-at)]
	first, end := p.blockAt(at), p.blockAt(at+int64(len(b))-1)+1
	if p.block >= cachedSize {
		from, to := p.span(first)
		if at > from || int64(len(b)) < to-from {
			block, err := decodedBlocks.get(p, first)
			if err != nil {
				return 0, err
			}
			return copy(b, block[at-from:]), nil
		}
		// Only scans read whole blocks. They need each of them once, so it is not kept.
		if from, to := p.span(end - 1); to > at+int64(len(b)) {
			b, end = b[:from-at], end-1
		}
	}
	step := p.runBlocks()
	if end-first <= step {
		return len(b), p.decodeRun(b, at, first, end)
	}
	return len(b), inParallel((end-first+step-1)/step, func(n int64) error {
		return p.decodeRun(b, at, first+n*step, min(first+(n+1)*step, end))
	})
}

// inParallel calls do with the numbers below count, on all processors.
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

// decodeRun decompresses the blocks from first to before end. b is the segment from offset at on, and gets what they have of it.
func (p *packedFile) decodeRun(b []byte, at, first, end int64) error {
	d, err := p.loadDictionary()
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
		if r.plain, err = d.decompress(r.plain, packed, to-from); err != nil {
			return p.lost(p.entry(i), "can't be decompressed")
		}
		copy(b[max(from-at, 0):], r.plain[max(at-from, 0):])
	}
	return nil
}

// copyTable writes the block table with its CRC, and checks that.
func (p *packedFile) copyTable(w io.Writer) error {
	var stored [4]byte
	if err := readFull(p.File, stored[:], p.footer()-4); err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(io.MultiWriter(w, sum), io.NewSectionReader(p.File, p.table, p.footer()-4-p.table)); err != nil {
		return err
	}
	if sum.Sum32() != binary.LittleEndian.Uint32(stored[:]) {
		return formatError("CRC of the block table does not match")
	}
	_, err := w.Write(stored[:])
	return err
}
