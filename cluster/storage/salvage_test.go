package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// SalvageEntries skips damaged entries and those that a leader has replaced, and needs no list of files.
func TestSalvageEntries(t *testing.T) {
	s, err := startIn(t.TempDir())
	succeed(t, err)
	store := func(term, index uint64, data string) {
		succeed(t, s.Log.StoreLog(&raft.Log{Term: term, Index: index, Data: []byte(data)}))
	}
	for i, data := range []string{"first", "second", "third", "replaced", "replaced", "replaced"} {
		store(1, uint64(i+1), data)
	}
	succeed(t, s.Log.DeleteRange(4, 6))
	expectLast := func(want string) {
		t.Helper()
		if got, err := LastCommand(vfs.Default, s.options.WAL); err != nil || got == nil || string(got.Data) != want {
			t.Errorf("LastCommand = %+v, %v, want %q", got, err, want)
		}
	}
	expectLast("third")
	store(2, 4, "fourth")
	store(2, 5, "fifth")
	expectLast("fifth")
	dir := s.options.WAL
	succeed(t, s.Close(), os.Remove(filepath.Join(dir, "wal-meta.db")))
	paths, _ := filepath.Glob(filepath.Join(dir, "*.wal"))

	want := []string{"first", "second", "third", "fourth", "fifth"}
	for _, lost := range []string{"nothing", "second", "fifth"} {
		for _, path := range paths {
			succeed(t, os.Truncate(path, 4096))
			b, err := os.ReadFile(path)
			succeed(t, err, os.WriteFile(path, bytes.ReplaceAll(b, []byte(lost), make([]byte, len(lost))), 0o600))
		}
		want = slices.DeleteFunc(want, func(data string) bool { return data == lost })
		entries, torn, err := SalvageEntries(vfs.Default, dir)
		succeed(t, err)
		var got []string
		for _, l := range entries {
			got = append(got, string(l.Data))
		}
		if wantTorn := lost == "fifth"; !slices.Equal(got, want) || torn != wantTorn {
			t.Errorf("without %s: got %q, torn %t, want %q, torn %t", lost, got, torn, want, wantTorn)
		}
	}
}
