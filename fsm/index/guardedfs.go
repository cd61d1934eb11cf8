package index

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// guardedFS wraps the file system that Pebble uses.
//
// It halts Pebble at the first failed write. Pebble ignores some write failures and crashes unrecoverably on others,
// because a deferred call unlocks a mutex that is not locked. guardedFS records the failure and permanently blocks that
// goroutine and every later writer, so Pebble makes no further progress. The process must then exit. store.guard lets
// callers return with the error.
//
// It also fixes two crash-safety problems in how Pebble moves its markers, the empty files whose names identify the
// current MANIFEST and format version. Pebble creates the new marker, removes the old one and only then syncs the
// directory, but a file system may persist these changes in any order. A crash could leave a marker for a missing
// MANIFEST, or no marker, which Pebble treats as a new database. guardedFS therefore syncs the directory before a
// marker is created or removed.
type guardedFS struct {
	vfs.FS
	store *store
	dir   string // the guarded directory; write errors elsewhere, as in checkpoints, are returned normally
}

const markerPrefix = "marker."

func newGuardedFS(fs vfs.FS, dir string, s *store) guardedFS {
	return guardedFS{fs, s, clean(fs, dir)}
}

// clean returns a path in the form that PathDir returns.
func clean(fs vfs.FS, name string) string { return fs.PathDir(fs.PathJoin(name, "x")) }

// inside reports whether name is the guarded directory or a file directly in it.
func (fs guardedFS) inside(name string) bool {
	name = clean(fs.FS, name)
	return name == fs.dir || fs.PathDir(name) == fs.dir
}

// wrote handles the result of a write to name. Inside the guarded directory, it blocks forever if this or any earlier
// write failed. Otherwise it returns err.
func (fs guardedFS) wrote(op, name string, err error) error {
	if fs.inside(name) {
		fs.store.wrote(op, name, err)
	}
	return err
}

func (s *store) wrote(op, name string, err error) {
	if err != nil {
		s.fail(&os.PathError{Op: op, Path: name, Err: err})
	}
	if s.failed() != nil {
		blockForever()
	}
}

// blockForever blocks the calling goroutine until the process exits.
func blockForever() { select {} }

func (fs guardedFS) guard(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !fs.inside(name) {
		return f, err
	}
	return guardedFile{f, fs.store, name, new(emptyPrefix(fs.PathBase(name)))}, nil
}

func (fs guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.syncBefore(name)
	f, err := fs.FS.Create(name, category)
	f, err = fs.guard(name, f, fs.wrote("create", name, err))
	if err == nil && fs.inside(name) && emptyPrefix(fs.PathBase(name)).Manifest {
		// If a power failure kept only the watermark's record of this file, an earlier release could reuse its number.
		fs.syncParent(name)
	}
	if err == nil && category == compacting {
		f = fs.store.paced(f, name)
	}
	return f, err
}

func (fs guardedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, category, opts...)
	return fs.guard(name, f, fs.wrote("open", name, err))
}

// ReuseForWrite creates a new file instead of recycling the old WAL, whose leftover bytes could contain rows that must
// be erased.
func (fs guardedFS) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(oldName); err != nil {
		return nil, fs.wrote("remove", oldName, err)
	}
	return fs.Create(newName, category)
}

func (fs guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	return fs.guard(name, f, err)
}

func (fs guardedFS) Rename(oldName, newName string) error {
	return fs.wrote("rename", newName, fs.FS.Rename(oldName, newName))
}

// List treats an error as fatal. Pebble lists the directory at the end of Open, when a compaction may already be
// running, and returning an error would make it remove that compaction's sstables.
func (fs guardedFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return names, fs.wrote("list", dir, err)
}

// Link renames the sstables that a commit ingests, because Pebble would link them and then remove the old name anyway.
// For checkpoint files it falls back to a copy on a permission error, as FAT returns. Pebble's own fallback does not
// cover that error.
func (fs guardedFS) Link(oldName, newName string) error {
	if isWritten(fs.PathBase(oldName)) {
		return fs.Rename(oldName, newName)
	}
	err := fs.FS.Link(oldName, newName)
	if errors.Is(err, os.ErrPermission) {
		return vfs.Copy(fs.FS, oldName, newName)
	}
	return err
}

// Remove does not treat errors as fatal, because Pebble retries the removal at the next Open.
func (fs guardedFS) Remove(name string) error {
	fs.syncBefore(name)
	if fs.inside(name) {
		fs.store.wrote("remove", name, nil) // blocks if an earlier write has failed
		fs.store.wrote("remove", name, fs.store.synced.forget(fs.PathBase(name)))
	}
	err := fs.FS.Remove(name)
	if isWritten(fs.PathBase(name)) && errors.Is(err, os.ErrNotExist) {
		return nil // Link already renamed this file
	}
	return err
}

// Unwrap returns the underlying file system.
func (fs guardedFS) Unwrap() vfs.FS { return fs.FS }

// syncBefore syncs the parent directory if name is a Pebble marker file.
func (fs guardedFS) syncBefore(name string) {
	if strings.HasPrefix(fs.PathBase(name), markerPrefix) {
		fs.syncParent(name)
	}
}

func (fs guardedFS) syncParent(name string) {
	parent := fs.PathDir(name)
	dir, err := fs.FS.OpenDir(parent)
	if err == nil {
		err = dir.Sync()
		closeErr := dir.Close()
		if err == nil {
			err = closeErr
		}
	}
	if err != nil {
		err = fmt.Errorf("for %s: %w", fs.PathBase(name), err)
	}
	_ = fs.wrote("sync", parent, err)
}

// guardedFile is a file or directory whose write errors halt Pebble. See guardedFS.
type guardedFile struct {
	vfs.File
	store   *store
	name    string
	written *logPrefix // tracked only for a MANIFEST or a WAL, which one goroutine at a time writes and syncs
}

func (f guardedFile) Write(p []byte) (int, error) {
	if f.written.Number != 0 {
		_, _ = f.written.Write(p) // it cannot fail
	}
	n, err := f.File.Write(p)
	f.store.wrote("write", f.name, err)
	return n, err
}

func (f guardedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.store.wrote("write", f.name, err)
	return n, err
}

func (f guardedFile) Sync() error     { return f.synced(f.File.Sync()) }
func (f guardedFile) SyncData() error { return f.synced(f.File.SyncData()) }

// synced handles the result of a sync.
func (f guardedFile) synced(err error) error {
	if err == nil && f.written.Size > 0 {
		err = f.store.synced.raise(*f.written)
	}
	f.store.wrote("sync", f.name, err)
	return err
}

func (f guardedFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	f.store.wrote("sync", f.name, err)
	return full, err
}

// Stat is guarded because Pebble panics if it fails on a recycled WAL.
func (f guardedFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	f.store.wrote("stat", f.name, err)
	return info, err
}

func (f guardedFile) Close() error {
	err := f.File.Close()
	f.store.wrote("close", f.name, err)
	return err
}
