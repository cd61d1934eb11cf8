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
// feature/removal/eraser.go calls both. It also clears the other copies of the payload: read model rows, the Raft log
// and old snapshots.
//
// The ERASED file in the segment directory records the progress:
//
//	0       8         12        20      24          24+8n
//	+-------+---------+---------+-------+-----------+-----+
//	| magic | version | through | count | positions | CRC |
//	| 8     | u32     | u64     | u32   | n × u64   | u32 |
//	+-------+---------+---------+-------+-----------+-----+
//	through: the last value passed to NoteWiped. positions: events whose payloads are
//	being overwritten and may hold arbitrary bytes. CRC: covers all preceding bytes.
//
// If the file is missing, no erasure counts as complete, and all erased payloads are checked again.
const (
	ErasedName    = "ERASED"
	erasedMagic   = "cairnera"
	erasedVersion = 1
	erasedHead    = 24

	erasedVersionOffset = 8
	erasedThroughOffset = 12
	erasedCountOffset   = 20
	erasedPositionSize  = 8
)

// Erased reports whether the payload at a position is erased. A nil Erased means that no payload is.
type Erased func(position uint64) bool

func (e Erased) at(position uint64) bool { return e != nil && e(position) }

// hide removes the payload from an event in memory.
func hide(e *event.Event) {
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
	if e := l.hidden.Load(); e != nil && e.at(position) {
		return true
	}
	return l.torn.at(position)
}

// wiping is the decoded ERASED file, which records the progress of overwriting erased payloads.
type wiping struct {
	through   uint64
	positions []uint64 // events whose payloads are being overwritten, in ascending order
}

func (w *wiping) at(position uint64) bool {
	if w == nil {
		return false
	}
	_, found := slices.BinarySearch(w.positions, position)
	return found
}

func (w *wiping) encode() []byte {
	b := append(make([]byte, 0, erasedHead+erasedPositionSize*len(w.positions)+crc32.Size), erasedMagic...)
	b = binary.LittleEndian.AppendUint32(b, erasedVersion)
	b = binary.LittleEndian.AppendUint64(b, w.through)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(w.positions)))
	for _, p := range w.positions {
		b = binary.LittleEndian.AppendUint64(b, p)
	}
	return binary.LittleEndian.AppendUint32(b, crc(0, b))
}

func decodeWiping(b []byte) (*wiping, error) {
	end := len(b) - crc32.Size
	switch {
	case end < erasedHead || string(b[:len(erasedMagic)]) != erasedMagic:
		return nil, formatError("not an ERASED file")
	case binary.LittleEndian.Uint32(b[end:]) != crc(0, b[:end]):
		return nil, formatError("CRC of the ERASED file does not match")
	}
	if v := binary.LittleEndian.Uint32(b[erasedVersionOffset:]); v != erasedVersion {
		return nil, fmt.Errorf("ERASED file version %d: %w", v, ErrFormat)
	}
	w := &wiping{through: binary.LittleEndian.Uint64(b[erasedThroughOffset:])}
	if uint64(end-erasedHead) != erasedPositionSize*uint64(binary.LittleEndian.Uint32(b[erasedCountOffset:])) {
		return nil, formatError("position list of the ERASED file has the wrong length")
	}
	for at := erasedHead; at < end; at += erasedPositionSize {
		w.positions = append(w.positions, binary.LittleEndian.Uint64(b[at:]))
	}
	return w, nil
}

// readWiping reads the ERASED file in d. A corrupt file yields a *CorruptError and cannot be ignored, because it may
// list partially overwritten payloads.
func readWiping(d directory) (*wiping, error) {
	path := d.join(ErasedName)
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &wiping{}, nil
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
	w, err := decodeWiping(b)
	return w, corrupt(path, 0, err)
}

// tornIn returns a predicate for the payloads that a crash left partially overwritten, according to the ERASED file
// next to path.
func tornIn(fs vfs.FS, path string) Erased {
	w, err := readWiping(directory{fs, fs.PathDir(path)})
	if err != nil || len(w.positions) == 0 {
		return nil // Open reports the error
	}
	return w.at
}

// CarryTorn writes the ERASED file in directory to, for segments taken from directory from (which may be the same). It
// resets the wipe progress to zero but keeps the list of payloads that a crash left partially overwritten.
func CarryTorn(fs vfs.FS, from, to string) error {
	w, err := readWiping(directory{fs, from})
	if err != nil {
		return err
	}
	nothingToCopy := len(w.positions) == 0 || from == to
	if w.through == 0 && nothingToCopy {
		return nil
	}
	return (&wiping{positions: w.positions}).write(directory{fs, to})
}

func (w *wiping) write(d directory) error {
	err := d.replace(ErasedName, func(f vfs.File) error {
		_, err := f.Write(w.encode())
		return err
	})
	if err != nil {
		return err
	}
	return d.sync()
}

// Wiped returns the wipe progress last recorded by NoteWiped, or 0 if files that may contain erased payloads were added
// since.
func (l *Log) Wiped() uint64 {
	l.wipes.Lock()
	defer l.wipes.Unlock()
	return l.noted.through
}

