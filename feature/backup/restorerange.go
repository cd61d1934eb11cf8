package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/event"
	"cairn/feature/archive"
	eventlog "cairn/log"
)

// A restore may end in the middle of a segment, and what follows may be damaged, even in the same
// frame. So that segment is read record by record. Each record has its own checksums.

// findEnd finds the last event to restore, which must be the last of its append, and verifies all events up to it.
// Later corruption is recorded but is not an error.
func (r *restore) findEnd(ctx context.Context) error {
	ended := false
	for _, s := range r.manifest.Segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		path := r.path(s)
		verified, err := verify(r.FromFS, path, s)
		if err != nil && !archive.IsDamage(err) && !errors.Is(err, eventlog.ErrFormat) {
			return unreadable(err)
		}
		if err != nil {
			r.noteDamage(path, r.explain(s, err))
		}

		ended = ended || s.Base > r.Position
		switch {
		case ended: // segments after the restore point are only verified
		case err == nil && s.Last <= r.Position && verified.Time <= r.until:
			r.restorePosition = s.Last
			r.lastTime = verified.Time
		case err != nil && verified.Hash != [32]byte{}: // intact, but not the segment that was backed up
			return r.damageBefore(err)
		default:
			ended, err = r.endIn(s)
			if err != nil {
				return r.damageBefore(r.explain(s, err))
			}
		}
		r.Progress("verify", s.Last, r.manifest.Position)
	}
	if r.restorePosition == 0 {
		return fmt.Errorf("restore %s: all events of the backup are newer: nothing would be restored", r.From)
	}
	return nil
}

// openEnd reports whether the cluster may have acknowledged events before the requested restore point that the backup
// lacks. It also returns the time up to which the backup is known to be complete. A clean shutdown proves nothing,
// because the cluster may have restarted without its archive.
func (r *restore) openEnd() (until int64, open bool) {
	// If the backup has an event after the restore point, nothing before that point is missing. The exception is an event that records
	// an earlier restore. It was written by a new cluster, so the old cluster may have acknowledged further events that it never
	// archived.
	replaced := slices.ContainsFunc(r.logStreamEvents, func(e event.Event) bool { return e.Position == r.restorePosition+1 && e.Type == event.TypeLogRestored })
	continuesPast := r.restorePosition < r.manifest.Position && !replaced
	if r.wanted == r.restorePosition || continuesPast {
		return 0, false
	}

	until = r.lastTime
	if r.survey != nil {
		for _, log := range r.survey.Logs {
			endsHere := log.Stored == r.restorePosition && (log == r.chosen || r.survey.Common(r.chosen, log) == r.restorePosition)
			if endsHere && log.Complete.After(time.Unix(0, until)) {
				until = log.Complete.UnixNano()
			}
		}
	}
	return until, until < r.until
}

// unreadable wraps an I/O error to make clear that the file is not necessarily corrupt.
func unreadable(err error) error {
	return fmt.Errorf("the backup can't be read at the moment, which does not mean that it is damaged: %w", err)
}

// explain makes a corruption error name the archived file at fault, if s is the last segment, which is assembled from several files.
func (r *restore) explain(s Segment, err error) error {
	from, archived := r.FromFS.(*archive.Dir)
	isPutTogether := archived && s.Base > from.Sealed
	if isPutTogether && from.Damage != nil && archive.IsDamage(err) {
		return from.Damage
	}
	return err
}

// noteDamage records a finding for a corrupt file, unless the file already has one.
func (r *restore) noteDamage(path string, err error) {
	if damage, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		path = damage.File
	}
	if !slices.ContainsFunc(r.damaged, func(f Finding) bool { return f.File == path }) {
		r.damaged = append(r.damaged, finding(path, err))
	}
}

// DamagedError means that requested events are corrupt or missing.
type DamagedError struct {
	Cause    error
	Position uint64 // last restorable position, or 0 if there is none
	Name     string // name of the log, if its location has several; see Find
}

// Error describes the corruption and the last restorable position.
func (e *DamagedError) Error() string {
	if e.Position == 0 {
		return fmt.Sprintf("the backup is damaged: %v", e.Cause)
	}
	text := fmt.Sprintf("the backup is damaged: %v; it can be restored up to position %d, with --at-position %[2]d", e.Cause, e.Position)
	if e.Name != "" {
		text += " --log " + e.Name
	}
	return text
}

func (e *DamagedError) Unwrap() error { return e.Cause }

