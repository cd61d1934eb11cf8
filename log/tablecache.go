package eventlog

import (
	"sync"
	"sync/atomic"
)

// A read of one packed event first needs some bytes of the footer, and then some of the block table. Each of these reads
// takes as long as that of the block itself, even if the system has the file in memory. So lines of both tables are kept.
// They have only offsets and checksums, about 7 bytes for an event. A line that is missing costs the one read that it replaces.
const (
	tableLine  = 256 // bytes
	tableLines = 64 << 10
)

// tableCache has the lines that were read last, for all files together. Each line has one place, where it replaces
// any other. Places that were never used take no memory.
var tableCache [tableLines]struct {
	mu    sync.Mutex
	id    uint64 // of the line; 0 = none
	bytes [tableLine]byte
}

// lineIDs is the highest id that a line has. Ids are never used again, so a file that replaces another one finds nothing of it.
var lineIDs atomic.Uint64

// reserveLines returns the id of the first line of a file's tables. The others follow it, and so do their places.
func (p *packedFile) reserveLines() uint64 {
	lines := uint64(max(p.stored-p.table, 0)/tableLine + 1)
	return lineIDs.Add(lines) - lines + 1
}

// lineAt returns the id of the line with an offset of the file, and which part of the file it has.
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
		place, some := &tableCache[id%tableLines], 0
		place.mu.Lock()
		if place.id == id {
			some = copy(b[n:], place.bytes[at-from:])
		}
		place.mu.Unlock()
		if some == 0 {
			line := make([]byte, to-from)
			if err := readFull(p.File, line, from); err != nil {
				return n, err
			}
			some = copy(b[n:], line[at-from:])
			place.mu.Lock()
			place.id = id
			copy(place.bytes[:], line)
			place.mu.Unlock()
		}
		n += some
	}
	return n, nil
}

// prefetchTables asks the disk for what readTables may need for a part of the file.
func (p *packedFile) prefetchTables(off, length int64) error {
	_, from, _ := p.lineAt(off)
	_, _, to := p.lineAt(off + length - 1)
	return p.File.Prefetch(from, max(to-from, length))
}

// tables is the file as readTables reads it.
type tables struct{ file *packedFile }

// ReadAt implements io.ReaderAt.
func (t tables) ReadAt(b []byte, off int64) (int, error) { return t.file.readTables(b, off) }
