package eventlog

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
)

// These tests pin promises of the exported functions on which only other packages rely.

func TestFrameOf(t *testing.T) {
	frames := testScript(2, 20, 3)
	l := createTest(t, vfs.NewMem(), 1500, frames)
	defer closeTest(t, l)
	want := map[uint64]Frame{}
	for _, f := range frames {
		want[f.index] = Frame{Index: f.index, Term: f.term, First: f.events[0].Position, Last: f.last(), Time: f.events[0].Time}
	}
	for index := range frames[len(frames)-1].index + 3 {
		if got, err := l.FrameOf(index); got != want[index] || err != nil {
			t.Errorf("FrameOf(%d) = %+v, %v; want %+v", index, got, err, want[index])
		}
	}
}

func TestWritten(t *testing.T) {
	fs := vfs.NewMem()
	l := createTest(t, fs, 1500, testScript(2, 20, 3))
	defer closeTest(t, l)
	for name, b := range files(t, fs) {
		if size, ok := l.Written(name); size != int64(len(b)) || !ok {
			t.Errorf("Written(%s) = %d, %t; want the file's %d bytes", name, size, ok, len(b))
		}
	}
	for _, name := range []string{SegmentName(2), ErasedName} {
		if size, ok := l.Written(name); ok {
			t.Errorf("Written(%s) = %d, want no such segment", name, size)
		}
	}
}

