package space

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// retryPause is the delay before retrying a write that failed because the disk was full.
const retryPause = 50 * time.Millisecond

// Release records that a write failed because the disk was full. It returns true if it freed a ballast file, in which
// case the caller should retry the write.
func (d *Disk) Release() bool {
	d.refused.Store(time.Now().UnixNano())
	select {
	case d.short <- struct{}{}:
	default:
	}
	freed := d.ballast.release()
	if freed {
		d.note(&d.gave, "no space left on the disk: releasing reserved space")
	}
	return freed
}

// Await is like Release, but sleeps briefly if no ballast is left. It returns true if the caller should retry the
// write, and false if the node is shutting down.
func (d *Disk) Await() bool {
	if d.Release() {
		return true
	}
	d.note(&d.waited, "no space left on the disk: a write is waiting for space")
	select {
	case <-d.ending:
		return false
	case <-time.After(retryPause):
		return true
	}
}

// note logs how a write handles the full disk, at most once a minute. It uses level Info, because warn logs the
// warning.
func (d *Disk) note(last *atomic.Int64, text string) {
	now := time.Now().UnixNano()
	loggedAt := last.Load()
	if now-loggedAt >= int64(warnPause) && last.CompareAndSwap(loggedAt, now) {
		d.options.Logger.Info(text, "data", d.options.Dir)
	}
}

// IsFull reports whether err means that the disk is full, or the user's quota is used up.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// CanRepeat reports whether a write failed because the disk was full and is safe to retry. A failed fsync is never
// retried, because the state of the data is unknown.
func CanRepeat(err error) bool {
	if !IsFull(err) {
		return false
	}
	var path *os.PathError
	return errors.As(err, &path) && path.Op != "sync" || errors.As(err, new(*os.LinkError))
}

// Try calls do, and retries after disk-full errors while await returns true. await is normally Disk.Await; nil disables
// retries.
func Try(await func() bool, do func() error) error {
	err := do()
	for CanRepeat(err) && await != nil && await() {
		err = do()
	}
	return err
}

// FS returns a file system whose writes block until space is available. vfs.OnDiskFull is unsuitable: it retries only
// once, and meanwhile blocks removals that might free space.
func (d *Disk) FS() vfs.FS { return patientFS{d.options.FS, d} }

type patientFS struct {
	vfs.FS
	disk *Disk
}

func (p patientFS) Unwrap() vfs.FS { return p.FS }

// GetDiskUsage reports zero available bytes while writes are failing because the disk is full.
func (p patientFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := p.FS.GetDiskUsage(path)
	if p.disk.refused.Load() != 0 {
		usage.AvailBytes = 0
	}
	return usage, err
}

func (p patientFS) open(do func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	err := Try(p.disk.Await, func() (err error) { f, err = do(); return err })
	if err != nil {
		return nil, err
	}
	return patientFile{f, p.disk}, nil
}

func (p patientFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return p.open(func() (vfs.File, error) { return p.FS.Create(name, category) })
}

func (p patientFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return p.open(func() (vfs.File, error) { return p.FS.OpenReadWrite(name, category, opts...) })
}

func (p patientFS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return p.open(func() (vfs.File, error) { return p.FS.ReuseForWrite(from, to, category) })
}

func (p patientFS) Link(from, to string) error {
	return Try(p.disk.Await, func() error { return p.FS.Link(from, to) })
}

func (p patientFS) Rename(from, to string) error {
	return Try(p.disk.Await, func() error { return p.FS.Rename(from, to) })
}

func (p patientFS) MkdirAll(dir string, perm os.FileMode) error {
	return Try(p.disk.Await, func() error { return p.FS.MkdirAll(dir, perm) })
}

// patientFile is a file whose writes block until space is available. A partial write resumes where it stopped.
type patientFile struct {
	vfs.File
	disk *Disk
}

func (f patientFile) Write(p []byte) (n int, err error) {
	err = Try(f.disk.Await, func() error {
		more, err := f.File.Write(p[n:])
		n += more
		return err
	})
	return n, err
}

func (f patientFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = Try(f.disk.Await, func() error {
		more, err := f.File.WriteAt(p[n:], off+int64(n))
		n += more
		return err
	})
	return n, err
}

// Preallocate does nothing unless the space is spare, because the file may never need it. It also ignores disk-full errors.
// In both cases, the subsequent writes wait for space.
func (f patientFile) Preallocate(off, length int64) error {
	if length > f.disk.Room().Spare() {
		return nil
	}
	if err := f.File.Preallocate(off, length); !IsFull(err) {
		return err
	}
	return nil
}
