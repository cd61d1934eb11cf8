package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// freedSpace reports one free byte for each of its files that has been deleted.
type freedSpace struct {
	vfs.FS
	files []string
}

func (f freedSpace) GetDiskUsage(dir string) (usage vfs.DiskUsage, _ error) {
	for _, name := range f.files {
		if _, err := f.Stat(dir + name); err != nil {
			usage.AvailBytes++
		}
	}
	return usage, nil
}

func TestMakeRoom(t *testing.T) {
	const derived = 3 // the first files, in the order of their deletion
	files := []string{
		".diverged/ballast/0",
		".diverged/logs/main/gen-000001/state/1.sst",
		"/.diverged.2/raft/snapshots/1/state/1.sst",
		".diverged/logs/main/gen-000001/log/1.seg",
		".diverged/logs/main/gen-000001/DELETIONS",
		".diverged/logs/main/gen-000001/state/DELETIONS",
		".diverged/raft/wal/1.wal",
		"/.old-1/logs/main/gen-000001/state/1.sst",
		"/logs/main/gen-000001/state/1.sst",
	}
	for needed := 1; needed <= derived+1; needed++ {
		d := &Dir{fs: freedSpace{vfs.Default, files}, path: filepath.Join(t.TempDir(), "data")}
		for _, name := range files {
			path := d.path + name
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(ReleaseEarlierSpace(d.fs, d.path), d.MakeRoom(int64(needed))); err != nil {
			t.Fatal(err)
		}
		for i, name := range files {
			_, err := os.Stat(d.path + name)
			if got, want := err != nil, i < min(needed, derived); got != want {
				t.Errorf("with %d bytes needed, data%s was deleted: %t, want %t", needed, name, got, want)
			}
		}
	}
}
