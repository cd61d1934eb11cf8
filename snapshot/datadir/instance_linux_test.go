package datadir

import (
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestInstance_DiffersForCopyAtSamePath(t *testing.T) {
	d := &Dir{fs: vfs.Default, path: t.TempDir()}
	original := d.Instance()
	must(t, os.WriteFile(d.Path("file"), nil, 0o600))
	if got := d.Instance(); got != original {
		t.Errorf("after a write: got %q, want %q", got, original)
	}
	must(t, os.Rename(d.path, d.path+".old"))
	must(t, os.CopyFS(d.path, os.DirFS(d.path+".old")))
	if d.Instance() == original {
		t.Errorf("the copy also has %q", original)
	}
}
