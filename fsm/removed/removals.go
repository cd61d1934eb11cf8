package removed

import (
	"cmp"
	"errors"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Removals combines the erased and the deleted events as of one position. It is immutable, and its zero value is empty.
//
// Both kinds of removal take the same steps: an event hides the data, the leader appends a wipe permit
// (feature/removal/permit.go), and each node wipes the payloads from its files (fsm/storagewipe.go). They are separate sets
// because projections treat them differently:
//
//   - An erased event is removed from all rows. Its payload is hidden immediately, and may be wiped once the projections
//     have been rebuilt without it. A rebuild covers all earlier erasures, so erasures get their permits in order.
//   - A deleted event keeps its effect on existing rows. Its payload stays available to projections until the permit, which
//     waits until the log holds a copy of the fields that they read (fsm/fold/extracts.go). That may never happen, so each
//     deletion needs its own permit.
type Removals struct {
	Erasures  *Erasures  // nil if nothing is erased
	Deletions *Deletions // nil if nothing is deleted
}

// IsPayloadHidden reports whether the payload at a position must be treated as removed, even if it is still on disk. Pass it to
// eventlog.Log.Hide.
func (r Removals) IsPayloadHidden(position uint64) bool {
	return r.Erasures.Erased(position) || r.Deletions.IsWipeable(position) || r.Deletions.IsDeletedTimerCopy(position)
}

// ChangesPayloadAccess reports whether e is an erasure, or a wipe permit for erased or deleted payloads.
func ChangesPayloadAccess(e *event.Event) bool {
	return e.Stream == event.StreamErasures || IsDeletionPermit(e)
}

// IsDeletionPermit reports whether e permits wiping the payloads of deleted events. The stored type calls that a "release".
func IsDeletionPermit(e *event.Event) bool {
	return e.Stream == event.StreamDeletions && e.Type == event.TypeDeletionsReleased
}

// ReadRemovals reads the removals from the log of a stopped node or from a copy of a log. If the log is corrupt, it
// returns the readable removals and an *eventlog.CorruptError.
func ReadRemovals(log *eventlog.Log) (r Removals, err error) {
	var firstErr error // the scan continues after an error, because a permit may refer to a corrupt deletion event
	err = log.EachOf([]string{event.StreamErasures, event.StreamDeletions}, func(e *event.Event) (err error) {
		next := r
		switch {
		case e.Stream == event.StreamErasures:
			next.Erasures, err = r.Erasures.With(e)
		case event.IsDeletion(e):
			next.Deletions, err = r.Deletions.With(e)
		case IsDeletionPermit(e):
			next.Deletions, err = r.Deletions.WithPermit(log, e)
		}
		firstErr = cmp.Or(firstErr, err)
		if err == nil {
			r = next
		}
		return nil
	})
	return r, errors.Join(err, firstErr)
}

// AddRemovedPositions returns events plus the positions of the payloads that e removes. An erasure lists them directly. A
// wipe permit for deletions lists deletion events, which are read from log. Any other event adds nothing.
func AddRemovedPositions(events *positions.Set, log *eventlog.Log, e *event.Event) (*positions.Set, error) {
	if event.IsErasure(e) {
		body, err := event.DecodeErasure(e)
		if err != nil {
			return nil, err
		}
		return events.With(body.Positions), nil
	}
	err := EachPermittedDeletion(log, e, func(deletion *event.StreamsDeleted) error {
		permitted, err := PayloadPositionsOf(deletion)
		events = events.With(permitted)
		return err
	})
	return events, err
}

// EachPermittedDeletion calls visit for each deletion that the wipe permit e lists. It does nothing for any other event.
func EachPermittedDeletion(log eventReader, e *event.Event, visit func(*event.StreamsDeleted) error) error {
	if !IsDeletionPermit(e) {
		return nil
	}
	body, err := event.DecodeRelease(e)
	if err != nil {
		return err
	}
	for _, position := range body.Deletions {
		deletion, err := ReadDeletion(log, position)
		if err != nil {
			return err
		}
		if err := visit(deletion); err != nil {
			return err
		}
	}
	return nil
}

// eventReader reads the event at a position. It is an *eventlog.Log.
type eventReader interface {
	Read(position uint64) (event.Event, error)
}

// ReadDeletion reads the deletion at a position.
func ReadDeletion(log eventReader, position uint64) (*event.StreamsDeleted, error) {
	e, err := log.Read(position)
	if err != nil {
		return nil, err
	}
	return event.DecodeDeletion(&e)
}
