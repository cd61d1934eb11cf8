package datadir

import (
	"bytes"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// deallocateZeros frees the blocks of the zeros at the end of a file, if the file system can. The file's contents do not change.
func deallocateZeros(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	const step = 64 << 10
	chunk := make([]byte, step)
	used := info.Size()
	for ; used >= step; used -= step {
		if _, err := f.ReadAt(chunk, used-step); err != nil {
			return err
		}
		if bytes.Count(chunk, []byte{0}) < step {
			break
		}
	}
	if used == info.Size() {
		return nil
	}
	err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, used, info.Size()-used)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return &os.PathError{Op: "deallocate", Path: path, Err: err}
	}
	return nil
}
