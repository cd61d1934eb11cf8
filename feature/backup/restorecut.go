package backup

import (
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"sync"

	"cairn/event"
	eventlog "cairn/log"
)

// A point-in-time restore also copies whole files, and truncates the last one. That is insufficient if later events
// remove payloads of restored events or change the log ID. The new log then needs additional events, which copyEvents
// writes.

// findCut finds the last event to restore. Unlike findEnd it reads only a few footers and one segment.
func (r *restore) findCut() error {
	r.restorePosition = r.manifest.Position
	noTimeLimit := r.until == math.MaxInt64
	if r.Position >= r.restorePosition && noTimeLimit {
		return nil
	}

	// Find the first segment that extends past the restore point, or else the last segment.
	var footerErr error
	segments := r.manifest.Segments
	cut := sort.Search(len(segments)-1, func(i int) bool {
		if segments[i].Last > r.Position || noTimeLimit {
			return segments[i].Last > r.Position
		}
		info, err := eventlog.SealedInfo(r.FromFS, r.path(segments[i]))
		footerErr = errors.Join(footerErr, err)
		return info.LastTime > r.until
	})
	if footerErr != nil {
		return footerErr
	}

	s := segments[cut]
	r.restorePosition = s.Base - 1
	if _, err := r.endIn(s); err != nil {
		return err
	}
	if r.restorePosition > 0 {
		return nil
	}
	return errCopyEvents // the slower event-by-event restore then reports that there is nothing to restore
}

// checkLater verifies the events after the restore point, and returns errCopyEvents if they affect the restored events.
func (r *restore) checkLater(ctx context.Context) error {
	var mu sync.Mutex
	var later []event.Event
	verified := uint64(0)
	laterSegments := slices.DeleteFunc(slices.Clone(r.manifest.Segments), func(s Segment) bool { return s.Last <= r.restorePosition })
	err := each(ctx, laterSegments, func(s Segment) error {
		if _, err := verify(r.FromFS, r.path(s), s); err != nil {
			return err
		}
		var changes []event.Event
		err := eachChange(r.FromFS, r.path(s), s, func(e *event.Event) error {
			if e.Position > r.restorePosition {
				changes = append(changes, ownCopy(e))
			}
			return nil
		})

		mu.Lock()
		defer mu.Unlock()
		later = append(later, changes...)
		verified += s.Last - max(s.Base-1, r.restorePosition)
		r.Progress("verify", verified, r.manifest.Position-r.restorePosition)
		return err
	})
	if err != nil {
		return err
	}

	sort.Slice(later, func(i, j int) bool { return later[i].Position < later[j].Position })
	for i := range later {
		if err := r.revoked.note(&later[i], r.restorePosition); err != nil {
			return err
		}
	}
	changes, err := changesEarlier(append(later, r.laterErasures...), r.restorePosition)
	if changes || err != nil {
		return errCopyEvents
	}
	return nil
}

// changesEarlier reports whether the system events in later change the log ID, or remove payloads at or before position
// last.
func changesEarlier(later []event.Event, last uint64) (bool, error) {
	isRestored := func(position uint64) bool { return position <= last }
	harmless := map[uint64]bool{} // deletions that affect only events after the restore point
	for i := range later {
		e := &later[i]
		switch {
		case e.Type == event.TypeLogRestored:
			return true, nil
		case event.IsErasure(e):
			body, err := event.DecodeErasure(e)
			if err != nil || slices.ContainsFunc(body.Positions, isRestored) {
				return true, err
			}
		case event.IsDeletion(e):
			body, err := event.DecodeDeletion(e)
			if err != nil {
				return true, err
			}
			harmless[e.Position] = !slices.ContainsFunc(body.Streams, func(s event.DeletedStream) bool {
				events, eventsErr := s.Events()
				copies, copiesErr := s.Copies()
				if eventsErr != nil || copiesErr != nil {
					return true
				}
				return slices.ContainsFunc(append(copies, events...), isRestored)
			})
			if slices.ContainsFunc(body.TimerPayloads(), isRestored) {
				harmless[e.Position] = false
			}
		case e.Type == event.TypeDeletionsReleased:
			body, err := event.DecodeRelease(e)
			if err != nil || slices.ContainsFunc(body.Deletions, func(at uint64) bool { return !harmless[at] }) {
				return true, err
			}
		}
	}
	return false, nil
}

// cutLog truncates the new log after the last event to restore, which is in segment s, and returns that event's frame.
// If the frame contains later appends, cutLog rewrites it without them.
func (r *restore) cutLog(dir string, s Segment) (last eventlog.Frame, err error) {
	var shorter eventlog.FrameBuilder
	err = eventlog.Dump(r.FS, r.FS.PathJoin(dir, s.Name), func(p eventlog.Piece) error {
		if p.Frame != nil {
			last = *p.Frame
			shorter.Reset(last.Index, last.Term, last.First, last.Time)
		}
		if p.Record == nil {
			return p.Damage
		}
		e := &p.Record.Event
		switch {
		case last.Last <= r.restorePosition: // the whole frame is restored, so it is not rewritten
		case e.Erased:
			shorter.AddErased(p.Record)
		case shorter.Add(e, p.Record.Salt) != eventlog.Leaf(p.Record.Header):
			return errCopyEvents // the event-by-event restore then reports that this release is too old to re-encode the event
		}
		if p.Record.Event.Position == r.restorePosition {
			return errEnough
		}
		return nil
	})
	switch {
	case err != nil && !errors.Is(err, errEnough):
		return last, err
	case err == nil, last.Last > r.restorePosition && last.First == 1:
		return last, errCopyEvents
	case s.Last == r.restorePosition:
		return last, nil
	}

	through := r.restorePosition
	if last.Last > r.restorePosition {
		through = last.First - 1
	}
	log, err := eventlog.Open(eventlog.Options{FS: r.FS, Dir: dir, Through: through})
	if err != nil {
		return last, err
	}
	err = log.Cut()
	if err != nil || through >= r.restorePosition {
		return last, errors.Join(err, log.Close())
	}

	// The cut removed the whole last frame, so append the part of it that is restored.
	if err := log.Append(&shorter); err != nil {
		return last, errors.Join(err, log.Close())
	}
	err = log.Sync(r.restorePosition)
	return last, errors.Join(err, log.Close())
}
