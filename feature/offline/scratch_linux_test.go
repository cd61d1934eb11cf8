package offline

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/scratch"
)

func TestScratch_KilledProcessLeavesNoData(t *testing.T) {
	original := filepath.Join(t.TempDir(), "segment")
	t.Setenv("TMPDIR", t.TempDir())
	fs := newScratchFS(vfs.Default)
	created, copied, replaced := fs.PathJoin(fs.dir, "a"), fs.PathJoin(fs.dir, "b"), fs.PathJoin(fs.dir, "c")
	must(t, errors.Join(fs.MkdirAll(fs.dir, 0o700), writeFile(vfs.Default, original, "secret"), fs.Link(original, copied)))
	must(t, errors.Join(writeFile(fs, replaced, "old"), writeFile(fs, created, "new"), fs.Rename(created, replaced)))
	f, err := fs.OpenReadWrite(copied, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = f.WriteAt([]byte("S"), 0)
	must(t, errors.Join(err, f.Close(), scratch.Sweep()))
	for path, want := range map[string]string{original: "secret", copied: "Secret", replaced: "new"} {
		if got := string(readFile(t, vfs.Default, path)); got != want {
			t.Errorf("%s = %q, want %q", path, got, want)
		}
	}
	if got := len(fs.unlinked); got != 2 {
		t.Errorf("%d files occupy space, want 2", got)
	}

	entries, err := os.ReadDir(fs.dir)
	must(t, err)
	for _, entry := range entries {
		if entry.Type() != os.ModeSymlink {
			t.Errorf("the directory has %v, want only symbolic links", entry)
		}
	}
	fs.release() // as the end of the process would
	must(t, scratch.Sweep())
	if _, err := os.Stat(fs.dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the abandoned directory after a sweep: %v, want %v", err, os.ErrNotExist)
	}
}
