package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fixedSpace reports a constant number of free bytes.
type fixedSpace struct {
	vfs.FS
	free uint64
}

func (f fixedSpace) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free}, nil
}

func TestMakeRoom(t *testing.T) {
	derived := map[string]bool{
		".diverged/ballast/0":                        true,
		".diverged/logs/main/gen-000001/state/1.sst": true,
		"/.diverged.2/raft/snapshots/1/state/1.sst":  true,
		".diverged/logs/main/gen-000001/log/1.seg":   false,
		".diverged/logs/main/gen-000001/DELETIONS":   false,
		".diverged/raft/wal/1.wal":                   false,
		"/.old-1/logs/main/gen-000001/state/1.sst":   false,
		"/logs/main/gen-000001/state/1.sst":          false,
	}
	for free, tight := range map[uint64]bool{1299: true, 1300: false} {
		d := &Dir{fs: fixedSpace{vfs.Default, free}, path: filepath.Join(t.TempDir(), "data")}
		for name := range derived {
			path := d.path + name
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, make([]byte, 100), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.MakeRoom(1000); err != nil {
			t.Fatal(err)
		}
		for name, isDerived := range derived {
			_, err := os.Stat(d.path + name)
			if got, want := err != nil, tight && isDerived; got != want {
				t.Errorf("with %d bytes free, data%s was deleted: %t, want %t", free, name, got, want)
			}
		}
	}
}
