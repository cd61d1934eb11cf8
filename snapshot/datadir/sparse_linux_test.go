package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

func TestReleaseEarlierSpace_KeepsEntries(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, DivergedSuffix, "raft", "wal", "1.wal")
	want := make([]byte, 4<<20)
	copy(want[1<<20:], "an entry after a zeroed range")
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, want, 0o600), ReleaseEarlierSpace(vfs.Default, dir))
	if err != nil {
		t.Fatal(err)
	}
	probe, err := os.Create(filepath.Join(dir, "probe"))
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	supported := unix.Fallocate(int(probe.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 4096) == nil
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil || supported && stat.Blocks*512 > 2<<20 {
		t.Errorf("the file occupies %d bytes (%v), want at most 2 MiB", stat.Blocks*512, err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has other contents (%v), want them unchanged", err)
	}
}
