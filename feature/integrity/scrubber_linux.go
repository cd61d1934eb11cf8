package integrity

import (
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// directAlignment is the alignment of offsets, sizes and buffers for direct I/O.
const directAlignment = 4096

// readDirectly switches f to direct I/O, which leaves the page cache as it is, so that requests keep their cached
// segments. It falls back to evict.
func readDirectly(f vfs.File) vfs.File {
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT); err != nil {
		return evict(f)
	}
	return directFile{f}
}

// evict advises the kernel to remove f from the page cache. It also disables read-ahead, which would delay the fsync of
// appends. If the kernel ignores the advice, corruption is merely found later.
func evict(f vfs.File) vfs.File {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM)
	}
	return f
}

// directFile is a file with O_DIRECT.
type directFile struct{ vfs.File }

// ReadAt reads the aligned range that covers p.
func (f directFile) ReadAt(p []byte, off int64) (int, error) {
	skip := int(off % directAlignment)
	size := (skip + len(p) + directAlignment - 1) &^ (directAlignment - 1)
	b := make([]byte, size+directAlignment)
	b = b[-uintptr(unsafe.Pointer(&b[0]))%directAlignment:][:size]
	n, err := f.File.ReadAt(b, off-int64(skip))
	if n = copy(p, b[skip:max(n, skip)]); n == len(p) {
		err = nil // the aligned range may extend past the end of the file
	}
	return n, err
}
