package snapshot

import (
	"fmt"
	"math/bits"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SpaceError means that a disk has too little free space for a copy. Nothing was copied.
type SpaceError struct {
	Dir          string
	Needed, Free int64 // bytes
}

// Error returns the needed and the free space.
func (e *SpaceError) Error() string {
	const mib = 1 << 20
	return fmt.Sprintf("not enough space in %s: %d MiB are needed, but only %d MiB are free", e.Dir, (e.Needed+mib-1)/mib, e.Free/mib)
}

// CheckSpace returns a *SpaceError if the disk that holds dir has fewer than needed bytes free. It returns nil if the
// free space cannot be determined.
func CheckSpace(fs vfs.FS, dir string, needed int64) error {
	usage, err := fs.GetDiskUsage(dir)
	if err != nil || needed <= 0 {
		return nil
	}
	if free := int64(min(usage.AvailBytes, maxStreamSize)); free < needed {
		return &SpaceError{dir, needed, free}
	}
	return nil
}

// PackedSize estimates the compressed size of the missing bytes of a log from the sender's compression ratio. whole is
// the log's uncompressed size, and stored is its size on the sender's disk, or 0 if unknown.
func PackedSize(missing, stored, whole int64) int64 {
	if stored <= 0 || stored >= whole || missing > whole {
		return missing
	}
	high, low := bits.Mul64(uint64(missing), uint64(stored))
	part, _ := bits.Div64(high, low, uint64(whole))
	return int64(part)
}

// ToCome returns the number of bytes still to download for a file of the given size, whose partial download is at the
// path part.
func ToCome(fs vfs.FS, part string, size int64) int64 {
	st, err := fs.Stat(part)
	if err != nil {
		return size
	}
	return size - min(st.Size(), size)
}
