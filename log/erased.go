package eventlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// An erasure removes an event's payload in two steps. Hide makes readers omit the payload immediately. Later, Wipe
// overwrites the salt and payload with zeros and updates the payload CRC. A record counts as wiped if its salt and
// payload are zero and do not match the digest in its header, so a file can be verified without external information.
//
// A segment is one file of the log. It is sealed once it is full, and may then be packed (compressed). A payload is torn if
// a crash has interrupted its overwriting.
//
// Package removal drives the wipe. It also clears the other copies of the payload: read model rows, the Raft log
// and old snapshots.
//
// The ERASED file in the segment directory records the progress:
//
//	0       8         12        20      24          24+8n
//	+-------+---------+---------+-------+-----------+-----+
//	| magic | version | through | count | positions | CRC |
//	| 8     | u32     | u64     | u32   | n × u64   | u32 |
//	+-------+---------+---------+-------+-----------+-----+
//	through: the last value passed to RecordWiped. positions: events whose payloads are
//	being overwritten and may hold arbitrary bytes. CRC: covers all preceding bytes.
//
// If the file is missing, no erasure counts as complete, and all erased payloads are checked again.
const (
	ErasedName       = "ERASED"
	erasedMagic      = "cairnera"
	erasedVersion    = 1
	erasedHeaderSize = 24

	erasedVersionOffset = 8
	erasedThroughOffset = 12
	erasedCountOffset   = 20
	erasedPositionSize  = 8
)

// Erased reports whether the payload at a position is erased. A nil Erased means that no payload is.
type Erased func(position uint64) bool

func (e Erased) includes(position uint64) bool { return e != nil && e(position) }

// stripPayload removes the payload from an event in memory.
func stripPayload(e *event.Event) {
	e.Erased = true
	e.Data = nil
	e.Meta = nil
	if e.ContentType == "" {
		e.Data = []byte("null")
	}
}

// Hide sets the predicate that selects which events are returned without their payloads. erased must be safe for
// concurrent use.
func (l *Log) Hide(erased Erased) { l.hidden.Store(&erased) }

// isErased reports whether a payload is hidden by Hide or was left partially overwritten by a crash.
func (l *Log) isErased(position uint64) bool {
	if e := l.hidden.Load(); e != nil && e.includes(position) {
		return true
	}
	return l.progressAtOpen.isInProgress(position)
}

// wipeProgress is the decoded ERASED file, which records the progress of overwriting erased payloads.
type wipeProgress struct {
	wipedPosition uint64   // the erasures up to this position have been wiped
	inProgress    []uint64 // events whose payloads are being overwritten, in ascending order
}

func (w *wipeProgress) isInProgress(position uint64) bool {
	if w == nil {
		return false
	}
	_, found := slices.BinarySearch(w.inProgress, position)
	return found
}

func (w *wipeProgress) encode() []byte {
	b := append(make([]byte, 0, erasedHeaderSize+erasedPositionSize*len(w.inProgress)+crc32.Size), erasedMagic...)
	b = binary.LittleEndian.AppendUint32(b, erasedVersion)
	b = binary.LittleEndian.AppendUint64(b, w.wipedPosition)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(w.inProgress)))
	for _, p := range w.inProgress {
		b = binary.LittleEndian.AppendUint64(b, p)
	}
	return binary.LittleEndian.AppendUint32(b, crc(0, b))
}

func decodeWipeProgress(b []byte) (*wipeProgress, error) {
	crcOffset := len(b) - crc32.Size
	switch {
	case crcOffset < erasedHeaderSize || string(b[:len(erasedMagic)]) != erasedMagic:
		return nil, formatError("not an ERASED file")
	case binary.LittleEndian.Uint32(b[crcOffset:]) != crc(0, b[:crcOffset]):
		return nil, formatError("CRC of the ERASED file does not match")
	}
	if v := binary.LittleEndian.Uint32(b[erasedVersionOffset:]); v != erasedVersion {
		return nil, fmt.Errorf("ERASED file version %d: %w", v, ErrFormat)
	}
	w := &wipeProgress{wipedPosition: binary.LittleEndian.Uint64(b[erasedThroughOffset:])}
	if uint64(crcOffset-erasedHeaderSize) != erasedPositionSize*uint64(binary.LittleEndian.Uint32(b[erasedCountOffset:])) {
		return nil, formatError("position list of the ERASED file has the wrong length")
	}
	for offset := erasedHeaderSize; offset < crcOffset; offset += erasedPositionSize {
		w.inProgress = append(w.inProgress, binary.LittleEndian.Uint64(b[offset:]))
	}
	return w, nil
}

