package offline

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/scratch"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// scratchFS is a file system for writing to a temporary directory, which the first MkdirAll creates. The directory can share
// files with a node on another disk, and never changes them.
//
// No erasure reaches the directory, so its data must not outlive a killed process. Each file is therefore unlinked before its
// first write, and is named only by a symbolic link to its descriptor in /proc. A system without /proc gets ordinary files, and
// relies on scratch.Sweep.
type scratchFS struct {
	vfs.FS
	dir    string
	onDisk bool // FS is the operating system's

	mu       sync.Mutex
	release  func()              // guarded by mu; unlocks dir, and is nil until dir exists
	unlinked map[string]*os.File // guarded by mu; by their paths in /proc
}

func newScratchFS(fs vfs.FS) *scratchFS {
	return &scratchFS{
		FS:       eventlog.Unpacked(fs).Unwrap(),
		dir:      scratch.NewPath(),
		onDisk:   vfs.Root(fs) == vfs.Default,
		unlinked: map[string]*os.File{},
	}
}

func (s *scratchFS) Unwrap() vfs.FS { return s.FS }

func (s *scratchFS) MkdirAll(dir string, perm os.FileMode) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.release == nil && s.onDisk {
		s.release, err = scratch.Create(s.dir)
	} else if s.release == nil {
		s.release = func() {}
	}
	if err != nil {
		return err
	}
	return s.FS.MkdirAll(dir, perm)
}

func (s *scratchFS) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !s.onDisk {
		return s.FS.Create(path, category)
	}
	if err := s.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return s.OpenReadWrite(path, category)
}

// OpenReadWrite first replaces a link to a node's file by a copy.
func (s *scratchFS) OpenReadWrite(path string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if s.onDisk {
		if err := s.makePrivate(path); err != nil {
			return nil, err
		}
	}
	return s.FS.OpenReadWrite(path, category, opts...)
}

func (s *scratchFS) makePrivate(path string) error {
	target, err := os.Readlink(path)
	if errors.Is(err, os.ErrNotExist) {
		return s.createUnlinked(path)
	}
	if shared := err == nil && filepath.Dir(target) != descriptors; shared {
		return snapshot.CopyPrefix(s, target, path, math.MaxInt64)
	}
	return nil
}

const descriptors = "/proc/self/fd"

// createUnlinked leaves path absent if the system cannot link to an unlinked file.
func (s *scratchFS) createUnlinked(path string) error {
	if _, err := os.Stat(descriptors); err != nil {
		return nil //nolint:nilerr // the caller creates an ordinary file
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		return errors.Join(err, f.Close())
	}
	target := fmt.Sprintf("%s/%d", descriptors, f.Fd())
	reopened, err := os.Open(target) // some network file systems refuse this
	if err != nil {
		return f.Close()
	}
	_ = reopened.Close() // it was not written
	if err := os.Symlink(target, path); err != nil {
		return f.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlinked[target] = f
	return nil
}

// Link creates a symbolic link. If that is unsupported, snapshot.LinkOrCopy copies the file.
func (s *scratchFS) Link(from, to string) error {
	if !s.onDisk {
		return errors.ErrUnsupported
	}
	return os.Symlink(from, to)
}

func (s *scratchFS) Remove(path string) error {
	return s.free(path, func() error { return s.FS.Remove(path) })
}

func (s *scratchFS) RemoveAll(path string) error {
	return s.free(path, func() error { return s.FS.RemoveAll(path) })
}

func (s *scratchFS) Rename(from, to string) error {
	return s.free(to, func() error { return s.FS.Rename(from, to) })
}

// free calls remove, and then frees the space of the unlinked files that were at or below root.
func (s *scratchFS) free(root string, remove func() error) (err error) {
	if !s.onDisk {
		return remove()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var targets []string
	_ = filepath.WalkDir(root, func(path string, _ iofs.DirEntry, _ error) error { // remove reports any error
		if target, _ := os.Readlink(path); s.unlinked[target] != nil {
			targets = append(targets, target)
		}
		return nil
	})
	if err := remove(); err != nil {
		return err
	}
	for _, target := range targets {
		err = errors.Join(err, s.unlinked[target].Close())
		delete(s.unlinked, target)
	}
	return err
}

// Close removes the directory, if it was created. It must not run concurrently with other methods.
func (s *scratchFS) Close() error {
	if s.release == nil {
		return nil
	}
	err := s.RemoveAll(s.dir)
	s.release()
	s.release = nil
	return err
}
