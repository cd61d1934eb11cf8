package archive_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// A write error names the archive, so that it is not mistaken for a failure of the node's own disk.
func TestFolder_ErrorsNameTheArchive(t *testing.T) {
	for cause, want := range map[error]string{
		syscall.ENOSPC: "the disk of the archive is full", syscall.EDQUOT: "the disk quota of the archive", syscall.EROFS: "the disk of the archive is read-only",
		syscall.EACCES: "the node may not write into the archive",
	} {
		mem := vfs.NewMem()
		must(t, mem.MkdirAll("/mnt", 0o700))
		broken := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite {
				return cause
			}
			return nil
		}))
		n := archivetest.New(t)
		n.Add(1, 1, "a")
		if _, err := newArchiver(n, archive.NewFolder(broken, "/mnt")).Upload(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v", cause, err)
		}
	}
}
