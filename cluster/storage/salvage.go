package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
)

// SalvageEntries returns the entries in the Raft log directory dir that pass their checksums, in ascending order and possibly
// with gaps. It needs neither raft-wal's list of files nor their headers and indexes, and changes nothing. The result may
// include entries that were compacted, or whose write was never acknowledged. It holds the Raft log in memory, whose size
// compaction limits.
//
// torn reports that the last entry is followed by the remains of another one.
func SalvageEntries(disk vfs.FS, dir string) (entries []*raft.Log, torn bool, err error) {
	files, err := listWAL(disk, dir)
	if err != nil {
		return nil, false, err
	}
	for _, file := range files {
		// raft-wal truncates the log by starting a new file, and leaves the replaced entries in the old one.
		entries = slices.DeleteFunc(entries, func(l *raft.Log) bool { return l.Index >= file.base })
		if entries, torn, err = salvageFile(disk, dir, file, entries); err != nil {
			return nil, false, err
		}
	}
	return entries, torn, nil
}

// LastCommand returns the last command that SalvageEntries would find, or nil. It holds only one file in memory at a time.
func LastCommand(disk vfs.FS, dir string) (*raft.Log, error) {
	files, err := listWAL(disk, dir)
	if err != nil {
		return nil, err
	}
	replacedFrom := uint64(math.MaxUint64)
	for _, file := range slices.Backward(files) {
		entries, _, err := salvageFile(disk, dir, file, nil)
		if err != nil {
			return nil, err
		}
		for _, l := range slices.Backward(entries) {
			if l.Type == raft.LogCommand && l.Index < replacedFrom {
				return l, nil
			}
		}
		replacedFrom = min(replacedFrom, file.base)
	}
	return nil, nil
}

// salvageFile appends the intact entries of one file to entries.
func salvageFile(disk vfs.FS, dir string, file walFile, entries []*raft.Log) (_ []*raft.Log, torn bool, err error) {
	content, err := readAround(disk, disk.PathJoin(dir, file.name))
	if err != nil {
		return nil, false, fmt.Errorf("read Raft's log: %w", err)
	}

	// Lengths may be corrupt, so try each aligned offset. A frame header is a u32 kind followed by a u32 size.
	for off := 0; off+frameHeader <= len(content); off += frameHeader {
		if binary.LittleEndian.Uint32(content[off:]) != uint32(segment.FrameEntry) {
			continue
		}
		size := int(binary.LittleEndian.Uint32(content[off+4:]))
		entry, ok := decodeEntry(content[off+frameHeader:])
		if !ok {
			torn = torn || size > 0 // a file header's small numbers look like empty frames
			continue
		}
		if entry.Index >= file.base && (len(entries) == 0 || mayFollow(entries[len(entries)-1], entry)) {
			entries = append(entries, entry)
			torn = false
		}
		off += len(entry.Data) / frameHeader * frameHeader // unlike size, this length is verified
	}
	return entries, torn, nil
}

// mayFollow reports whether l can be a later entry of the same log. It need not be if it is left from a torn write.
func mayFollow(before, l *raft.Log) bool {
	if l.Index == before.Index+1 && l.Extensions[0] == checkChained {
		return binary.LittleEndian.Uint32(l.Extensions[checkSize:]) == crc32.Checksum(before.Extensions, castagnoli)
	}
	return l.Index > before.Index && l.Term >= before.Term
}

// decodeEntry decodes and verifies the entry at the start of b. raft-wal's own decoder panics on some invalid input.
func decodeEntry(b []byte) (l *raft.Log, ok bool) {
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[max(n, 0):]
		return v
	}
	field := func() []byte {
		size := number()
		if size > uint64(len(b)) {
			return nil
		}
		value := b[:size]
		b = b[size:]
		return value
	}
	l = &raft.Log{Index: number(), Term: number(), Type: raft.LogType(number()), Data: field(), Extensions: field()}
	if VerifyEntry(l) != nil {
		return nil, false
	}
	l.Data, l.Extensions = bytes.Clone(l.Data), bytes.Clone(l.Extensions)
	return l, true
}

type walFile struct {
	name     string
	base, id uint64
}

// listWAL returns the files of a Raft log in the order of their creation.
func listWAL(disk vfs.FS, dir string) (files []walFile, err error) {
	names, err := disk.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list Raft's log: %w", err)
	}
	for _, name := range names {
		f := walFile{name: name}
		if _, err := fmt.Sscanf(name, "%020d-%016x.wal", &f.base, &f.id); err == nil {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b walFile) int { return cmp.Compare(a.id, b.id) })
	return files, nil
}

// readAround reads a file, with zeros in place of the blocks that the disk cannot read. It omits most preallocated space.
func readAround(disk vfs.FS, path string) ([]byte, error) {
	const block = 4 << 10
	f, err := disk.Open(path)
	if errors.Is(err, syscall.EIO) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	var content []byte
	chunk := make([]byte, 64*block)
	for off := 0; off < int(info.Size()); {
		n, err := f.ReadAt(chunk, int64(off))
		if err != nil && err != io.EOF && !errors.Is(err, syscall.EIO) {
			return nil, err
		}
		if bytes.Count(chunk[:n], []byte{0}) < n { // chunks of zeros are added only once data follows them
			content = append(content, make([]byte, off-len(content))...)
			content = append(content, chunk[:n]...)
		}
		off += n
		if err != nil {
			off = (off/block + 1) * block // continue with the next block
		}
	}
	return content, nil
}
