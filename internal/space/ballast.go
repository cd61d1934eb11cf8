package space

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tryBytes is the size of a test write that checks for free space.
const tryBytes = 1 << 20

// ballast reserves disk space with preallocated files, so that other programs cannot use it. The files may be deleted
// at any time, and the node recreates them when there is space.
type ballast struct {
	fs  vfs.FS
	dir string

	held atomic.Int64 // size of the files; written under mu

	mu      sync.Mutex
	files   map[string]int64 // under mu; sizes by path, as of the last check
	useless error            // why preallocation does not work on this file system, or nil; guarded by mu
}

// resize creates or removes files until they total about size bytes, without exhausting the free bytes. It returns
// their total size, and an error if an allocation failed.
func (b *ballast) resize(size, free int64) (held int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.noteLocked()
	b.listLocked()
	fileSize := size / pieces
	for b.sizeLocked() > size {
		if !b.dropLocked() {
			break
		}
	}

	for n := range pieces {
		needed := fileSize > 0 && b.sizeLocked()+fileSize <= size
		possible := b.useless == nil && free >= 2*fileSize
		if !needed || !possible {
			break
		}
		path := b.fs.PathJoin(b.dir, fmt.Sprint(n))
		if _, ok := b.files[path]; ok {
			continue
		}
		if err := b.allocate(path, fileSize); err != nil {
			_ = b.fs.Remove(path) // it may not exist
			if IsFull(err) {      // another program took the space first, or a quota applies
				return b.sizeLocked(), err
			}
			b.useless = err
			break
		}
		b.files[path] = fileSize
		b.noteLocked()
		free -= fileSize
	}
	return b.sizeLocked(), b.useless
}

// size returns the total size of the files that exist.
func (b *ballast) size() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.listLocked()
	return b.sizeLocked()
}

// release removes one file. It returns false if there is none.
func (b *ballast) release() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.noteLocked()
	b.listLocked()
	return b.dropLocked()
}

// try writes and removes a test file to check that space is available.
func (b *ballast) try() error {
	if err := b.fs.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	path := b.fs.PathJoin(b.dir, "try")
	f, err := b.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, tryBytes))
	return errors.Join(err, f.Close(), b.fs.Remove(path))
}

// dropLocked removes any one file, and reports whether it could.
func (b *ballast) dropLocked() bool {
	for path := range b.files {
		delete(b.files, path)
		if b.fs.Remove(path) == nil {
			return true
		}
	}
	return false
}

// noteLocked publishes the total size for readers that do not hold mu.
func (b *ballast) noteLocked() { b.held.Store(b.sizeLocked()) }

func (b *ballast) sizeLocked() (sum int64) {
	for _, size := range b.files {
		sum += size
	}
	return sum
}

// listLocked lists the existing files: users may have deleted some. The size of a file does not
// change, so it is read only once.
func (b *ballast) listLocked() {
	before := b.files
	b.files = make(map[string]int64, len(before))
	names, err := b.fs.List(b.dir)
	if err != nil {
		return // none were created yet
	}
	for _, name := range names {
		path := b.fs.PathJoin(b.dir, name)
		if size, ok := before[path]; ok {
			b.files[path] = size
			continue
		}
		if st, err := b.fs.Stat(path); err == nil && st.Size() > 0 { // 0 after a crash in allocate: it is created again
			b.files[path] = st.Size()
		}
	}
}

// allocate creates a file with allocated blocks.
func (b *ballast) allocate(path string, size int64) error {
	if runtime.GOOS != "linux" && vfs.Root(b.fs) == vfs.Default {
		return errors.New("preallocation is supported only on Linux")
	}
	if err := b.fs.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	if err := b.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := b.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err := f.Preallocate(0, size); err != nil {
		return errors.Join(err, f.Close())
	}
	_, err = f.WriteAt([]byte{0}, size-1) // extend the file, so that its size reflects the allocated space
	return errors.Join(err, f.Close())
}
