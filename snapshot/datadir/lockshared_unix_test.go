//go:build unix

package datadir

import (
	"os"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestInspect_ReadOnlyDisk(t *testing.T) {
	dir := t.TempDir()
	made := openMem(t, vfs.Default, dir)
	must(t, made.Close())
	readOnly := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return &os.PathError{Op: "open", Path: op.Path, Err: syscall.EROFS}
		}
		return nil
	}))
	d, faults, err := Inspect(readOnly, dir, 1)
	must(t, err)
	defer d.Close()
	if d.Server() != made.Server() || len(faults) > 0 {
		t.Errorf("server %q with faults %v, want %q without faults", d.Server(), faults, made.Server())
	}
}
