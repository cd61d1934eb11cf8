package eventlog

import (
	"sync"
	"sync/atomic"
)

// A point read from a packed file first reads the footer's offset table and then the block table. Each of these reads
// costs as much as reading the block itself, even from the page cache, so both tables are cached in fixed-size lines.
// They contain only offsets and checksums, about 7 bytes per event. A cache miss costs one read, the same as without
// the cache.
const (
	tableLine  = 256 // cache line size in bytes
	tableLines = 64 << 10
)

// tableCache is a direct-mapped cache of offset table and block table lines, shared by all packed files. Slots that
// were never used occupy no physical memory.
var tableCache [tableLines]struct {
	mu    sync.Mutex
	id    uint64 // ID of the cached line; 0 if the slot is empty
	bytes [tableLine]byte
}

// lineIDs is the highest cache line ID allocated so far. IDs are never reused, so a replacement file cannot hit stale
// lines.
var lineIDs atomic.Uint64

// reserveLines allocates consecutive cache line IDs for the file's tables and returns the first.
func (p *packedFile) reserveLines() uint64 {
	lines := uint64(max(p.stored-p.table, 0)/tableLine + 1)
	return lineIDs.Add(lines) - lines + 1
}

// lineAt returns the ID and byte range of the cache line that contains file offset off.
func (p *packedFile) lineAt(off int64) (id uint64, from, to int64) {
	n := (off - p.table) / tableLine
	from = p.table + n*tableLine
	return p.firstLine + uint64(n), from, min(from+tableLine, p.stored)
}

// readTables reads from the block table or the footer, at an offset of the file. Only reads of a few entries use the cache.
func (p *packedFile) readTables(b []byte, off int64) (n int, err error) {
	if len(b) > 4*blockEntry || off+int64(len(b)) > p.stored {
		return p.File.ReadAt(b, off)
	}
	for n < len(b) {
		at := off + int64(n)
		id, from, to := p.lineAt(at)
		slot := &tableCache[id%tableLines]
		copied := 0
		slot.mu.Lock()
		if slot.id == id {
			copied = copy(b[n:], slot.bytes[at-from:])
		}
		slot.mu.Unlock()
		if copied == 0 { // a cache miss
			line := make([]byte, to-from)
			if err := readFull(p.File, line, from); err != nil {
				return n, err
			}
			copied = copy(b[n:], line[at-from:])
			slot.mu.Lock()
			slot.id = id
			copy(slot.bytes[:], line)
			slot.mu.Unlock()
		}
		n += copied
	}
	return n, nil
}

// prefetchTables issues a prefetch hint for the cache lines that readTables needs for a range of the file.
func (p *packedFile) prefetchTables(off, length int64) error {
	_, from, _ := p.lineAt(off)
	_, _, to := p.lineAt(off + length - 1)
	return p.File.Prefetch(from, max(to-from, length))
}

// tables adapts packedFile.readTables to io.ReaderAt.
type tables struct{ file *packedFile }

// ReadAt implements io.ReaderAt.
func (t tables) ReadAt(b []byte, off int64) (int, error) { return t.file.readTables(b, off) }
