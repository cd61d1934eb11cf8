package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cairn/cluster/storage"
	"cairn/jepsen-lite/damage"
	eventlog "cairn/log"
)

// file is the contents of a file, most of whose size may be preallocated zeros.
type file struct {
	used []byte
	size int64
}

// maxUsed exceeds the bytes that the workload writes to any file.
const maxUsed = 256 << 10

// readFiles reads the files below dir, by path. It skips those that vanish meanwhile.
func readFiles(dir string) (map[string]file, error) {
	files, buffer := map[string]file{}, make([]byte, maxUsed)
	read := func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		n, err := f.Read(buffer[:min(info.Size(), maxUsed)])
		files[path] = file{bytes.Clone(buffer[:n]), info.Size()}
		return err
	}
	return files, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			err = read(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func (f file) equal(other file) bool { return f.size == other.size && bytes.Equal(f.used, other.used) }

func (f file) write(path string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, f.used, 0o600), os.Truncate(path, f.size))
}

// extent is a record or a Raft entry in a file.
type extent struct {
	path   string
	offset int64
	bytes  []byte
}

// read returns the bytes that are now in the place of e, or nil.
func (e extent) read(size int) []byte {
	f, err := eventlog.Disk.Open(e.path)
	if err != nil {
		return nil
	}
	defer f.Close()
	b := make([]byte, size)
	n, _ := f.ReadAt(b, e.offset) // unreadable bytes have not survived
	return b[:n]
}

// disk is the recorded data directory of one node.
type disk struct {
	dir              string
	files, earlier   map[string]file
	records, entries []extent
	had              marks            // everything in records, and in the entries that the node may have acknowledged
	synced           map[string]int64 // for segments with frames after the savepoint, the offset of the first
}

// record reads the files of the stopped node.
func (d *disk) record() (err error) {
	if d.files, err = readFiles(d.dir); err != nil {
		return err
	}
	d.synced = map[string]int64{}
	for path, f := range d.files {
		switch filepath.Ext(path) {
		case ".wal":
			d.findEntries(path, f.used)
		case ".seg":
			err = errors.Join(err, d.findRecords(path))
		}
	}
	acknowledged, markErr := d.acknowledgedEntries()
	d.had = surviving(slices.Concat(d.records, acknowledged))
	return errors.Join(err, markErr)
}

// acknowledgedEntries omits the entries that the node was still writing when it was killed. Damage to those is
// indistinguishable from a torn write, and no quorum has counted this node's copy.
func (d *disk) acknowledgedEntries() ([]extent, error) {
	mark, err := storage.ReadMark(eventlog.Disk, filepath.Join(d.dir, "raft", storage.AcknowledgedFile))
	return slices.DeleteFunc(slices.Clone(d.entries), func(e extent) bool {
		index, _ := binary.Uvarint(e.bytes[frameHeader:])
		return index > mark.Last.Index
	}), err
}

const frameHeader = 8

// findEntries parses an intact file of raft-wal. Each frame has its type in byte 0 and its length in bytes 4 to 7.
func (d *disk) findEntries(path string, b []byte) {
	const fileHeader, entryFrame, commitFrame = 32, 1, 3
	for off := fileHeader; off+frameHeader <= len(b) && b[off] != 0; {
		size := frameHeader
		if b[off] != commitFrame {
			size += int(binary.LittleEndian.Uint32(b[off+4:]))
		}
		if b[off] == entryFrame {
			d.entries = append(d.entries, extent{path, int64(off), b[off : off+size]})
		}
		off += (size + frameHeader - 1) / frameHeader * frameHeader
	}
}

func (d *disk) findRecords(path string) error {
	var savepoint uint64
	if f, ok := d.files[filepath.Join(path, "..", "..", "SAVEPOINT")]; ok {
		savepoint = binary.LittleEndian.Uint64(f.used[20:])
	}
	return eventlog.Dump(eventlog.Disk, path, func(p eventlog.Piece) error {
		if p.Frame != nil && p.Frame.First > savepoint && d.synced[path] == 0 {
			d.synced[path] = p.Offset
		}
		if p.Record != nil {
			e := extent{path: path, offset: p.Offset}
			e.bytes = e.read(int(p.Size))
			d.records = append(d.records, e)
		}
		return nil
	})
}

// surviving returns the marks in the extents whose bytes are unchanged.
func surviving(extents []extent) marks {
	found := marks{}
	for _, e := range extents {
		if bytes.Equal(e.read(len(e.bytes)), e.bytes) {
			maps.Copy(found, marksIn(string(e.bytes)))
		}
	}
	return found
}

// restore writes the recorded files. Like a copy through object storage, it omits empty directories.
func (d *disk) restore() (err error) {
	for path, f := range d.files {
		err = errors.Join(err, f.write(path))
	}
	return err
}

// losePower truncates or zeroes parts of what the node wrote to segments after its savepoint, and has therefore not synced.
func (d *disk) losePower(rng *rand.Rand) (err error) {
	for _, path := range slices.Sorted(maps.Keys(d.synced)) {
		b := bytes.Clone(d.files[path].used)
		at := d.synced[path] + rng.Int64N(max(1, int64(len(b))-d.synced[path]))
		at = min(at, int64(len(b)))
		if rng.IntN(2) == 0 {
			b = b[:at]
		} else {
			clear(b[at:min(at+512, int64(len(b)))])
		}
		err = errors.Join(err, os.WriteFile(path, b, 0o600))
	}
	return err
}

// Patterns of files. Damage first draws a pattern, because most files are segments.
var (
	smallFiles = []string{
		"node.json", "raft/ACKNOWLEDGED", "logs/main/CURRENT", "logs/main/*/SAVEPOINT", "raft/snapshots/*/META", "raft/snapshots/*/MANIFEST",
	}
	allFiles = append([]string{
		"logs/main/*/log/*.seg", "logs/main/*/log/*.seg", "logs/main/*/log/*", "logs/main/*/*", "logs/main/*/state/*",
		"raft/wal/*.wal", "raft/wal/*.wal", "raft/wal/*", "raft/stable.db", "raft/ACKNOWLEDGED*", "raft/*", "*.json",
		"raft/snapshots/*/*", "raft/snapshots/*/state/*",
	}, smallFiles...)
)

// damage damages one file that matches a pattern, and describes that. It returns "" if it finds no file.
func (d *disk) damage(patterns []string, rng *rand.Rand) (string, error) {
	paths, _ := filepath.Glob(filepath.Join(d.dir, patterns[rng.IntN(len(patterns))])) // the patterns are valid
	paths = slices.DeleteFunc(paths, func(path string) bool { return d.files[path].size == 0 })
	if len(paths) == 0 {
		return "", nil
	}
	path, how := paths[rng.IntN(len(paths))], damage.Draw(rng)
	if how == damage.Rollback && strings.HasPrefix(filepath.Base(path), "ACKNOWLEDGED") {
		how = damage.Delete // only peers can detect that the watermark was rolled back together with Raft's log
	}
	name, _ := filepath.Rel(filepath.Dir(d.dir), path) // both are absolute
	return fmt.Sprintf("%s: %s", name, how), how.File(path, d.earlier[path].used, rng)
}
