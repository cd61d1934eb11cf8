package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"cairn/cluster/raftlogger"
)

// OpenWAL opens the Raft log in dir. meta stores the list of segment files, and segmentSize is the size of each in
// bytes (0 means 64 MiB). The log uses raft-wal because a write costs one fsync, whereas bbolt, which stores the term
// and vote, needs two.
func OpenWAL(dir string, vfs types.VFS, meta types.MetaStore, segmentSize int, logger *slog.Logger) (*WAL, error) {
	known := new(files)
	wal, err := raftwal.Open(
		dir,
		raftwal.WithMetaStore(&rotation{meta, vfs, known}),
		raftwal.WithSegmentFiler(rotatingFiler{segment.NewFiler(dir, visibleFS{vfs}), known}),
		raftwal.WithSegmentSize(segmentSize),
		raftwal.WithLogger(raftlogger.New(logger, "raft-wal")),
	)
	if err != nil {
		return nil, errors.Join(err, meta.Close()) // close meta to release its file lock
	}
	return &WAL{wal, known}, nil
}

// visibleFS omits hidden files from listings, because raft-wal reports corruption for any unexpected name that ends in
// .wal, such as the ._NAME files that macOS adds to a copy.
type visibleFS struct{ types.VFS }

// ListDir implements types.VFS.
func (v visibleFS) ListDir(dir string) ([]string, error) {
	names, err := v.VFS.ListDir(dir)
	return slices.DeleteFunc(names, isHidden), err
}

func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

// rotation wraps raft-wal's metadata store, so that a crash during file rotation does not leave the log unwritable.
//
// raft-wal (v0.4.2) seals a full segment in the same write as its last entries, and updates the metadata afterwards.
// After a crash in between, it opens the sealed segment as the tail and rejects every write, even after further
// restarts. The same happens if the last write is torn: it drops the entries but still considers the segment sealed.
// Load repairs both cases before raft-wal sees them, by recording the seal or by zeroing the torn write.
//
// Load is crash-safe: the next call finds the same state, less of the torn write, or a finished repair.
type rotation struct {
	types.MetaStore
	vfs   types.VFS
	files *files
}

// CommitState stores the list of files.
func (r *rotation) CommitState(state types.PersistentState) error {
	err := r.MetaStore.CommitState(state)
	if err == nil {
		r.files.note(state)
	}
	return err
}

// Load returns the list of files, after it has finished a rotation that a crash interrupted.
func (r *rotation) Load(dir string) (types.PersistentState, error) {
	state, err := r.MetaStore.Load(dir)
	if err == nil {
		err = checkList(dir, r.vfs, state)
	}
	r.files.note(state)
	n := len(state.Segments)
	if err != nil || n == 0 {
		return state, err
	}
	t, err := readTail(dir, r.vfs, state.Segments[n-1])
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return state, nil // raft-wal will create the missing segment file
	case err != nil:
		return state, fmt.Errorf("inspect the last segment of Raft's log: %w", err)
	case t.indexStart == 0:
		return state, t.syncTail(dir, r.vfs)
	case t.torn:
		return state, t.wipe(dir, r.vfs)
	}
	if err := t.syncTail(dir, r.vfs); err != nil {
		return state, err
	}

	// The segment is sealed, so record that in the list and add its successor.
	now := time.Now()
	sealed := &state.Segments[n-1]
	sealed.SealTime = now
	sealed.MaxIndex = t.last
	sealed.IndexStart = t.indexStart
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: t.last + 1, MinIndex: t.last + 1,
		SizeLimit: sealed.SizeLimit, Codec: sealed.Codec, CreateTime: now,
	})
	state.NextSegmentID++
	return state, r.CommitState(state)
}

// tail describes the last WAL segment as found during recovery.
type tail struct {
	info       types.SegmentInfo
	last       uint64 // Raft index of the segment's last entry; 0 if it is empty
	indexStart uint64 // offset of the index frame that seals the segment; 0 if unsealed
	torn       bool   // the write that would have sealed the segment is incomplete
	end        int64  // only if torn or unsealed: offset after the last complete write
}

// frameHeader is the size of the header of each frame of raft-wal: its type in the first byte, its
// length in the last four, little-endian. Payloads are padded to a multiple of it.
const frameHeader = 8

