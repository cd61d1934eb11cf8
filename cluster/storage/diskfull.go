package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/types"

	"cairn/internal/space"
)

// ErrNoSpace means that the disk is full and nothing was stored, not even a part of an entry. The
// entries can be stored later.
var ErrNoSpace = errors.New("cannot store entries: the disk is full")

// diskSpace holds the callbacks with which Raft log writes obtain space on a full disk.
type diskSpace struct {
	Release, Await func() bool // free reserved space, and wait for free space (see space.Disk); may be nil
	Tight          func() bool // reports whether the disk is nearly full; may be nil
	// refuse is set while the current write may fail with ErrNoSpace instead of waiting for space, because it can be
	// retried later.
	refuse atomic.Bool
}

func (r *diskSpace) tight() bool { return r.Tight != nil && r.Tight() }

// wait retries a write until the disk has space for it.
func (r *diskSpace) wait(write func() error) error { return space.Try(r.Await, write) }

// patientFS wraps raft-wal's file system to tolerate a full disk. A new file is preallocated if there is enough space.
// Otherwise its creation is deferred to the first write, which waits for space or is rejected like any other write.
type patientFS struct {
	types.VFS
	diskSpace *diskSpace
}

func (p patientFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := p.VFS.Create(dir, name, size)
	if space.IsFull(err) {
		if err := p.Delete(dir, name); err != nil { // the partly allocated file may hold the last free blocks
			return nil, err
		}
		return &patientFile{
			diskSpace: p.diskSpace,
			make:      func() (types.WritableFile, error) { return p.createEmpty(dir, name, int64(size)) },
		}, nil
	}
	return p.patient(f, err)
}

// createEmpty creates a sparse file of the given size, as raft-wal does on file systems without preallocation.
func (p patientFS) createEmpty(dir, name string, size int64) (types.WritableFile, error) {
	if err := p.Delete(dir, name); err != nil { // remove any file left by a previous attempt
		return nil, err
	}
	f, err := p.VFS.Create(dir, name, 0)
	if err != nil {
		return nil, err
	}
	if err := f.(interface{ Truncate(size int64) error }).Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Delete removes a file that may never have been created.
func (p patientFS) Delete(dir, name string) error {
	if err := p.VFS.Delete(dir, name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (p patientFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	return p.patient(p.VFS.OpenWriter(dir, name))
}

func (p patientFS) patient(f types.WritableFile, err error) (types.WritableFile, error) {
	if err != nil {
		return nil, err
	}
	opened := &patientFile{diskSpace: p.diskSpace}
	opened.file.Store(&f)
	return opened, nil
}

// patientFile is a Raft log file whose writes tolerate a full disk. One goroutine writes it while others read it.
type patientFile struct {
	diskSpace *diskSpace
	make      func() (types.WritableFile, error) // creates the file if there is none yet
	file      atomic.Pointer[types.WritableFile]
}

// WriteAt writes all of b. If the disk is full, it waits for space or, if diskSpace.refuse is set, writes nothing and
// returns ErrNoSpace.
func (f *patientFile) WriteAt(b []byte, off int64) (n int, err error) {
	write := func() (err error) {
		n, err = f.tryWrite(b, off)
		return err
	}
	if !f.diskSpace.refuse.Load() {
		return n, f.diskSpace.wait(write)
	}
	if err = space.Try(f.diskSpace.Release, write); !space.CanRepeat(err) {
		return n, err
	}
	// Zero the partial write. raft-wal resumes after its last complete write, so crash recovery could otherwise find
	// the leftover bytes after the next write.
	if n > 0 {
		if _, err := (*f.file.Load()).WriteAt(make([]byte, n), off); err != nil {
			return n, fmt.Errorf("undo a write that found the disk full: %w", err)
		}
	}
	return 0, fmt.Errorf("%w (%w)", ErrNoSpace, err)
}

func (f *patientFile) tryWrite(b []byte, off int64) (int, error) {
	if f.file.Load() == nil {
		made, err := f.make()
		if err != nil {
			return 0, err
		}
		f.file.Store(&made)
	}
	return (*f.file.Load()).WriteAt(b, off)
}

func (f *patientFile) ReadAt(b []byte, off int64) (int, error) {
	if file := f.file.Load(); file != nil {
		return (*file).ReadAt(b, off)
	}
	return 0, io.EOF
}

func (f *patientFile) Sync() error {
	if file := f.file.Load(); file != nil {
		return (*file).Sync()
	}
	return nil
}

func (f *patientFile) Close() error {
	if file := f.file.Load(); file != nil {
		return (*file).Close()
	}
	return nil
}

// patientMeta wraps raft-wal's metadata store so that its writes wait for space on a full disk.
type patientMeta struct {
	types.MetaStore
	diskSpace *diskSpace
}

func (m patientMeta) CommitState(s types.PersistentState) error {
	return m.diskSpace.wait(func() error { return m.MetaStore.CommitState(s) })
}

// boltBytes is an upper bound on the size of the two bbolt files: the stable store and raft-wal's metadata.
const boltBytes = 256 << 10

// allocateBlocks preallocates a bbolt file if space allows, because a write to it that waited for space would block
// Raft.
func allocateBlocks(path string) error {
	f, err := vfs.Default.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(f.Preallocate(0, boltBytes), f.Close())
}
