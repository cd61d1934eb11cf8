package offline

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// view is a file system for reading a stopped node whose disk may be read-only. It shows fixes without writing them.
type view struct {
	vfs.FS
	memory *vfs.MemFS
	fixed  map[string]bool // the paths that are read from memory
}

func newView(fs vfs.FS) *view {
	return &view{FS: eventlog.Unpacked(fs).Unwrap(), memory: vfs.NewMem(), fixed: map[string]bool{}}
}

func (v *view) unpacked() vfs.FS { return eventlog.Unpacked(v) }

// show must not be called while other goroutines use the view.
func (v *view) show(fix snapshot.Fix) error {
	v.fixed[fix.Path] = true
	return errors.Join(v.memory.MkdirAll(v.PathDir(fix.Path), 0o700), fix.Apply(v.memory))
}

func (v *view) source(path string) vfs.FS {
	if v.fixed[path] {
		return v.memory
	}
	return v.FS
}

func (v *view) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	return v.source(path).Open(path, opts...)
}

func (v *view) Stat(path string) (vfs.FileInfo, error) { return v.source(path).Stat(path) }
func (v *view) Unwrap() vfs.FS                         { return v.FS }

// Lock skips the lock that Pebble writes even to read a database. The data directory's lock already excludes other processes.
func (v *view) Lock(path string) (io.Closer, error) {
	if v.PathBase(path) == "LOCK" {
		return io.NopCloser(nil), nil
	}
	return v.FS.Lock(path)
}
