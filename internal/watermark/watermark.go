// Package watermark records in a small file how much of some other files is durable.
//
// A log alone cannot tell a torn last write, which is harmless, from the loss of synced data. Its writer therefore raises
// a watermark after each sync. That needs no sync of its own, because an outdated watermark is still a lower bound. The
// writer must lower the watermark and sync it before it deletes data.
//
// The file has two identical copies, so that one survives a torn write. A value has at most 508 bytes, which keeps the first
// copy within one sector. Integers are little-endian:
//
//	┌───────┬─────────────┬───────┬─────────────┐
//	│ value │ CRC-32C u32 │ value │ CRC-32C u32 │
//	└───────┴─────────────┴───────┴─────────────┘
package watermark

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrCorrupt means that neither copy of the value is intact.
var ErrCorrupt = errors.New("the watermark is corrupt")

// File is an open watermark. Set may run concurrently with SyncData, but not with itself.
type File struct {
	vfs.File
	buf []byte
}

// Create atomically and durably replaces the watermark at path. Values must have a fixed size for encoding/binary.
func Create(fs vfs.FS, path string, value any) (*File, error) {
	dir, err := fs.OpenDir(fs.PathDir(path))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	f := new(File)
	if f.File, err = fs.Create(path+".tmp", vfs.WriteCategoryUnspecified); err != nil {
		return nil, err
	}
	if err = errors.Join(f.Set(value), f.Sync()); err == nil {
		err = errors.Join(fs.Rename(path+".tmp", path), dir.Sync())
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Set overwrites the value. It then survives a crash of the process, and after SyncData a power failure.
func (f *File) Set(value any) error {
	b, err := binary.Append(f.buf[:0], binary.LittleEndian, value)
	if err == nil {
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
		f.buf = append(b, b...)
		_, err = f.WriteAt(f.buf, 0)
	}
	return err
}

// Read decodes the watermark at path into value, which it leaves unchanged after an error.
func Read(fs vfs.FS, path string, value any) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size := binary.Size(value)
	b, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	for s := range slices.Chunk(b, size+crc32.Size) {
		if len(s) == size+crc32.Size && binary.LittleEndian.Uint32(s[size:]) == crc32.Checksum(s[:size], castagnoli) {
			_, err := binary.Decode(s, binary.LittleEndian, value)
			return err
		}
	}
	return fmt.Errorf("%s: %w", path, ErrCorrupt)
}
