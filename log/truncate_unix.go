//go:build unix

package eventlog

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// truncate truncates a segment in place, which works even on a full disk. done is false if the file has no OS file
// descriptor, is compressed, or has another hard link. The caller must then write a truncated copy.
func (l *Log) truncate(name string, size int64) (done bool, err error) {
	f, err := l.dir.open(name)
	if errors.Is(err, errPacked) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if fd := f.Fd(); fd != vfs.InvalidFd {
		var st syscall.Stat_t
		if err = syscall.Fstat(int(fd), &st); err == nil && st.Nlink == 1 {
			done = true
			if err = syscall.Ftruncate(int(fd), size); err == nil {
				err = f.Sync()
			}
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return false, fmt.Errorf("truncate %s: %w", name, err)
	}
	return done, nil
}
