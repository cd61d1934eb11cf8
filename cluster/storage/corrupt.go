package storage

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"math/bits"
	"slices"

	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"cairn/internal/boltmeta"
)

// isCorrupt reports whether err means that one of Raft's files has invalid contents.
func isCorrupt(err error) bool {
	kinds := []error{ErrCheck, types.ErrCorrupt, io.ErrShortBuffer, io.EOF, io.ErrUnexpectedEOF}
	return err != nil && slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// correctDatabases corrects flipped bits in bbolt's meta pages, and returns the number of files that it changed.
//
// The contents of a meta page fit in one sector, so greater damage is not an ordinary torn write. It is tolerated in raft-wal's
// database, because checkList detects an outdated list of files. The watermark can miss an outdated vote after a power failure.
func (o *Options) correctDatabases() (corrected int, err error) {
	for _, file := range o.databases() {
		damage, err := boltmeta.Correct(file)
		switch {
		case err != nil:
			return 0, fmt.Errorf("check Raft's files: %w", err)
		case damage == boltmeta.Flipped:
			o.Logger.Warn("repaired corrupt data at startup", "part", file, "cause", "a flipped bit")
			corrected++
		case damage == boltmeta.Invalid && file == o.StableDB:
			return 0, mustRejoin(fileStable, file+" is corrupt, so this node may have lost its last vote")
		}
	}
	return corrected, nil
}

// CheckPages fails or panics unless each page of a bbolt file is either in use or free. A corrupt list of free pages
// would otherwise make a later write panic.
func CheckPages(path string) error {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: 1})
	if err != nil {
		return nil //nolint:nilerr // opening the file for writing creates it, or reports the problem
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		// Read all pages first, because the caller could not recover from a fault in the goroutine of Check.
		err := tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return b.ForEach(func(_, _ []byte) error { return nil }) })
		for problem := range tx.Check() {
			err = fmt.Errorf("%s is corrupt: %w", path, problem)
		}
		return err
	})
}

// CheckWAL fails if raft-wal would silently drop entries of the log in dir, whose files state lists. It performs the checks of
// OpenWAL for a caller that must not change the log.
func CheckWAL(dir string, vfs types.VFS, state types.PersistentState) error {
	if err := checkList(dir, vfs, state); err != nil || len(state.Segments) == 0 {
		return err
	}
	if _, err := readTail(dir, vfs, state.Segments[len(state.Segments)-1]); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil // a crash can occur after the file is listed and before it is created
}

// checkList compares raft-wal's list of files, which has no checksum, with the directory. raft-wal deletes unlisted files and
// recreates a missing last one, so a wrong digit would silently drop acknowledged entries. It always lists a new file
// before it creates it, so no other file can be as new as the last one in the list.
func checkList(dir string, vfs types.VFS, state types.PersistentState) error {
	baseByID, err := segment.NewFiler(dir, visibleFS{vfs}).List()
	if err != nil {
		return err
	}

	var last types.SegmentInfo
	valid := true
	for i, s := range state.Segments {
		isLast := i == len(state.Segments)-1
		valid = valid && s.Codec == raftwal.CodecBinaryV1 && s.SealTime.IsZero() == isLast
		valid = valid && (s.ID+1 == state.NextSegmentID) == isLast
		last = s
	}
	for id, base := range baseByID {
		valid = valid && (id < last.ID || id == last.ID && base == last.BaseIndex)
	}
	if !valid {
		return fmt.Errorf("%w: the list in wal-meta.db does not match the files", types.ErrCorrupt)
	}
	return nil
}

// flippedWrite reports whether the write at offset of a log file is complete except for one flipped bit. raft-wal
// would drop that write and all later ones as torn, and the node would then vote without entries that it had
// acknowledged.
//
// A write ends with a commit frame, which holds its CRC. The bit may be in a frame's length, so flippedWrite searches
// for that frame. It stops at a sector of zeros, which is what a torn write leaves.
func flippedWrite(file io.ReaderAt, offset int64) (bool, error) {
	const sector, maxCommits = 512, 8 // payloads can look like commit frames, and each attempt risks a false match
	r := bufio.NewReader(io.NewSectionReader(file, offset, math.MaxUint32))
	var frame [frameHeader]byte
	var sum uint32
	var zeros, commits int
	for size := 0; zeros < sector && commits < maxCommits; size += frameHeader {
		_, err := io.ReadFull(r, frame[:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return false, err
		}
		if size == 0 && offset > 0 && !mayBeginWrite(frame) { // the write at offset 0 begins with the file header
			break
		}

		// Compare with the commit frame that would be correct here. Each set bit is a difference in its kind or its CRC.
		kindDiff := binary.LittleEndian.Uint32(frame[:]) ^ uint32(segment.FrameCommit)
		syndrome := binary.LittleEndian.Uint32(frame[4:]) ^ sum
		flippedInFrame := size > 0 && bits.OnesCount32(kindDiff)+bits.OnesCount32(syndrome) == 1
		if flippedInFrame || kindDiff == 0 && isOneBit(syndrome, size) {
			return true, nil
		}

		if kindDiff == 0 {
			commits++
		}
		zeros += frameHeader
		if frame != [frameHeader]byte{} {
			zeros = 0
		}
		sum = crc32.Update(sum, castagnoli, frame[:])
	}
	return false, nil
}

// mayBeginWrite reports whether frame is at most one bit away from the header of an entry.
func mayBeginWrite(frame [frameHeader]byte) bool {
	kindDiff := binary.LittleEndian.Uint32(frame[:]) ^ uint32(segment.FrameEntry)
	return frame != [frameHeader]byte{} && bits.OnesCount32(kindDiff) <= 1
}

// isOneBit reports whether flipping one bit in size bytes can change their CRC-32C by syndrome.
func isOneBit(syndrome uint32, size int) bool {
	effect := uint32(1)
	for range 8 * size {
		// Each step yields the effect of a flip that is one bit further from the end.
		effect = effect>>1 ^ crc32.Castagnoli*(effect&1)
		if effect == syndrome {
			return true
		}
	}
	return false
}
