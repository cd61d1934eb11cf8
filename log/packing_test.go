package eventlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// writtenLog returns a synced log with the given number and size of sealed segments. Each event has a random stream and salt.
func writtenLog(t testing.TB, fs vfs.FS, data func() string, size int64, sealed int) *Log {
	t.Helper()
	l := openTest(t, fs, 0)
	if err := l.Create(testID, size); err != nil {
		t.Fatal(err)
	}
	random := rand.NewChaCha8([32]byte{})
	var frame FrameBuilder
	for l.Stats().Segments <= sealed {
		next := l.Last() + 1
		frame.Reset(next, 1, next, int64(next))
		for i := range uint64(10) {
			var salt [16]byte
			_, _ = random.Read(salt[:]) // this Read never fails
			frame.Add(&event.Event{
				Position: next + i, Version: 1, Time: int64(next), Stream: fmt.Sprint("cart-", random.Uint64()%10_000), Type: "ItemAdded",
				ID: fmt.Sprintf("018bcfe5-6800-7000-8000-%012x", random.Uint64()>>16), Data: []byte(data()),
			}, salt)
		}
		if err := l.Append(&frame); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Sync(l.Last()); err != nil {
		t.Fatal(err)
	}
	return l
}

// storedDictionary returns a segment's compression dictionary, or nil if it has none.
func storedDictionary(fs vfs.FS, path string) ([]byte, error) {
	f, err := Unpacked(fs).Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p, packed := f.(*packedFile)
	if !packed {
		return nil, nil
	}
	d, err := p.loadDictionary()
	if err != nil {
		return nil, err
	}
	return d.content, nil
}

// dictionaryIsOfSegment checks that a file's dictionary contains only data from its segment.
func dictionaryIsOfSegment(fs vfs.FS, path string) error {
	content, err := storedDictionary(fs, path)
	if err != nil || len(content) == 0 {
		return err
	}
	f, err := openSegment(fs, path)
	if err != nil {
		return err
	}
	defer f.Close()
	segment := make([]byte, f.size)
	if err := readFull(f, segment, 0); err != nil {
		return err
	}
	for piece := range slices.Chunk(content, len(content)/max(len(content)/dictionaryPiece, 1)) {
		if !bytes.Contains(segment, piece) {
			return fmt.Errorf("%s: the dictionary has %q, and the segment has not", path, piece)
		}
	}
	return nil
}

// packFirst compresses the first segment, and returns the header and size of its file.
func packFirst(t testing.TB, l *Log, small bool) (packedHeader, int64) {
	t.Helper()
	allowSmall(l, small)
	if _, err := l.Pack(t.Context(), SegmentName(1), nil); err != nil {
		t.Fatal(err)
	}
	h, packed := packedIn(segmentReader{l.handles, 1})
	if !packed {
		t.Fatal("the segment is not packed")
	}
	return h, l.segments[0].stored
}

// For every kind of event, small blocks use at most a third more space than large ones. Typical events get the smallest block
// size.
func TestPacking_Size(t *testing.T) {
	w := newWriter()
	kinds := w.kinds()
	document := w.text(1000)
	kinds["versions of a document"] = func() string { // these events resemble their neighbours, but not the compression dictionary
		document = document[40:] + w.text(20)[:40]
		return document
	}
	for kind, data := range kinds {
		l := writtenLog(t, vfs.NewMem(), data, 1<<20, 1)
		large, before := packFirst(t, l, false)
		small, after := packFirst(t, l, true)
		t.Logf("%s: blocks of %d and %d bytes, %d and %d bytes in all", kind, large.block, small.block, before, after)
		if small.codec != codecSmall || after > before+before/3 {
			t.Errorf("%s: codec %d, %d bytes; with large blocks %d", kind, small.codec, after, before)
		}
		if usual := kind == "reading" || kind == "item"; usual && small.block != quickBlock {
			t.Errorf("%s: blocks of %d bytes", kind, small.block)
		}
		if _, err := VerifySegment(l.dir.fs, l.path(1)); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		closeTest(t, l)
	}
}

// A segment with large blocks is recompressed once when small blocks are enabled, and is never converted back.
func TestPacking_Outdated(t *testing.T) {
	fs := vfs.NewMem()
	l := writtenLog(t, fs, newWriter().kinds()["item"], 64<<10, 2)
	packFirst(t, l, false)
	if names := l.Outdated(l.Last()); names != nil {
		t.Errorf("%s would be packed in a form that is not allowed", names)
	}
	if err := l.Wipe([]uint64{5}); err != nil || l.segments[0].codec != codecLarge {
		t.Errorf("after Wipe the codec is %d, %v", l.segments[0].codec, err)
	}
	for _, want := range [][]string{{SegmentName(1)}, nil} {
		closeTest(t, l)
		l = openTest(t, fs, l.Last())
		allowSmall(l, true)
		if names := l.Outdated(l.Last()); !slices.Equal(names, want) {
			t.Errorf("Outdated() = %s, want %s", names, want)
		}
		packFirst(t, l, true)
	}
	if h, _ := packFirst(t, l, false); h.codec != codecSmall {
		t.Errorf("the codec is %d again", h.codec)
	}
	closeTest(t, l)
}

// Overwriting an erased payload also removes it from the compression dictionary. If the dictionary does not contain it, only its
// own blocks are recompressed.
func TestDictionary_Erased(t *testing.T) {
	fs := vfs.NewMem()
	w, n := newWriter(), 0
	secret := func(position uint64) []byte { return fmt.Appendf(nil, "<secret %d>", position) }
	l := writtenLog(t, fs, func() string { n++; return string(secret(uint64(n))) + w.kinds()["item"]() }, 256<<10, 1)
	defer closeTest(t, l)
	packFirst(t, l, true)
	dictionary := func() []byte {
		t.Helper()
		content, err := storedDictionary(fs, l.path(1))
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	before := dictionary()
	var inside []uint64
	for p := uint64(1); p <= l.segments[0].last; p++ {
		if bytes.Contains(before, secret(p)) {
			inside = append(inside, p)
		}
	}
	if len(inside) < 20 || inside[0] < 5 {
		t.Fatalf("the dictionary has the payloads of %d", inside)
	}
	if _, err := l.Read(inside[0]); err != nil { // loads the dictionary into memory
		t.Fatal(err)
	}

	file := bytes.Clone(readFile(t, fs, l.path(1)))
	if err := l.Wipe([]uint64{1}); err != nil {
		t.Fatal(err)
	}
	if later := file[len(file)/4 : len(file)*3/4]; !bytes.Equal(dictionary(), before) || !bytes.Contains(readFile(t, fs, l.path(1)), later) {
		t.Error("an erasure beside the dictionary has changed other blocks")
	}

	if err := l.Wipe(inside); err != nil {
		t.Fatal(err)
	}
	file = readFile(t, fs, l.path(1))
	for _, p := range inside {
		if e, err := l.Read(p); err != nil || !e.Erased || bytes.Contains(file, secret(p)) {
			t.Errorf("position %d: erased %t, %v; or the file has its payload", p, e.Erased, err)
		}
	}
	_, err := VerifySegment(fs, l.path(1))
	if err = errors.Join(err, dictionaryIsOfSegment(fs, l.path(1))); err != nil {
		t.Error(err)
	}
}

// countedFS counts the bytes that are read at offsets.
type countedFS struct {
	vfs.FS
	read atomic.Int64
}

type countedFile struct {
	vfs.File
	read *atomic.Int64
}

func (c *countedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	return countedFile{f, &c.read}, err
}

func (f countedFile) ReadAt(b []byte, off int64) (int, error) {
	f.read.Add(int64(len(b)))
	return f.File.ReadAt(b, off)
}

// A point read fetches at most two small blocks, and does not cache them.
func TestPacking_SingleReads(t *testing.T) {
	fs := &countedFS{FS: vfs.NewMem()}
	l := writtenLog(t, fs, newWriter().kinds()["item"], 1<<20, 1)
	defer closeTest(t, l)
	packFirst(t, l, true)
	if _, err := l.Read(1); err != nil {
		t.Fatal(err)
	}
	for p := l.segments[0].last; p > 100; p -= 100 {
		fs.read.Store(0)
		if e, err := l.Read(p); err != nil || e.Position != p {
			t.Fatalf("position %d: got %d, %v", p, e.Position, err)
		}
		if n := fs.read.Load(); n == 0 || n > 2*quickBlock {
			t.Errorf("position %d: %d bytes were read", p, n)
		}
	}
	if decodedBlocks.bytes != 0 {
		t.Errorf("%d bytes of blocks are kept", decodedBlocks.bytes)
	}
}

// ReadAt returns the original bytes for any range and block size.
func TestPacked_ReadAt(t *testing.T) {
	random := rand.New(rand.NewPCG(*seed, 7))
	for _, block := range []int64{quickBlock, 5000, cachedSize, 2 * runSize} {
		fs := vfs.NewMem()
		l := writtenLog(t, fs, newWriter().kinds()["item"], 300<<10, 1)
		want := bytes.Clone(readFile(t, fs, l.path(1)))
		l.block = block
		packFirst(t, l, true)
		for range 200 {
			off := random.IntN(len(want))
			if random.IntN(3) == 0 {
				off = min(segmentHeaderSize+off/int(block)*int(block), len(want)-1)
			}
			got := make([]byte, 1+random.IntN(min(len(want)-off, 1<<random.IntN(19))))
			if err := readFull(segmentReader{l.handles, 1}, got, int64(off)); err != nil || !bytes.Equal(got, want[off:off+len(got)]) {
				t.Fatalf("seed %d, blocks of %d: %d bytes at %d differ, %v", *seed, block, len(got), off, err)
			}
		}
		closeTest(t, l)
	}
}

// Prefetch covers every read needed for a compressed event, including its block table entries.
func TestPacked_Prefetch(t *testing.T) {
	mem := vfs.NewMem()
	l := writtenLog(t, mem, newWriter().kinds()["item"], 256<<10, 1)
	packFirst(t, l, true)
	closeTest(t, l)
	fs := &askedFS{FS: mem, asked: make(map[askedAt]int64)}
	l = openTest(t, fs, l.Last())
	defer closeTest(t, l)
	if _, err := l.Read(1); err != nil { // loads the header and the compression dictionary
		t.Fatal(err)
	}
	fs.surprise = 0
	positions := []uint64{2, 100, 333, 700, l.segments[0].last}
	points := Points{Log: l}
	points.Prefetch(positions)
	for _, p := range positions {
		if e, err := points.Read(p); err != nil || e.Position != p {
			t.Fatalf("position %d: %d, %v", p, e.Position, err)
		}
	}
	points.Close()
	if fs.surprise > 0 {
		t.Errorf("%d reads that nobody had asked for", fs.surprise)
	}
}

// Cache lines of the offset and block tables are read once, and never confused with those of another file or offset.
func TestTableCache(t *testing.T) {
	fs := &countedFS{FS: vfs.NewMem()}
	l := writtenLog(t, fs, newWriter().kinds()["item"], 256<<10, 1)
	defer closeTest(t, l)
	packFirst(t, l, true)
	last := l.segments[0].last
	readAll := func() {
		for p := uint64(1); p <= last; p++ {
			if e, err := l.Read(p); err != nil || e.Position != p {
				t.Fatalf("position %d: got %d, %v", p, e.Position, err)
			}
		}
	}
	readAll()
	fs.read.Store(0)
	for p := uint64(1); p <= last; p++ {
		if _, err := l.locate(p); err != nil || fs.read.Load() != 0 {
			t.Fatalf("position %d: its offset was read again, %v", p, err)
		}
	}
	h, err := l.handles.acquire(1)
	if err != nil {
		t.Fatal(err)
	}
	first := h.file.(*packedFile).firstLine
	l.handles.release(h)
	if err := l.Wipe([]uint64{1, 2, 3}); err != nil {
		t.Fatal(err)
	}
	lineIDs.Store(first + tableLines - 1) // the new file maps to the same cache slots, but has other block offsets
	readAll()
}

// A corrupt block does not prevent wiping another block. A segment that cannot be recompressed because of corruption is not
// retried.
func TestPacking_Damage(t *testing.T) {
	for _, small := range []bool{false, true} {
		fs := vfs.NewMem()
		l := writtenLog(t, fs, newWriter().kinds()["item"], 256<<10, 1)
		h, _ := packFirst(t, l, small)
		file := bytes.Clone(readFile(t, fs, l.path(1)))
		for at := h.table / 2; at < h.table; at += 100 { // includes blocks that the dictionary was sampled from
			file[at] ^= 1
		}
		writeFile(t, fs, l.path(1), file)
		l.handles.drop(1)
		if err := l.Wipe([]uint64{1}); err != nil {
			t.Errorf("small %t: %v", small, err)
		}
		if e, err := l.Read(1); err != nil || !e.Erased {
			t.Errorf("small %t: erased %t, %v", small, e.Erased, err)
		}
		allowSmall(l, true)
		if _, err := l.Pack(t.Context(), SegmentName(1), nil); !isCorrupt(err) || l.Outdated(l.Last()) != nil {
			t.Errorf("small %t: Pack() = %v, and %s would be tried again", small, err, l.Outdated(l.Last()))
		}
		closeTest(t, l)
	}
}

// Segments with small records are compressed with LZ4 once that is enabled. A segment that already has small blocks is not
// recompressed.
func TestPacking_LZ4(t *testing.T) {
	l := writtenLog(t, vfs.NewMem(), newWriter().kinds()["item"], 1<<20, 2)
	defer closeTest(t, l)
	packFirst(t, l, true)
	allowLZ4(l, true)
	second := l.segments[1].base
	if _, err := l.Pack(t.Context(), SegmentName(second), nil); err != nil {
		t.Fatal(err)
	}
	if err := l.Wipe([]uint64{5, second + 5}); err != nil {
		t.Fatal(err)
	}
	if a, b, outdated := l.segments[0].codec, l.segments[1].codec, l.Outdated(l.Last()); a != codecSmall || b != codecLZ4 || outdated != nil {
		t.Errorf("got codecs %d and %d, and outdated segments %v", a, b, outdated)
	}
	points := Points{Log: l}
	defer points.Close()
	points.Reuse()
	scan := l.Scan(1)
	defer scan.Close()
	for scan.Next() {
		want := scan.Event()
		if got, err := points.Read(want.Position); err != nil || !bytes.Equal(event.AppendJSON(nil, got), event.AppendJSON(nil, want)) {
			t.Fatalf("point read: got %+v, %v; want %+v", got, err, want)
		}
	}
	if err := scan.Err(); err != nil {
		t.Fatal(err)
	}
}
