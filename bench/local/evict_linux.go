package local

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Evict removes the pages of a file from the page cache. Pages that are not on disk yet would
// stay, so they are written first. Pages that a process has mapped stay too.
func Evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	fd := int(f.Fd())
	return errors.Join(unix.Fdatasync(fd), unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED))
}
