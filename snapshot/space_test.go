package snapshot

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// setFree sets the free space that an in-memory file system reports.
func setFree(mem *vfs.MemFS, free int64) {
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 1 << 50})
}

func noRoom(t testing.TB, what string, err error) {
	t.Helper()
	var full *SpaceError
	if !errors.As(err, &full) || full.Free+1 != full.Needed {
		t.Errorf("%s: %v (%+v), want a byte too few", what, err, full)
	}
}

// A snapshot that does not fit is rejected before any data is fetched, and the node keeps its image. Files that the node already
// has or has fetched need no additional space.
func TestPrepare_InsufficientSpace(t *testing.T) {
	sent, own := bigModel(30), smallModel(10)
	mem := vfs.NewMem()
	newNode(t, mem, own)
	n := openSerial(t, mem)
	n.checkpoint(t, own)
	must(t, n.snapshot(own))
	src := newSender(sent)
	needed := int64(0)
	for name, b := range src.files {
		if name != segmentName(1) && name != segmentName(11) { // the node already has these two
			needed += int64(len(b))
		}
	}
	setFree(mem, needed-1)
	_, err := n.prepare(sent, src)
	noRoom(t, "Prepare", err)
	if took := src.took(); len(took) > 0 {
		t.Errorf("it has fetched %v", took)
	}
	noRoom(t, "a full stream", n.receive(sent, sent.stream("gen-000004"), 777))
	must(t, n.checkOld(t, own))

	state, whole := int64(0), int64(0)
	for _, b := range sent.state {
		state += int64(len(b.data))
	}
	for name, b := range src.files {
		if strings.HasSuffix(name, ".seg") {
			whole += int64(len(b))
		}
	}
	src.stored = whole / 2 // the sender's segments are compressed
	packed := (needed-state)*src.stored/whole + state
	setFree(mem, packed-1)
	_, err = n.prepare(sent, src)
	noRoom(t, "Prepare of packed segments", err)
	setFree(mem, packed)
	src.spoil = func(string, int, []byte) ([]byte, error) { return nil, errors.New("gone") }
	if _, err = n.prepare(sent, src); err == nil || errors.As(err, new(*SpaceError)) {
		t.Errorf("with room for packed segments: %v", err)
	}
	src.stored = 0

	setFree(mem, needed)
	broken := errors.New("broken")
	src.spoil = func(_ string, attempt int, b []byte) ([]byte, error) {
		if attempt > 0 {
			return nil, broken
		}
		return b[:100], broken
	}
	if _, err := n.prepare(sent, src); !errors.Is(err, broken) {
		t.Fatalf("Prepare = %v", err)
	}
	src.spoil = nil
	setFree(mem, needed-100-1)
	_, err = n.prepare(sent, src)
	noRoom(t, "Prepare again", err)
	setFree(mem, needed-100)
	_, err = n.prepare(sent, src)
	must(t, err)
	must(t, n.installPrepared(sent))
	must(t, n.check(t, "gen-000002", sent, true, sent))
}

func TestPrepare_MakesRoom(t *testing.T) {
	mem, sent := vfs.NewMem(), bigModel(30)
	n := newNode(t, mem, smallModel(10))
	setFree(mem, 1)
	n.store.o.MakeRoom = func(size int64) { setFree(mem, size) }
	_, err := n.prepare(sent, newSender(sent))
	must(t, err)
}

func TestPrepare_NoMergeOnFullDisk(t *testing.T) {
	n, sent := newNode(t, vfs.NewMem(), smallModel(10)), bigModel(30)
	n.store.o.Merge = func(_ context.Context, path, _ string) error {
		t.Errorf("%s is merged, want no merge", path)
		return nil
	}
	n.store.parallel = 1
	src := newSender(sent)
	src.spoil = func(string, int, []byte) ([]byte, error) { return nil, syscall.ENOSPC }
	if _, err := n.prepare(sent, src); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Prepare = %v, want %v", err, syscall.ENOSPC)
	}
}

// A streamed snapshot needs no space for the segments from before a rejoin, unless they are corrupt or may lack payloads.
func TestInstall_ReusesEarlierSegments(t *testing.T) {
	mem, sent := vfs.NewMem(), bigModel(30)
	n := newNode(t, mem, smallModel(10))
	var needed int64
	n.store.o.MakeRoom = func(size int64) { needed = size }
	receive := func() error { return n.receive(sent, sent.stream("gen-000004"), 777) }
	setFree(mem, 1)
	if err := receive(); !errors.As(err, new(*SpaceError)) {
		t.Fatalf("a stream to a full disk: got %v, want a lack of space", err)
	}

	name := segmentName(21)
	intact := string(newSender(sent).files[name])
	for dir, contents := range map[string]string{"corrupt": string([]byte{^intact[0]}) + intact[1:], "wiped": intact, "intact": intact} {
		must(t, mem.MkdirAll(dir, 0o700))
		_, err := createFile(mem, mem.PathJoin(dir, name), strings.NewReader(contents))
		must(t, err)
	}
	dirs := []string{"corrupt", "wiped"}
	n.store.o.Earlier = func() []string { return dirs }
	n.store.o.MayReuse = func(path, _ string) bool { return mem.PathDir(path) != "wiped" }
	rest := needed - int64(len(intact))
	n.store.o.MakeRoom = func(size int64) { // there is room for anything but this segment
		setFree(mem, rest)
		if size == int64(len(intact)) {
			setFree(mem, size-1)
		}
	}
	noRoom(t, "a stream without a usable copy", receive())
	dirs = append(dirs, "intact")
	must(t, receive())
}
