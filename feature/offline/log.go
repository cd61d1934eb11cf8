package offline

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/client/api"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Log is a log without gaps from a stopped node. A backup reads it like the log of a running node.
type Log struct {
	fs       vfs.FS
	dir      *datadir.Dir
	segments string // directory that contains the segments
	log      *eventlog.Log
	deleted  *removed.Deletions
}

// OpenLog opens the events that a node has applied, exactly as its segments hold them. Unlike Salvage, it corrects and adds
// nothing, so it suits an audit. The node can't start until Close.
func OpenLog(fs vfs.FS, dir string) (*Log, error) {
	in, err := inspect(fs, dir)
	if err != nil {
		return nil, err
	}
	l := &Log{fs: in.fs, dir: in.dir}
	if err := l.open(); err != nil {
		return nil, errors.Join(err, in.dir.Close())
	}
	return l, nil
}

func (l *Log) open() error {
	found, err := snapshot.Inspect(l.fs, l.dir.Log(), l.dir.Snapshots())
	if err != nil {
		return err
	}
	_, position, err := snapshot.ReadSavepoint(l.fs, found.Image)
	if err != nil && !errors.Is(err, os.ErrNotExist) { // there may never have been a savepoint
		return err
	}
	l.segments = found.LogDir
	if l.log, err = eventlog.OpenApplied(eventlog.Options{FS: l.fs, Dir: l.segments, Through: position}); err != nil {
		return err
	}
	if err := l.hide(nil); err != nil {
		return errors.Join(err, l.log.Close())
	}
	return nil
}

// hide masks erased and deleted payloads as a running node would, and those in also. It records which events are deleted.
func (l *Log) hide(also *positions.Set) error {
	removals, err := removed.ReadRemovals(l.log)
	l.log.Hide(func(position uint64) bool { return removals.IsPayloadHidden(position) || also.Has(position) })
	l.deleted = removals.Deletions
	if damage := (*eventlog.CorruptError)(nil); errors.As(err, &damage) {
		return nil // the corruption is reported when the log is read
	}
	return err
}

// Log lists the segment files. It implements backup.Node.
func (l *Log) Log(context.Context) (api.LogFiles, error) {
	last := l.log.Last()
	id, _, _ := l.log.Identity()
	stats := l.log.Stats()
	files := api.LogFiles{Log: uuid.UUID(id).String(), Position: last, Stored: stats.Bytes - stats.Saved}
	base := uint64(1)
	for _, s := range l.log.Sealed(last) {
		files.Segments = append(files.Segments, api.SegmentFile{
			Name: s.Name,
			Base: s.Base,
			Last: s.Last,
			Size: s.Size,
			Hash: hex.EncodeToString(s.Hash[:]),
		})
		base = s.Last + 1
	}
	name, size, err := l.log.ActiveAt(last)
	if err != nil || name == "" {
		return files, err
	}
	files.Segments = append(files.Segments, api.SegmentFile{Name: name, Base: base, Last: last, Size: size})
	hash, err := l.log.HashTo(last)
	files.EndHash = hex.EncodeToString(hash[:])
	return files, err
}

// Segment returns a reader for the byte range [offset, end) of a segment.
func (l *Log) Segment(_ context.Context, name string, offset, end int64) (io.ReadCloser, error) {
	f, err := l.openSegment(name)
	if err != nil {
		return nil, err
	}
	return section{io.NewSectionReader(f, offset, end-offset), f}, nil
}

// StoredSegment returns a reader for a whole segment as it is stored, and reports whether it is compressed. size is the
// uncompressed size.
func (l *Log) StoredSegment(_ context.Context, name string, size int64) (body io.ReadCloser, packed bool, err error) {
	f, err := l.openSegment(name)
	if err != nil {
		return nil, false, err
	}
	if stored, size, ok := eventlog.Stored(f); ok {
		return section{io.NewSectionReader(stored, 0, size), f}, true, nil
	}
	return section{io.NewSectionReader(f, 0, size), f}, false, nil
}

func (l *Log) openSegment(name string) (vfs.File, error) {
	f, err := l.fs.Open(l.fs.PathJoin(l.segments, name), vfs.SequentialReadsOption)
	if err != nil {
		return nil, fmt.Errorf("open segment: %w", err)
	}
	return f, nil
}

// section is a part of an open file.
type section struct {
	io.Reader
	io.Closer
}

// Scan returns a scanner over all events.
func (l *Log) Scan() *eventlog.Scanner { return l.log.Scan(1) }

// Close releases the directory, so that the node can start.
func (l *Log) Close() error { return errors.Join(l.log.Close(), l.dir.Close()) }
