package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"reflect"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/nodeid"
)

// These tests check that nothing replaces the identity of a directory, or takes a used directory for a new one.

func TestOpen_OnlyOnePartIsLeft(t *testing.T) {
	for _, part := range []string{"logs", "raft", nodeFile} {
		fs := vfs.NewMem()
		must(t, openMem(t, fs, "/data").Close())
		names, err := fs.List("/data")
		must(t, err)
		for _, name := range names {
			if name != part {
				must(t, fs.RemoveAll("/data/"+name))
			}
		}
		if _, err := Open(fs, "/data", fake(fs)); !errors.As(err, new(*MissingPartError)) {
			t.Errorf("with only %s: got %v, want a *MissingPartError", part, err)
		}
	}
}

// A command that only reads must not leave a directory behind after a typo in its path.
func TestOpen_WithoutBuildCreatesNothing(t *testing.T) {
	fs := vfs.NewMem()
	if _, err := Open(fs, "/data", Options{}); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want %v", err, ErrMissing)
	}
	if _, err := fs.Stat("/data"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("looking for the directory returned %v, want it missing", err)
	}
}

// Open deletes its own staging directories, but not one in which a familiar name is a user's file.
func TestOpen_UsersFileInStagingDirectory(t *testing.T) {
	dir := t.TempDir()
	placeFile(t, dir+"/"+buildingName+"/logs", "the user's")
	if _, err := Open(vfs.Default, dir, fake(vfs.Default)); !errors.As(err, new(*ForeignError)) {
		t.Errorf("got %v, want a *ForeignError", err)
	}
}

func TestHolds_InterruptedRestore(t *testing.T) {
	fs := vfs.NewMem()
	must(t, fs.MkdirAll("/data/"+restoringName, 0o700))
	if !Holds(fs, "/data") {
		t.Error("a partly restored directory counts as empty, want it to hold a node's data")
	}
}

// withNodeSum returns node.json after a replacement, with a matching checksum.
func withNodeSum(encoded []byte, old, replacement string) []byte {
	body := bytes.Replace(encoded[:bytes.LastIndex(encoded, []byte(sumLabel))], []byte(old), []byte(replacement), 1)
	return fmt.Appendf(body, "%s%08x\"\n}\n", sumLabel, crc32.Checksum(body, castagnoli))
}

// Rewriting the file would drop the unknown field.
func TestDecodeNode_UnknownField(t *testing.T) {
	encoded := encodeNode(node{Format: nodeFormat, NodeID: "n1", MinVersion: 1})
	if _, err := decodeNode(withNodeSum(encoded, "{", `{"unknown": 1,`)); err == nil {
		t.Error("the file was accepted, want an error")
	}
}

func TestFixNode(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	defer d.Close()
	intact, err := readFile(fs, d.Path(nodeFile), maxNode)
	must(t, err)
	must(t, write(fs, d.Path(nodeCopy), string(intact)))
	for name, c := range map[string]struct {
		contents []byte
		wantFix  bool
	}{
		"an intact file":           {intact, false},
		"a truncated file":         {intact[:10], true},
		"a file of a later format": {encodeNode(node{Format: nodeFormat + 1, NodeID: "n1"}), false},
	} {
		must(t, write(fs, d.Path(nodeFile), string(c.contents)))
		fixes := d.FixNode()
		isRestored := len(fixes) == 1 && fixes[0].Path == d.Path(nodeFile) && bytes.Equal(fixes[0].Contents, intact)
		if isRestored != c.wantFix || !c.wantFix && fixes != nil {
			t.Errorf("%s: got the fixes %q, want it restored from the copy = %t", name, fixes, c.wantFix)
		}
	}

	must(t, errors.Join(write(fs, d.Path(nodeFile), string(intact)), fs.RemoveAll(d.Path("raft"))))
	if fixes := d.FixNode(); fixes != nil {
		t.Errorf("without Raft's directory: got the fixes %q, want none", fixes)
	}
}

func TestRecreate_KeepsIntactIdentity(t *testing.T) {
	d := openMem(t, vfs.NewMem(), "/data")
	defer d.Close()
	must(t, d.SetLogID("log-1"))
	want := d.node
	must(t, d.Recreate("another"))
	if !reflect.DeepEqual(d.node, want) {
		t.Errorf("the identity is %+v, want %+v as before", d.node, want)
	}
}

func TestSetLogID_InvalidFirstID(t *testing.T) {
	d := openMem(t, vfs.NewMem(), "/data")
	defer d.Close()
	if err := d.SetLogID("a\n"); err == nil || d.LogID() != "" {
		t.Errorf("got log ID %q and error %v, want no ID and an error", d.LogID(), err)
	}
}

// The note is the only trace of the former log once the directory was emptied.
func TestNoteBeside_WithoutLog(t *testing.T) {
	fs := vfs.NewMem()
	must(t, write(fs, "/data"+besideSuffix, "log-1\n"))
	d := openMem(t, fs, "/data")
	defer d.Close()
	must(t, d.NoteBeside())
	if got, err := readFile(fs, "/data"+besideSuffix, maxNode); string(got) != "log-1\n" {
		t.Errorf("the note has %q and error %v, want the former log", got, err)
	}
}

func TestPresent_MissingPart(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	defer d.Close()
	must(t, fs.Remove(d.StableDB()))
	if err, ok := errors.AsType[*VanishedError](d.Present()); !ok || err.Part != d.StableDB() {
		t.Errorf("got %v, want a *VanishedError for %s", d.Present(), d.StableDB())
	}
}

// After Close, another process may own the directory.
func TestMeet_AfterClose(t *testing.T) {
	d := openMem(t, vfs.NewMem(), "/data")
	must(t, d.Close())
	if err := d.Meet(map[string]nodeid.Meeting{"n2": {Run: "1-a"}}); err == nil {
		t.Error("the write succeeded, want an error")
	}
}

// withoutLocks is a file system that does not support locks.
type withoutLocks struct{ vfs.FS }

func (withoutLocks) Lock(string) (io.Closer, error) { return nil, syscall.ENOLCK }

func TestOpen_WithoutLocks(t *testing.T) {
	fs := withoutLocks{vfs.NewMem()}
	if _, err := Open(fs, "/data", fake(fs)); !errors.Is(err, syscall.ENOLCK) || errors.Is(err, ErrInUse) {
		t.Errorf("got %v, want the file system's error and no other process", err)
	}
}

// A recovery must keep the events even if Raft's log is lost.
func TestKeepAside_WithoutRaftLog(t *testing.T) {
	const image = "logs/main/gen-000001"
	d := &Dir{fs: vfs.Default, path: t.TempDir()}
	placeFile(t, d.Path(image, "log/1.seg"), "events")
	if _, err := d.KeepAside(d.Path(image)); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}

// beforeLock calls a function when a lock is about to be taken.
type beforeLock struct {
	vfs.FS
	do func()
}

func (fs beforeLock) Lock(name string) (io.Closer, error) {
	fs.do()
	return fs.FS.Lock(name)
}

// Another process may move the data away between the first look at a directory and its lock.
func TestOpen_EmptiedBeforeTheLock(t *testing.T) {
	fs := vfs.NewMem()
	must(t, openMem(t, fs, "/data").Close())
	empty := func() {
		names, err := fs.List("/data")
		must(t, err)
		for _, name := range names {
			must(t, fs.RemoveAll("/data/"+name))
		}
	}
	if _, err := Open(beforeLock{fs, empty}, "/data", Options{}); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want %v", err, ErrMissing)
	}
}
