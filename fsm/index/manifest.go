package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble's MANIFEST consists of blocks, and a block of chunks: a masked CRC-32C of the type and the payload (4 bytes,
// little-endian), the payload's length (2), the type (1) and the payload.
const (
	manifestBlock = 32 << 10
	chunkHeader   = 7
	sectorBytes   = 512
)

// checkManifest fails if the MANIFEST in dir has damage that a torn write cannot explain. Pebble ignores everything from the
// first invalid chunk on. If that includes a flush, it opens without the flushed keys but with the newest savepoint.
func checkManifest(fs vfs.FS, dir string) error {
	db, err := pebble.Peek(dir, fs)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil || !db.Exists {
		return err
	}
	f, err := fs.Open(db.ManifestFilename)
	if err != nil {
		return err
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if at := corruptChunk(b); at >= 0 {
		return fmt.Errorf("%w: %s: checksum mismatch at offset %d", pebble.ErrCorruption, db.ManifestFilename, at)
	}
	return nil
}

// corruptChunk returns the offset of the first invalid chunk of a MANIFEST, or -1 if there is none or its write was torn.
func corruptChunk(b []byte) int {
	for at := 0; at+chunkHeader <= len(b); {
		length := int(binary.LittleEndian.Uint16(b[at+4:]))
		if !isChunk(b[at:], length) {
			if isTorn(b, at, length) && !hasRecord(b[at:]) {
				break
			}
			return at
		}
		at += chunkHeader + length
		if padding := manifestBlock - at%manifestBlock; padding < chunkHeader {
			at += padding
		}
	}
	return -1
}

// hasRecord reports whether a record begins anywhere in b. Pebble syncs each record before it writes the next, so none can
// follow a torn write.
func hasRecord(b []byte) bool {
	const wholeRecord, firstChunk = 1, 2 // chunk types
	for ; len(b) >= chunkHeader; b = b[1:] {
		if kind := b[chunkHeader-1]; (kind == wholeRecord || kind == firstChunk) && isChunk(b, int(binary.LittleEndian.Uint16(b[4:]))) {
			return true
		}
	}
	return false
}

// isChunk reports whether b begins with a valid chunk that has a payload of the given length.
func isChunk(b []byte, length int) bool {
	if chunkHeader+length > len(b) {
		return false
	}
	sum := crc32.Checksum(b[chunkHeader-1:chunkHeader+length], crc32.MakeTable(crc32.Castagnoli))
	return (sum>>15|sum<<17)+0xa282ead8 == binary.LittleEndian.Uint32(b)
}

// isTorn reports whether the invalid chunk at an offset is cut short, or has only zeros in one of its sectors.
func isTorn(file []byte, at, length int) bool {
	for bit := range 16 { // a flipped bit in the length can make a complete chunk look short
		if isChunk(file[at:], length^1<<bit) {
			return false
		}
	}
	end := at + chunkHeader + length
	for at < end {
		next := min(len(file), (at/sectorBytes+1)*sectorBytes)
		if len(bytes.TrimLeft(file[at:next], "\x00")) == 0 { // also at the end of the file
			return true
		}
		at = next
	}
	return false
}