func TestSucceed_NeedsWritableLog(t *testing.T) {
	empty := openTest(t, vfs.NewMem(), 0)
	defer closeTest(t, empty)
	if err := empty.Succeed(nextID); !errors.Is(err, ErrNotCreated) {
		t.Errorf("before Create: got %v, want %v", err, ErrNotCreated)
	}

	frames := testScript(2, 5, 3)
	uncut, err := Open(Options{FS: placeFiles(t, testFiles(t, 1500, frames)), Dir: "log", Through: frames[2].last(), Flush: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer closeTest(t, uncut)
	if err := uncut.Succeed(nextID); !errors.Is(err, ErrNotCut) {
		t.Errorf("before Cut: got %v, want %v", err, ErrNotCut)
	}
}

// Only the system event changes the log's ID, and nothing changes its segment size.
func TestSucceed_RejectsForeignSegment(t *testing.T) {
	frames := testScript(2, 3, 3)
	restored := event.LogRestored{LogID: uuid.UUID(nextID).String(), From: uuid.UUID(testID).String()}
	for name, edit := range map[string]func(*Log, *event.Event){
		"a client's event with the same data": func(_ *Log, e *event.Event) { e.Stream = "account-1" },
		"another segment size":                func(l *Log, _ *event.Event) { l.identity.Load().segmentSize *= 2 },
	} {
		fs := vfs.NewMem()
		l := createTest(t, fs, 1500, frames)
		if err := l.Succeed(nextID); err != nil {
			t.Fatal(err)
		}
		first := parting(t, &frames[2], restored)
		edit(l, &first.events[0])
		appendFrames(t, l, []testFrame{first})
		closeTest(t, l)
		_, err := Open(Options{FS: fs, Dir: "log", Through: first.last(), Flush: -1})
		wantInvalid(t, name, err)
	}
}

// Reads of a packed file skip the digests, so Pack must not adopt an intact segment of another history.
func TestPack_RejectsOtherSegment(t *testing.T) {
	fs, otherFS := vfs.NewMem(), vfs.NewMem()
	var logs []*Log
	for i, fs := range []vfs.FS{fs, otherFS} {
		frames := testScript(2, 40, 3)
		frames[0].events[0].Data = []byte{'1' + byte(i)} // the files have the same size
		l := createTest(t, fs, 8<<10, frames)
		defer closeTest(t, l)
		if err := l.Sync(l.Last()); err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	name := SegmentName(1)
	overwriteAt(t, fs, name, 0, files(t, otherFS)[name])
	_, err := logs[0].Pack(t.Context(), name, nil)
	wantInvalid(t, "Pack", err)
}

// A write at an offset of the uncompressed segment would destroy a packed file.
func TestUnpacked_RefusesToWritePackedFile(t *testing.T) {
	name, packed, _ := packedSegment(t, codecLZ4)
	fs := Unpacked(placeFiles(t, map[string][]byte{name: packed}))
	if _, err := fs.OpenReadWrite("log/"+name, vfs.WriteCategoryUnspecified); !errors.Is(err, errPacked) {
		t.Errorf("got error %v, want %v", err, errPacked)
	}
}

// The packed file replaces the only local copy, so each block must decompress to the original.
func TestPacking_VerifiesRoundTrip(t *testing.T) {
	plain := []byte("a block that the dictionary contains as a whole, so that the result only refers to it")
	k, err := newPacking(codecSmall, 4096, &dictionary{content: plain})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.compress(nil, plain); err != nil {
		t.Fatal(err)
	}
	k.dictionary = &dictionary{content: bytes.ToUpper(plain)} // decompresses without an error, to other bytes
	if _, err := k.compress(nil, plain); err == nil {
		t.Error("a block that decompresses to other bytes was accepted, want an error")
	}
}

func TestUnpackCopy_PlainSegment(t *testing.T) {
	name, _, plain := packedSegment(t, codecLZ4)
	if got, packed, err := UnpackCopy(name, plain); !bytes.Equal(got, plain) || packed || err != nil {
		t.Errorf("got %d bytes, packed = %t and error %v; want the same %d bytes, not packed", len(got), packed, err, len(plain))
	}
}

// A crash during a wipe leaves arbitrary bytes in the payloads that the ERASED file lists.
func TestVerifyWiped_TornPayloadInActiveSegment(t *testing.T) {
	frames := testScript(1, 3, 1)
	all := testFiles(t, 1<<20, frames)
	name := SegmentName(1)
	b := all[name]
	b[len(b)-1] = 0
	all[ErasedName] = (&wipeProgress{inProgress: []uint64{3}}).encode()
	_, wiped, err := VerifyWiped(placeFiles(t, all), "log/"+name, 3, false /* sealed */)
	if err != nil || !slices.Equal(wiped, []uint64{3}) {
		t.Errorf("got wiped positions %v and error %v, want only position 3", wiped, err)
	}
}

// The ERASED file is among the files that Check reports, and its damage does not end the check.
func TestCheck_DamagedWipeProgress(t *testing.T) {
	frames := testScript(1, 3, 1)
	all := testFiles(t, 1<<20, frames)
	all[ErasedName] = []byte("damaged")
	b := all[SegmentName(1)]
	b[len(b)-1] = 0
	if found, _ := checkAll(t, all, 3); len(found) != 2 {
		t.Errorf("Check found %q, want the ERASED file and the segment", found)
	}
}

// Open reports a damaged ERASED file. It must not keep a recovery from reading the segments.
func TestFindIntact_DamagedWipeProgress(t *testing.T) {
	all := testFiles(t, 1<<20, testScript(1, 3, 1))
	all[ErasedName] = []byte("damaged")
	intact, err := FindIntact(IntactOptions{FS: placeFiles(t, all), Dir: "log", Progress: func(uint64) error { return nil }})
	if err != nil || intact.Last.Last != 3 {
		t.Errorf("got %+v and error %v, want all 3 events", intact, err)
	}
}

// Callers wait and retry after ErrInsideFrame, but must repair a damaged segment.
func TestExcerpt_DamageIsNotInsideFrame(t *testing.T) {
	fs := vfs.NewMem()
	l := createTest(t, fs, 1<<20, testScript(1, 3, 1))
	defer closeTest(t, l)
	overwriteAt(t, fs, SegmentName(1), segmentHeaderSize+frameHeaderSize+leadSize, []byte{0})
	if _, err := l.Excerpt(2, 3, false /* whole */); !isCorrupt(err) || errors.Is(err, ErrInsideFrame) {
		t.Errorf("got error %v, want only damage", err)
	}
}

// The recovered log continues in its newest segment, as the original would have.
func TestIntact_CopiesNewestSegmentWithoutFooter(t *testing.T) {
	all := testFiles(t, 1<<20, testScript(1, 3, 2))
	fs := placeFiles(t, all)
	intact, err := FindIntact(IntactOptions{FS: fs, Dir: "log", Progress: func(uint64) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(fs.MkdirAll("copy", 0o700), intact.CopyTo(fs, "copy", vfs.Copy)); err != nil {
		t.Fatal(err)
	}
	if err := sameFiles(filesAt(t, fs, "copy"), all); err != nil {
		t.Error(err)
	}
}

// Two reads share a file that has been replaced. It must stay open until both have finished.
func TestHandles_CloseAfterLastRead(t *testing.T) {
	fs := &countingFS{FS: vfs.NewMem()}
	l := createTest(t, fs, 1500, testScript(1, 3, 2))
	defer closeTest(t, l)
	l.handles.drop(1)
	before := fs.open.Load()
	var acquired []*handle
	for range 2 { // both have found no handle, and have opened the file
		f, err := fs.Open("log/" + SegmentName(1))
		if err != nil {
			t.Fatal(err)
		}
		h, err := l.handles.adopt(l.handles.drops, 1, f)
		if err != nil {
			t.Fatal(err)
		}
		acquired = append(acquired, h)
	}
	l.handles.drop(1)
	for released, h := range acquired {
		if got := fs.open.Load() - before; got != 1 {
			t.Errorf("%d files are open after %d of 2 reads have finished, want 1", got, released)
		}
		l.handles.release(h)
	}
	if got := fs.open.Load() - before; got != 0 {
		t.Errorf("%d files are open after both reads have finished, want none", got)
	}
}

// failingWriter fails only its first write.
type failingWriter struct{ writes int }

func (w *failingWriter) Write(p []byte) (int, error) {
	w.writes++
	if w.writes == 1 {
		return 0, errTransient
	}
	return len(p), nil
}

// An upload with a hole must not count as complete.
func TestExcerpt_OneFailedWrite(t *testing.T) {
	l := createTest(t, vfs.NewMem(), 1<<20, testScript(1, 3, 1))
	defer closeTest(t, l)
	e, err := l.Excerpt(1, 3, false /* whole */)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.WriteTo(&failingWriter{}); !errors.Is(err, errTransient) {
		t.Errorf("got error %v, want that of the write", err)
	}
}

// A recovery needs an event's frame to tell which Raft entry has added it.
func TestRemnants_ReportIntactFrames(t *testing.T) {
	frames := testScript(1, 3, 1)
	err := Remnants(placeFiles(t, testFiles(t, 1<<20, frames)), "log", 0, nil, func(r *Remnant) error {
		if want := frames[r.Event.Position-1].index; r.Frame.Index != want {
			t.Errorf("position %d has Raft index %d, want %d", r.Event.Position, r.Frame.Index, want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
