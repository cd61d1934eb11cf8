// Package crashfs provides the in-memory file system of crash tests.
package crashfs

import (
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// MemFS is Pebble's crashable file system, made safe to clone while it is in use. In Pebble v2.1.7, Link, Lock and ReuseForWrite
// each take a read lock twice, and deadlock if CrashClone asks for the write lock in between.
type MemFS struct {
	*vfs.MemFS
	mu sync.Mutex
}

// New returns an empty file system.
func New() *MemFS { return &MemFS{MemFS: vfs.NewCrashableMem()} }

// CrashClone returns what a crash at this moment could leave on the disk.
func (fs *MemFS) CrashClone(cfg vfs.CrashCloneCfg) *MemFS {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return &MemFS{MemFS: fs.MemFS.CrashClone(cfg)}
}

// Link implements vfs.FS.
func (fs *MemFS) Link(oldName, newName string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.MemFS.Link(oldName, newName)
}

// Lock implements vfs.FS.
func (fs *MemFS) Lock(name string) (io.Closer, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.MemFS.Lock(name)
}

// ReuseForWrite implements vfs.FS.
func (fs *MemFS) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.MemFS.ReuseForWrite(oldName, newName, category)
}