func readTail(dir string, vfs types.VFS, info types.SegmentInfo) (t tail, err error) {
	uncompacted := info
	uncompacted.MinIndex = info.BaseIndex // after corruption, the last readable entry may be a compacted one
	w, err := segment.NewFiler(dir, vfs).RecoverTail(uncompacted)
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	t.info = info
	t.last = w.LastIndex()
	if _, t.indexStart, err = w.Sealed(); err != nil {
		return t, err
	}
	file, err := vfs.OpenReader(dir, segment.FileName(info))
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	writer := w.(*segment.Writer)
	if t.indexStart > 0 {
		whole, err := t.wholeIndex(file, writer)
		t.torn = !whole
		if err != nil || whole {
			return t, err
		}
	}
	if t.end, err = t.findEnd(file, writer); err != nil {
		return t, err
	}
	flipped, err := flippedWrite(file, t.end)
	if flipped {
		err = fmt.Errorf("%w: a bit has flipped in the write at offset %d of %s", types.ErrCorrupt, t.end, segment.FileName(info))
	}
	return t, err
}

// findEnd returns the offset after the last complete write.
func (t *tail) findEnd(file io.ReaderAt, w *segment.Writer) (int64, error) {
	if t.last == 0 {
		return 0, nil
	}
	offset, err := w.OffsetForFrame(t.last)
	if err != nil {
		return 0, err
	}
	bytes, err := frameLength(file, int64(offset))
	payload := (int64(bytes) + frameHeader - 1) / frameHeader * frameHeader
	return int64(offset) + frameHeader + payload + frameHeader, err // skip the last entry's frame and the commit frame after it
}

// wholeIndex reports whether the index frame that seals the segment lists exactly the segment's entries. It does not
// after a torn write of an entry or of the index. This matters because the index is the only way to locate entries in a
// sealed segment.
func (t *tail) wholeIndex(file io.ReaderAt, w *segment.Writer) (bool, error) {
	const offsetSize = 4 // the index holds a little-endian file offset for each entry
	entries := uint64(0)
	if t.last > 0 {
		entries = t.last - t.info.BaseIndex + 1
	}
	bytes, err := frameLength(file, int64(t.indexStart)-frameHeader)
	if err != nil || uint64(bytes) != offsetSize*entries {
		return false, err
	}
	index := make([]byte, bytes)
	if _, err := file.ReadAt(index, int64(t.indexStart)); err != nil && err != io.EOF {
		return false, err
	}
	for i := max(t.info.MinIndex, t.info.BaseIndex); i <= t.last; i++ { // entries before MinIndex were compacted and are never read
		offset, err := w.OffsetForFrame(i)
		if err != nil {
			return false, err
		}
		if binary.LittleEndian.Uint32(index[offsetSize*(i-t.info.BaseIndex):]) != offset {
			return false, nil
		}
	}
	return true, nil
}

// syncTail syncs the last segment. If only the process has crashed, its last write may still be
// only in memory, and nothing would sync a sealed segment later.
func (t *tail) syncTail(dir string, vfs types.VFS) (err error) {
	file, err := vfs.OpenWriter(dir, segment.FileName(t.info))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return file.Sync()
}

func frameLength(file io.ReaderAt, offset int64) (uint32, error) {
	var header [frameHeader]byte
	if _, err := file.ReadAt(header[:], offset); err != nil && err != io.EOF {
		return 0, err
	}
	return binary.LittleEndian.Uint32(header[4:]), nil
}

// wipe fills everything after the last complete write with zeros, as raft-wal expects it. None of
// it was ever acknowledged.
func (t *tail) wipe(dir string, vfs types.VFS) (err error) {
	file, err := vfs.OpenWriter(dir, segment.FileName(t.info))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	var found, zeros [64 << 10]byte
	for offset := t.end; ; {
		n, err := file.ReadAt(found[:], offset)
		if err != nil && err != io.EOF {
			return err
		}
		if n == 0 {
			return file.Sync()
		}
		if found != zeros {
			if _, err := file.WriteAt(zeros[:n], offset); err != nil {
				return err
			}
		}
		clear(found[:])
		offset += int64(n)
	}
}
