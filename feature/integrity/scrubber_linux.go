package integrity

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// dropCache advises the kernel to evict f from the page cache, because cached pages would mask disk corruption. It also
// disables read-ahead, which would delay the fsync of appends. If the kernel ignores the advice, corruption is merely
// found later.
func dropCache(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM)
	}
}
