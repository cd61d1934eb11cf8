package storage

import (
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"
)

// WAL is a raft-wal log that can rotate to a new file before the current one is full. This matters for erasure, because
// compacted entries stay on disk until their whole file is deleted.
type WAL struct {
	*raftwal.WAL
	files *files
}

// GetLog reads an entry. Unlike raft-wal, it does not serve deleted entries whose file is still unsealed.
func (w *WAL) GetLog(index uint64, l *raft.Log) error {
	first, err := w.FirstIndex()
	if err != nil {
		return err
	}
	if index < first {
		return raft.ErrLogNotFound
	}
	return w.WAL.GetLog(index, l)
}

// Rotate seals the current file after the next write.
func (w *WAL) Rotate() { w.files.rotate.Store(true) }

// Oldest returns the index of the first entry that was written to the oldest file.
func (w *WAL) Oldest() uint64 { return w.files.oldest.Load() }

// files holds the pending rotation request and the base index of a WAL's oldest file.
type files struct {
	rotate atomic.Bool
	oldest atomic.Uint64
}

func (f *files) note(state types.PersistentState) {
	if len(state.Segments) > 0 {
		f.oldest.Store(state.Segments[0].BaseIndex)
	}
}

// rotatingFiler is a types.SegmentFiler whose files can be sealed before they are full.
type rotatingFiler struct {
	types.SegmentFiler
	files *files
}

// Create creates the next segment file.
func (r rotatingFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return r.wrap(r.SegmentFiler.Create(info))
}

// RecoverTail opens the last file.
func (r rotatingFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	return r.wrap(r.SegmentFiler.RecoverTail(info))
}

func (r rotatingFiler) wrap(w types.SegmentWriter, err error) (types.SegmentWriter, error) {
	if err != nil {
		return nil, err
	}
	return &rotatingWriter{w, r.files}, nil
}

type rotatingWriter struct {
	types.SegmentWriter
	files *files
}

// Append writes entries, and seals the file if a rotation was requested. raft-wal notices the seal after the write and
// starts the next file. rotation.Load (wal.go) repairs a crash between these two steps.
func (w *rotatingWriter) Append(entries []types.LogEntry) error {
	err := w.SegmentWriter.Append(entries)
	if err == nil && w.files.rotate.Swap(false) {
		_, err = w.ForceSeal()
	}
	return err
}

// Rotate seals the current log file after the next write, so that its compacted entries can be deleted from the disk
// sooner. It does nothing for an in-memory log.
func (s *Log) Rotate() {
	if w, ok := s.under.(interface{ Rotate() }); ok {
		w.Rotate()
	}
}

// Oldest returns the lowest index that may still exist in a file on disk, including compacted entries.
func (s *Log) Oldest() uint64 {
	if w, ok := s.under.(interface{ Oldest() uint64 }); ok {
		return w.Oldest()
	}
	first, err := s.FirstIndex() // a log in memory keeps no dropped entries
	if err == nil && first == 0 {
		return math.MaxUint64
	}
	return first
}