// readWipeProgress reads the ERASED file in d. A corrupt file yields a *CorruptError and cannot be ignored, because it may
// list partially overwritten payloads.
func readWipeProgress(d directory) (*wipeProgress, error) {
	path := d.join(ErasedName)
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &wipeProgress{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b := make([]byte, info.Size())
	if err := readFull(f, b, 0); err != nil {
		return nil, corrupt(path, 0, err)
	}
	w, err := decodeWipeProgress(b)
	return w, corrupt(path, 0, err)
}

// tornPayloadsNextTo returns a predicate for the payloads that a crash left partially overwritten, according to the ERASED
// file next to path.
func tornPayloadsNextTo(fs vfs.FS, path string) (Erased, error) {
	w, err := readWipeProgress(directory{fs, fs.PathDir(path)})
	switch {
	case Lost(err) || errors.Is(err, ErrFormat):
		return nil, nil // Open reports the error
	case err != nil:
		return nil, err // without the list, a torn payload would be taken for damage
	}
	return w.isInProgress, nil
}

// ResetWipeProgress writes the ERASED file in directory to, for segments taken from directory from (which may be the same). It
// resets the wipe progress to zero but keeps the list of payloads that a crash left partially overwritten.
func ResetWipeProgress(fs vfs.FS, from, to string) error {
	w, err := readWipeProgress(directory{fs, from})
	if err != nil {
		return err
	}
	nothingToCopy := len(w.inProgress) == 0 || from == to
	if w.wipedPosition == 0 && nothingToCopy {
		return nil
	}
	return (&wipeProgress{inProgress: w.inProgress}).write(directory{fs, to})
}

func (w *wipeProgress) write(d directory) error {
	err := d.replace(ErasedName, func(f vfs.File) error {
		_, err := f.Write(w.encode())
		return err
	})
	if err != nil {
		return err
	}
	return d.sync()
}

// WipedPosition returns the wipe progress last recorded by RecordWiped, or 0 if files that may contain erased payloads were added
// since.
func (l *Log) WipedPosition() uint64 {
	l.wipeProgressMu.Lock()
	defer l.wipeProgressMu.Unlock()
	return l.wipeProgress.wipedPosition
}

// RecordWiped durably records that the payloads of all erasures up to and including through have been overwritten.
func (l *Log) RecordWiped(through uint64) error {
	return l.updateWipeProgress(func(w *wipeProgress) { w.wipedPosition = through })
}

// recordWipeInProgress records which payloads are being overwritten.
func (l *Log) recordWipeInProgress(positions []uint64) error {
	return l.updateWipeProgress(func(w *wipeProgress) { w.inProgress = positions })
}

// updateWipeProgress applies change to the wipe progress and durably rewrites the ERASED file.
func (l *Log) updateWipeProgress(change func(*wipeProgress)) error {
	l.wipeProgressMu.Lock()
	defer l.wipeProgressMu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	next := l.wipeProgress
	change(&next)
	if err := next.write(l.dir); err != nil {
		return l.poison(fmt.Errorf("record erasure progress: %w", err))
	}
	l.wipeProgress = next
	return nil
}

// Wipe durably removes the payloads and salts of the events at positions. The positions must be ascending, and the events
// must be synced and already hidden by Hide. Payloads are overwritten in place. If a crash interrupts that, the recovery at
// the next start (Cut) completes it. Packed segments are rewritten without the payloads instead. Wipe may run concurrently
// with reads and appends. If segments are corrupt, it wipes the others and then returns a *CorruptError for each.
func (l *Log) Wipe(positions []uint64) error {
	l.rewrites.lock() // interrupts a slow rewrite, and then locks l.rewrites.files
	defer l.rewrites.files.Unlock()
	// Rewrite the packed segments first, and collect the positions in the others.
	var inPlace []uint64
	var corruptErr error
	for inSegment := range l.bySegment(positions) {
		pending, err := l.findUnwiped(context.Background(), inSegment, nil)
		packed := false
		if err == nil {
			packed, err = l.wipePacked(pending)
		}
		switch {
		case errors.As(err, new(*CorruptError)):
			corruptErr = errors.Join(corruptErr, err)
		case err != nil:
			return err
		case !packed:
			inPlace = append(inPlace, pending...)
		}
	}
	if len(inPlace) == 0 {
		return corruptErr
	}

	// Record the positions first, so that a payload that a crash leaves half overwritten is not taken for corruption.
	if err := l.recordWipeInProgress(inPlace); err != nil {
		return err
	}
	if err := l.overwrite(inPlace); err != nil {
		return l.poison(err)
	}
	return errors.Join(l.recordWipeInProgress(nil), corruptErr)
}

// WipeSlowly is a rate-limited Wipe for payloads whose removal is not urgent, such as those of deleted streams. It also
// packs the sealed segments that it touches. If Wipe or Replace interrupts it, it returns ErrInterrupted and some payloads
// remain.
func (l *Log) WipeSlowly(ctx context.Context, positions []uint64, pace Pace) error {
	for inSegment := range l.bySegment(positions) {
		pending, err := l.findUnwiped(ctx, inSegment, pace)
		if err != nil {
			return err
		}
		if len(pending) == 0 {
			continue
		}
		l.mu.RLock()
		seg := *l.findLocked(pending[0])
		l.mu.RUnlock()
		// Packing a sealed and fully synced segment drops the payloads too. If the segment cannot be packed yet, or packing
		// would save too little (errNotWorth), overwrite them in place.
		err = errNotWorth
		if seg.sealed && seg.synced == seg.size {
			_, err = l.pack(ctx, SegmentName(seg.base), pending, pace)
		}
		if errors.Is(err, errNotWorth) {
			err = l.Wipe(pending)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bySegment splits ascending positions into one slice per segment.
func (l *Log) bySegment(positions []uint64) iter.Seq[[]uint64] {
	return func(yield func([]uint64) bool) {
		for len(positions) > 0 {
			n := 1
			l.mu.RLock()
			for s := l.findLocked(positions[0]); s != nil && n < len(positions) && s.has(positions[n]); {
				n++
			}
			l.mu.RUnlock()
			if !yield(positions[:n]) {
				return
			}
			positions = positions[n:]
		}
	}
}

// wipePacked rewrites a packed segment without the payloads at positions, which must all be in that segment. It returns
// false if the segment is not packed. The caller must hold l.rewrites.
func (l *Log) wipePacked(positions []uint64) (packed bool, err error) {
	if len(positions) == 0 {
		return false, nil
	}
	l.mu.RLock()
	s := *l.findLocked(positions[0])
	l.mu.RUnlock()
	if !s.sealed || s.codec == codecNone {
		return false, nil
	}
	_, err = l.repack(context.Background(), s, positions, nil, math.MaxInt64)
	return true, err
}

// findUnwiped returns the positions whose payloads are not yet fully zeroed. A nil pace disables rate limiting.
func (l *Log) findUnwiped(ctx context.Context, positions []uint64, pace Pace) (pending []uint64, err error) {
	for _, position := range positions {
		location, err := l.locate(position)
		var record rawRecord
		if err == nil {
			record, err = l.recordAt(make([]byte, location.end-location.off), location, position)
		}
		if err != nil {
			return nil, fmt.Errorf("wipe position %d: %w", position, err)
		}
		if record.torn || !isZero(record.salted) { // salted is the salt followed by the payload
			pending = append(pending, position)
		}
		if pace != nil {
			if err := pace(ctx, len(record.salted)); err != nil {
				return nil, err
			}
		}
	}
	return pending, nil
}

// overwrite zeroes the payloads at positions and syncs each affected file.
func (l *Log) overwrite(positions []uint64) error {
	for inSegment := range l.bySegment(positions) {
		packed, err := l.wipePacked(inSegment) // a segment copied from another node may be packed
		if err == nil && !packed {
			err = l.overwriteInSegment(inSegment)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// overwriteInSegment zeroes payloads in place and syncs the file. All positions must be in one segment.
func (l *Log) overwriteInSegment(positions []uint64) (err error) {
	location, err := l.locate(positions[0])
	if err != nil {
		return fmt.Errorf("wipe position %d: %w", positions[0], err)
	}
	f, err := l.dir.open(SegmentName(location.base))
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			err = fmt.Errorf("wipe %s: %w", SegmentName(location.base), err)
		}
	}()
	for _, position := range positions {
		header, recordSize, location, err := l.readHead(position)
		if err != nil {
			return fmt.Errorf("position %d: %w", position, err)
		}
		// The record's header stays. It is followed by the payload's CRC, the salt and the payload, so write the CRC of
		// zeros and then the zeros.
		payloadOffset := leadSize + int64(len(header))
		b := make([]byte, recordSize-payloadOffset)
		binary.LittleEndian.PutUint32(b, crc(0, b[crc32.Size:]))
		n, err := f.WriteAt(b, location.off+payloadOffset)
		if err == nil && n < len(b) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return fmt.Errorf("position %d: %w", position, err)
		}
	}
	l.mu.Lock()
	l.findLocked(positions[0]).dense = false // the zeros may make compression worthwhile
	l.mu.Unlock()
	return f.Sync()
}

// finishWipe zeroes the payloads that a crash left partially overwritten. It is part of the recovery (Cut).
func (l *Log) finishWipe() error {
	if len(l.progressAtOpen.inProgress) == 0 {
		return nil
	}
	if err := l.overwrite(l.progressAtOpen.inProgress); err != nil { // these events were durable, so Cut has kept them
		return err
	}
	return l.recordWipeInProgress(nil)
}

// ScanStored is like Scan but also returns erased payloads that have not been overwritten yet. It is for projections
// that must compute the same result as before the erasure.
func (l *Log) ScanStored(from uint64) *Scanner {
	s := l.Scan(from)
	s.stored = true
	return s
}
