package index

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A crash during Open can leave the store without a WAL. At the next Open, Pebble has nothing to replay, so it does not write to the
// MANIFEST. Until it has written there, its checkpoints treat the MANIFEST as empty. Checkpoint must still produce a complete store.
func TestCheckpoint_BeforePebbleWritesItsManifest(t *testing.T) {
	fs := vfs.NewMem()
	o := Options{FS: fs, Dir: "state"}
	x, _, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	x.AddAll(tagged(3, func(int) string { return "t" }))
	x.Freeze()
	want := Savepoint{Index: 7, Position: 3}
	if err := x.Commit(want); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first reopening flushes the commit from the WAL to an sstable
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
		if x, _, err = Open(o); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := fs.List("state")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".log") || strings.HasPrefix(name, syncedFile) { // syncedFile must go too, or Open would report the WAL as lost
			if err := fs.Remove("state/" + name); err != nil {
				t.Fatal(err)
			}
		}
	}
	if x, _, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	if err := x.Checkpoint("checkpoint"); err != nil {
		t.Fatal(err)
	}
	y, got, err := Open(Options{FS: fs, Dir: "checkpoint"})
	if err != nil {
		t.Fatal(err)
	}
	defer y.Close()
	if got.Index != want.Index || got.Position != want.Position {
		t.Errorf("the checkpoint is as of %+v, want %+v", got, want)
	}
}