// damageBefore returns the error for corruption before the restore point, which includes the last position that can be restored.
func (r *restore) damageBefore(err error) error {
	if errors.Is(err, eventlog.ErrFormat) {
		return err
	}
	if !archive.IsDamage(err) {
		return unreadable(err)
	}
	// This log inherited its first segments from an earlier log, and may not have uploaded them yet. Suggest the earlier log's archive,
	// unless the corrupt file belongs to it.
	from, archived := r.FromFS.(*archive.Dir)
	if archived && len(from.Ancestors) > 0 && !inBorrowed(from, err) {
		earlier := from.Ancestors[len(from.Ancestors)-1]
		err = fmt.Errorf("%w; up to position %d the events are also in log %s: if that has an archive, you can restore its directory instead", err, earlier.Position, earlier.Log)
	}

	damaged := &DamagedError{Cause: err, Position: r.restorePosition}
	if r.survey != nil && len(r.survey.Logs) > 1 {
		damaged.Name = r.chosen.Name
	}
	return damaged
}

// inBorrowed reports whether err is corruption in a file that this archive reads from an earlier log's directory. Restoring the earlier
// log instead would then fail on the same file.
func inBorrowed(from *archive.Dir, err error) bool {
	damage, ok := errors.AsType[*eventlog.CorruptError](err)
	return ok && !strings.HasPrefix(damage.File, from.Path())
}

// endIn reads a segment up to the last requested append, and reports whether a later one follows.
func (r *restore) endIn(s Segment) (ended bool, err error) {
	attached := false // the current events set timers atomically with the next append, so the restore must not end between them
	return r.read(s, func(_ *eventlog.Frame, record *eventlog.DumpedRecord) bool {
		e := &record.Event
		if e.AppendPlace == 0 {
			attached = event.IsAttachedTimer(e)
		}
		if e.AppendPlace+1 >= e.AppendSize && !attached {
			r.restorePosition = e.Position
			r.lastTime = e.Time
		}
		return e.Position < r.Position
	})
}

// errEnough stops eventlog.Dump early.
var errEnough = errors.New("enough was read")

// read calls visit for each event of s up to the restore point, in order, until visit returns false. Every visited
// event is intact. Corruption before the restore point is returned as an error.
func (r *restore) read(s Segment, visit func(*eventlog.Frame, *eventlog.DumpedRecord) bool) (ended bool, err error) {
	path := r.path(s)
	nextPosition := s.Base
	var frame eventlog.Frame
	err = eventlog.Dump(r.FromFS, path, func(piece eventlog.Piece) error {
		var damage error
		switch {
		case piece.Header != nil:
			damage = r.checkHeader(s, piece.Header)
		case piece.Damage != nil && piece.Offset == 0 && !errors.Is(piece.Damage, eventlog.ErrFormat): // damage of the file's header does not affect the events
		case piece.Frame != nil:
			frame = *piece.Frame
		case piece.Record != nil:
			e := &piece.Record.Event
			if e.Position != nextPosition || e.Time != frame.Time {
				damage = &eventlog.CorruptError{File: path, Offset: piece.Offset, Reason: "it is not the next event of its frame"}
				break
			}
			nextPosition++
			ended = e.Position > r.Position || e.Time > r.until
			damage = piece.Record.Payload
			if damage == nil && !ended {
				ended = !visit(&frame, piece.Record)
			}
		case piece.Damage != nil:
			damage = piece.Damage
			// The corrupt event's time is unreadable, but all events of a frame have the frame's time. If that is after the restore
			// point, the restore does not need the event.
			ended = frame.Time > r.until
		}
		if ended {
			return errEnough
		}
		if damage != nil {
			return &damageFound{damage}
		}
		return nil
	})

	var found *damageFound
	switch {
	case ended && errors.Is(err, errEnough):
		return true, nil
	case errors.As(err, &found):
		return false, found.damage
	case err == nil && nextPosition <= s.Last:
		return false, &eventlog.CorruptError{File: path, Reason: fmt.Sprintf("it ends before position %d", nextPosition)}
	}
	return false, err
}

// damageFound wraps a corruption error so that eventlog.Dump returns it rather than continuing.
type damageFound struct{ damage error }

func (*damageFound) Error() string { return "damage was found" }

// checkHeader rejects a segment that has the wrong base position or belongs to another log.
func (r *restore) checkHeader(s Segment, h *eventlog.SegmentHeader) error {
	log := uuid.UUID(h.LogID).String()
	if h.Base == s.Base && (log == r.manifest.Log || r.manifest.Format != manifestFormat) { // a recovered log has segments of earlier logs
		return nil
	}
	return &eventlog.CorruptError{File: r.path(s), Reason: fmt.Sprintf("it is the segment of position %d of log %s", h.Base, log)}
}
