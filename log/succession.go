package eventlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
)

// 'cairn recover' gives a log a new ID without rewriting its sealed segments, so the segments of one log can have
// different IDs. A segment whose ID differs from its predecessor's starts with a TypeLogRestored event that records
// both IDs.

// Succeed seals the active segment and changes the log ID. The next frame starts a segment with the new ID. Its first
// event must be the TypeLogRestored event that records both IDs, or the log cannot be reopened.
func (l *Log) Succeed(id LogID) error {
	if err := l.writable(); err != nil {
		return err
	}
	switch {
	case l.todo != nil:
		return ErrNotCut
	case l.identity.Load() == nil:
		return ErrNotCreated
	}
	if l.active != nil {
		if err := l.seal(); err != nil {
			return l.poison(fmt.Errorf("seal the log at position %d: %w", l.Last(), err))
		}
	}
	h := *l.identity.Load()
	h.logID = id
	l.identity.Store(&h)
	return nil
}

// LogOf returns the log id in a segment's header. After 'cairn recover' the segments of one log
// have different ids.
func LogOf(fs vfs.FS, path string) (LogID, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return LogID{}, err
	}
	return f.header.logID, f.Close()
}

// follows checks that f belongs to the same log as the previous segment, whose header is before. The log IDs must
// match, or f's first event must record the change of ID. It returns f's header. The base field is 0 in both headers.
func (f *file) follows(before *segmentHeader) (*segmentHeader, error) {
	h := f.header
	h.base = 0
	switch {
	case before == nil:
		return &h, nil
	case *before == h:
		return before, nil
	}
	mismatchErr := f.corrupt(0, formatError("log id or segment size differs from the previous segment"))
	if h.segmentSize != before.segmentSize {
		return nil, mismatchErr
	}
	reader := f.frames(f.size)
	defer reader.release()
	err := reader.enter()
	if err != nil {
		return nil, f.corrupt(segmentHeaderSize, err)
	}
	record, err := reader.record()
	if err != nil {
		return nil, f.corrupt(segmentHeaderSize, err)
	}
	var first event.Event
	err = new(decoder).record(record, &first)
	if err != nil {
		return nil, f.corrupt(segmentHeaderSize, err)
	}
	if !recordsSuccession(&first, before.logID, h.logID) {
		return nil, mismatchErr
	}
	return &h, nil
}

// recordsSuccession reports whether e records that the log ID changed from oldID to newID.
func recordsSuccession(e *event.Event, oldID, newID LogID) bool {
	if e.Stream != event.StreamLog || e.Type != event.TypeLogRestored {
		return false
	}
	var restored event.LogRestored
	if err := json.Unmarshal(e.Data, &restored); err != nil {
		return false
	}
	return restored.From == uuid.UUID(oldID).String() && restored.LogID == uuid.UUID(newID).String()
}

// Relabel copies a sealed segment with a different log ID and a recomputed hash, verifying all frames. It syncs the
// copy, but the caller must sync the directory.
func Relabel(fs vfs.FS, from, to string, id LogID) error {
	f, err := openSegment(fs, from)
	if err != nil {
		return err
	}
	defer f.Close()
	old, err := f.trailer()
	if err != nil {
		return err
	}
	f.header.logID = id
	head := f.header.encode()
	checked := newCheckedPart(f)
	if err := checked.extend(f, old.footer, math.MaxUint64, new(decoder)); err != nil {
		return err
	}
	copied, err := fs.Create(to, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("create %s: %w", to, err)
	}
	buf := make([]byte, min(chunkSize, checked.end))
	for _, part := range []io.Reader{
		bytes.NewReader(head[:]),
		io.NewSectionReader(f, segmentHeaderSize, checked.end-segmentHeaderSize),
		bytes.NewReader(checked.footer()),
	} {
		if _, err = io.CopyBuffer(copied, part, buf); err != nil {
			break
		}
	}
	if err == nil {
		err = copied.Sync()
	}
	if err = errors.Join(err, copied.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}
	return nil
}