// NoteWiped durably records that the payloads of all erasures up to and including through have been overwritten.
func (l *Log) NoteWiped(through uint64) error {
	return l.note(func(w *wiping) { w.through = through })
}

// noteWiping records which payloads are being overwritten.
func (l *Log) noteWiping(positions []uint64) error {
	return l.note(func(w *wiping) { w.positions = positions })
}

// note applies change to the wipe progress and durably rewrites the ERASED file.
func (l *Log) note(change func(*wiping)) error {
	l.wipes.Lock()
	defer l.wipes.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	next := l.noted
	change(&next)
	if err := next.write(l.dir); err != nil {
		return l.poison(fmt.Errorf("record erasure progress: %w", err))
	}
	l.noted = next
	return nil
}

// Wipe durably removes the payloads and salts of the events at positions. The positions must be ascending, and the
// events must be synced and already hidden by Hide. Payloads are overwritten in place; if a crash interrupts that, Cut
// completes it. Packed (compressed) segments are rewritten without the payloads instead. Wipe may run concurrently with
// reads and appends. If segments are corrupt, it wipes the others and then returns a *CorruptError for each.
func (l *Log) Wipe(positions []uint64) error {
	l.rewrites.lock()
	defer l.rewrites.files.Unlock()
	var inPlace []uint64
	var corruptErr error
	for inSegment := range l.bySegment(positions) {
		pending, err := l.unwiped(context.Background(), inSegment, nil)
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
	if err := l.noteWiping(inPlace); err != nil {
		return err
	}
	if err := l.overwrite(inPlace); err != nil {
		return l.poison(err)
	}
	return errors.Join(l.noteWiping(nil), corruptErr)
}

// WipeSlowly is a rate-limited Wipe for payloads whose removal is not urgent, such as those of deleted streams. It also
// compresses the sealed segments that it touches. If Wipe or Replace interrupts it, it returns ErrInterrupted and some
// payloads remain.
func (l *Log) WipeSlowly(ctx context.Context, positions []uint64, pace Pace) error {
	for inSegment := range l.bySegment(positions) {
		pending, err := l.unwiped(ctx, inSegment, pace)
		if err != nil {
			return err
		}
		if len(pending) == 0 {
			continue
		}
		l.mu.RLock()
		s := *l.findLocked(pending[0])
		l.mu.RUnlock()
		err = errNotWorth // a segment that cannot be compressed yet falls back to Wipe
		if s.sealed && s.synced == s.size {
			_, err = l.pack(ctx, SegmentName(s.base), pending, pace)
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

// unwiped returns the positions whose payloads are not yet fully zeroed. A nil pace disables rate limiting.
func (l *Log) unwiped(ctx context.Context, positions []uint64, pace Pace) (pending []uint64, err error) {
	for _, p := range positions {
		x, err := l.locate(p)
		var r rawRecord
		if err == nil {
			r, err = l.recordAt(make([]byte, x.end-x.off), x, p)
		}
		if err != nil {
			return nil, fmt.Errorf("wipe position %d: %w", p, err)
		}
		if r.torn || !isZero(r.salted) {
			pending = append(pending, p)
		}
		if pace != nil {
			if err := pace(ctx, len(r.salted)); err != nil {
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
			err = l.overwriteIn(inSegment)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// overwriteIn zeroes payloads in place and syncs the file. All positions must be in one segment.
func (l *Log) overwriteIn(positions []uint64) (err error) {
	x, err := l.locate(positions[0])
	if err != nil {
		return fmt.Errorf("wipe position %d: %w", positions[0], err)
	}
	f, err := l.dir.open(SegmentName(x.base))
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			err = fmt.Errorf("wipe %s: %w", SegmentName(x.base), err)
		}
	}()
	for _, p := range positions {
		header, size, x, err := l.readHead(p)
		if err != nil {
			return fmt.Errorf("position %d: %w", p, err)
		}
		at := leadSize + int64(len(header))
		b := make([]byte, size-at)
		binary.LittleEndian.PutUint32(b, crc(0, b[crc32.Size:]))
		n, err := f.WriteAt(b, x.off+at)
		if err == nil && n < len(b) {
			err = io.ErrShortWrite
		}
		if err != nil {
			return fmt.Errorf("position %d: %w", p, err)
		}
	}
	l.mu.Lock()
	l.findLocked(positions[0]).dense = false // the zeros may make compression worthwhile
	l.mu.Unlock()
	return f.Sync()
}

// finishWipe zeroes the payloads that a crash left partially overwritten.
func (l *Log) finishWipe() error {
	if len(l.torn.positions) == 0 {
		return nil
	}
	if err := l.overwrite(l.torn.positions); err != nil { // these events were durable, so Cut has kept them
		return err
	}
	return l.noteWiping(nil)
}

// ScanStored is like Scan but also returns erased payloads that have not been overwritten yet. It is for projections
// that must compute the same result as before the erasure.
func (l *Log) ScanStored(from uint64) *Scanner {
	s := l.Scan(from)
	s.stored = true
	return s
}
