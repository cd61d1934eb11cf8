package eventlog

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// scanInParts reads the first segment, starting a new scan after every part events. It returns a checksum of the events.
func scanInParts(t *testing.T, l *Log, part uint64) (sum uint32) {
	t.Helper()
	last := l.Sealed(l.Last())[0].Last
	for from := uint64(1); from <= last; from += part {
		s := l.Scan(from)
		for range min(part, last-from+1) {
			if !s.Next() {
				t.Fatalf("the scan from %d has ended: %v", from, s.Err())
			}
			e := s.Event()
			sum = crc32.Update(sum, castagnoli, fmt.Append(nil, e.Position, e.ID, string(e.Data)))
		}
		s.Close()
	}
	return sum
}

// Read-ahead does not change a scan's results, even if a record exceeds the read-ahead buffer.
func TestScanner_ReadsAhead(t *testing.T) {
	for _, small := range []bool{false, true} {
		item, count := newWriter().kinds()["item"], 0
		l := writtenLog(t, vfs.NewMem(), func() string {
			if count++; count%5000 == 0 {
				return `"` + strings.Repeat("long ", aheadRoom/2) + `"`
			}
			return item()
		}, 6<<20, 1)
		want := scanInParts(t, l, l.Last())
		packFirst(t, l, small)
		for _, part := range []uint64{l.Last(), 4000} {
			if got := scanInParts(t, l, part); got != want {
				t.Errorf("small blocks %v, parts of %d: other events than before packing", small, part)
			}
		}
		closeTest(t, l)
	}
}

// An HTTP response consists of many short scans. Each may waste about half of what it reads: a quarter for its last chunk and a
// quarter for read-ahead.
func TestScanner_ShortScansWasteLittle(t *testing.T) {
	fs := &countedFS{FS: vfs.NewMem()}
	l := writtenLog(t, fs, newWriter().kinds()["item"], 6<<20, 1)
	defer closeTest(t, l)
	packFirst(t, l, true)
	read := func(part uint64) float64 {
		fs.read.Store(0)
		scanInParts(t, l, part)
		return float64(fs.read.Load())
	}
	whole := read(l.Last())
	for _, part := range []uint64{150, 400, 700, 1500, 4000} {
		if times := read(part) / whole; !(times > 0.9 && times < 1.6) {
			t.Errorf("scans of %d events read %.1f times as much as one scan", part, times)
		}
	}
}
