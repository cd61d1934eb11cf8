package nodetest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster/storage"
	"cairn/feature/offline"
	"cairn/fsm"
	"cairn/internal/testutil/eventually"
	eventlog "cairn/log"
)

// Same fails the test unless both nodes have identical event log files. It first waits for equal positions, because a
// background erasure can append entries at any time.
func (w *Node) Same(other *Node) {
	w.T.Helper()
	var got, want fsm.LogFiles
	var err, err2 error
	eventually.True(w.T, "the same position on both nodes", func() bool {
		got, err = w.Machine().Storage().LogFiles()
		want, err2 = other.Machine().Storage().LogFiles()
		return err != nil || err2 != nil || got.Position == want.Position
	})
	if err != nil || err2 != nil || !reflect.DeepEqual(got, want) || len(want.Sealed) == 0 {
		w.T.Errorf("%s has\n%+v, %v\nnot\n%+v, %v", w.Options.ID, got, err, want, err2)
	}
	for _, sealed := range want.Sealed {
		if !bytes.Equal(w.Read(sealed.Name), other.Read(sealed.Name)) {
			w.T.Errorf("%s: %s has other bytes", w.Options.ID, sealed.Name)
		}
	}
}

// Read returns the contents of a file of the log.
func (w *Node) Read(name string) []byte {
	w.T.Helper()
	b, err := ReadUnpacked(w.Path(name))
	if err != nil {
		w.T.Fatal(err)
	}
	return b
}

// ReadUnpacked returns the contents of a file, decompressing it if it is a compressed segment.
func ReadUnpacked(path string) ([]byte, error) {
	f, err := eventlog.Disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := bytes.NewBuffer(make([]byte, 0, info.Size()+bytes.MinRead)) // preallocate, because Raft log files are large
	_, err = b.ReadFrom(f)
	return b.Bytes(), err
}

// Path returns the path of the named event log file.
func (w *Node) Path(name string) string {
	w.T.Helper()
	found, err := filepath.Glob(filepath.Join(w.Options.Dir, "logs", "main", "gen-*", "log", name))
	if err != nil || len(found) == 0 {
		w.T.Fatalf("%s: looking for %s found %v, %v", w.Options.ID, name, found, err)
	}
	return found[len(found)-1] // use the newest gen-N directory, because the previous one may still exist
}

// Overwrite writes b over the start of an event log file, bypassing the node, to simulate corruption.
func (w *Node) Overwrite(name string, b []byte) {
	w.T.Helper()
	f, err := os.OpenFile(w.Path(name), os.O_WRONLY, 0)
	if err != nil {
		w.T.Fatal(err)
	}
	_, err = f.WriteAt(b, 0)
	if err := errors.Join(err, f.Close()); err != nil {
		w.T.Fatal(err)
	}
}

// Durable waits until a savepoint covers some sealed segments, and returns the
// name of one.
func (w *Node) Durable() string {
	w.T.Helper()
	eventually.True(w.T, "durable segments", func() bool { return len(w.Machine().Storage().DurableSegments()) > 3 })
	return w.Machine().Storage().DurableSegments()[1].Name
}

// AwaitPacked waits until the node has compressed all eligible segments. It fails the test if there are none.
func (w *Node) AwaitPacked() {
	w.T.Helper()
	eventually.True(w.T, "segments to be packed", func() bool {
		saved, left := w.Machine().Storage().Packed()
		return saved > 0 && left == 0
	})
}

// WantWhole fails the test if the offline check finds a problem in a stopped node's data directory.
func WantWhole(t *testing.T, dir string) {
	t.Helper()
	c, err := offline.Check(t.Context(), offline.CheckOptions{FS: vfs.Default, Dir: dir, VerifyEntry: storage.VerifyEntry})
	if err != nil || len(c.Findings) > 0 {
		t.Fatalf("check: %+v, %v", c, err)
	}
}
