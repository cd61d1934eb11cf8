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

// chainedFile returns the path and the used part of a Raft log file with one entry for each text.
func chainedFile(t *testing.T, texts ...string) (path string, content []byte) {
	t.Helper()
	s, err := startIn(t.TempDir())
	succeed(t, err)
	s.Log.chained = func() bool { return true }
	for i, text := range texts {
		succeed(t, s.Log.StoreLog(&raft.Log{Term: 1, Index: uint64(i + 1), Data: []byte(text)}))
	}
	paths, err := filepath.Glob(filepath.Join(s.options.WAL, "*.wal"))
	succeed(t, err, s.Close(), os.Truncate(paths[0], 4096))
	content, err = os.ReadFile(paths[0])
	succeed(t, err)
	return paths[0], content
}

// An intact entry that is left from a torn write may have the next index, but it followed another entry.
func TestSalvageEntries_IgnoresLeftoverOfTornWrite(t *testing.T) {
	_, torn := chainedFile(t, "first", "torn write", "leftover")
	path, current := chainedFile(t, "first", "new second")
	used := len(bytes.TrimRight(current, "\x00"))
	succeed(t, os.WriteFile(path, slices.Concat(current[:used], torn[used:]), 0o600))

	entries, _, err := SalvageEntries(vfs.Default, filepath.Dir(path))
	succeed(t, err)
	var got []string
	for _, l := range entries {
		got = append(got, string(l.Data))
	}
	if want := []string{"first", "new second"}; !slices.Equal(got, want) {
		t.Errorf("got entries %q, want %q", got, want)
	}
}

// A copy of the watermark that still had the truncated entries would report them as lost.
func TestAcknowledged_TruncationLowersCopy(t *testing.T) {
	dir := t.TempDir()
	s, err := startIn(dir)
	succeed(t, err)
	succeed(t, s.Log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5), sealedEntry(3, 5)}), s.Log.DeleteRange(3, 3))
	path := filepath.Join(dir, AcknowledgedFile)
	succeed(t, s.Close(), os.Remove(path))

	if mark, err := ReadMark(vfs.Default, path); err != nil || mark.Last.Index != 2 {
		t.Errorf("the copy has %+v and %v, want entry 2", mark, err)
	}
}
