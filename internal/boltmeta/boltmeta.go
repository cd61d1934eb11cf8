// Package boltmeta finds damage in the meta pages of a bbolt database, and corrects a flipped bit.
//
// bbolt commits to its two meta pages in turn. If the checksum of the newer one does not match, it assumes a torn write and
// silently opens the previous transaction. A node would then forget its last vote, or use an outdated list of Raft log files.
package boltmeta

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
)

// meta follows the header of pages 0 and 1. It has the page size at offset 8, and ends with the FNV-1a hash of the rest.
type meta [64]byte

const (
	pageHeader     = 16 // bytes that precede meta in a page
	pageSizeOffset = 8  // in meta
	checksumOffset = 56 // in meta
)

func (m *meta) valid() bool {
	h := fnv.New64a()
	_, _ = h.Write(m[:checksumOffset]) // a hash never fails
	return h.Sum64() == binary.NativeEndian.Uint64(m[checksumOffset:])
}

// correct inverts the bit that makes m valid, and reports whether there is one.
func (m *meta) correct() bool {
	for bit := range 8 * len(m) {
		m[bit/8] ^= 1 << (bit % 8)
		if m.valid() {
			return true
		}
		m[bit/8] ^= 1 << (bit % 8)
	}
	return false
}

// Damage is the worst problem found in the two meta pages.
type Damage int

// The kinds of damage, from least to most severe.
const (
	None    Damage = iota // also for a missing or truncated file, which bbolt handles
	Flipped               // one bit is wrong, which Correct repairs
	Invalid               // a page is lost, and with it perhaps the last transaction; the next commit replaces the page
)

// Check inspects the database at path without changing it.
func Check(path string) (Damage, error) { return inspect(path, os.O_RDONLY) }

// Correct durably corrects a flipped bit in the database at path, which must not be open. It returns the damage that it found.
func Correct(path string) (Damage, error) { return inspect(path, os.O_RDWR) }

func inspect(path string, mode int) (found Damage, err error) {
	f, err := os.OpenFile(path, mode, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return None, nil
	} else if err != nil {
		return None, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var m meta
	offset := int64(pageHeader)
	for range 2 {
		if _, err := f.ReadAt(m[:], offset); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return found, err
		}
		if !m.valid() {
			if !m.correct() {
				return Invalid, nil
			}
			found = Flipped
			if mode == os.O_RDWR {
				_, err := f.WriteAt(m[:], offset)
				if err = errors.Join(err, f.Sync()); err != nil {
					return found, err
				}
			}
		}
		offset += int64(binary.NativeEndian.Uint32(m[pageSizeOffset:]))
	}
	return found, nil
}
