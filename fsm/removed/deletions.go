package removed

import (
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Deletions is the set of deleted events, derived from the '$deletions' stream. It is immutable: With returns an updated
// copy. A nil value represents a log without deletions. It uses one bit of memory per event.
//
// An fsm.View omits deleted events from all reads. ID checks and erasures still need them, and use View.WithDeleted. A
// projection omits the events that were deleted before it was defined.
//
// Once no projection needs a deletion's payloads, the leader appends a wipe permit for it, which is stored as a
// "deletions-released" event. The payloads are then wipeable: they are treated as absent, and nodes may remove them from
// their files.
type Deletions struct {
	deletedEvents      *positions.Set      // the deleted events
	streamEnds         *positions.Set      // last event of each fully deleted stream
	deletionEvents     *positions.Set      // the system events that record deletions
	permitEvents       *positions.Set      // the system events that are wipe permits
	permittedDeletions *positions.Set      // the deletions that have a wipe permit
	wipeablePayloads   *positions.Set      // the events that those deletions have deleted, and their copies in timers
	timerCopies        *positions.Set      // the '$timers' events that hold a copy of deleted events
	lastPermitPosition uint64              // position of the latest wipe permit, or 0
	newestPosition     uint64              // position of the latest deletion event
	streamFilter       *nameFilter         // streams with deleted events; shared with earlier values, so only Apply may use it
	newestByStream     *positionByNameHash // newest deletion by stream; shared with earlier and later values
	recent             recentDeletions
}

// Deleted reports whether the event at a position is deleted.
func (s *Deletions) Deleted(position uint64) bool { return s.Events().Has(position) }

// IsDeletedTimerCopy reports whether the '$timers' event at a position has lost its payload, because that was a finished
// timer's copy of deleted events. The event stays in its stream. Its payload is hidden immediately, because no projection
// reads it, and is wiped with the deletion's other payloads.
func (s *Deletions) IsDeletedTimerCopy(position uint64) bool {
	return s != nil && s.timerCopies.Has(position)
}

// Count returns the number of deleted events.
func (s *Deletions) Count() uint64 { return s.Events().Len() }

// NewestPosition returns the position of the last event that deletes streams, 0 if there is none.
func (s *Deletions) NewestPosition() uint64 {
	if s == nil {
		return 0
	}
	return s.newestPosition
}

// NewestPositionOf returns an upper bound for the position of a stream's newest deletion. It is exact unless a stream whose name
// has the same hash was deleted later.
func (s *Deletions) NewestPositionOf(stream string) uint64 {
	if s == nil {
		return 0
	}
	return min(s.newestByStream.slot(stream).Load(), s.newestPosition)
}

// LastPermitPosition returns the position of the latest wipe permit for deletions, or 0 if there is none.
func (s *Deletions) LastPermitPosition() uint64 {
	if s == nil {
		return 0
	}
	return s.lastPermitPosition
}

// AnyWipeable reports whether any deleted payload may be wiped.
func (s *Deletions) AnyWipeable() bool { return s != nil && s.wipeablePayloads != nil }

// MayInclude reports whether a stream may have deleted events. If it returns false, the stream surely has none. Only the
// goroutine that calls With may call it.
func (s *Deletions) MayInclude(stream string) bool {
	return s != nil && s.streamFilter.mayContain(stream)
}

// Events returns the positions of the deleted events.
func (s *Deletions) Events() *positions.Set {
	if s == nil {
		return nil
	}
	return s.deletedEvents
}

// Next returns the position of the first deletion at or after from.
func (s *Deletions) Next(from uint64) (position uint64, ok bool) {
	if s == nil {
		return 0, false
	}
	return s.deletionEvents.Next(from)
}

// NextPermit returns the position of the first wipe permit at or after from.
func (s *Deletions) NextPermit(from uint64) (position uint64, ok bool) {
	if s == nil {
		return 0, false
	}
	return s.permitEvents.Next(from)
}

// IsDeletion reports whether the event at a position deletes streams.
func (s *Deletions) IsDeletion(position uint64) bool {
	return s != nil && s.deletionEvents.Has(position)
}

// EndsStream reports whether the event at a position was the last event of a fully deleted stream.
func (s *Deletions) EndsStream(position uint64) bool { return s != nil && s.streamEnds.Has(position) }

// Includes reports whether the event at a position is a deletion or a wipe permit that s has applied.
func (s *Deletions) Includes(position uint64) bool {
	return s != nil && (s.deletionEvents.Has(position) || s.permitEvents.Has(position))
}

// ReplayCost estimates the work of replaying all deletions and their wipe permits, in events. It never decreases.
func (s *Deletions) ReplayCost() uint64 {
	if s == nil {
		return 0
	}
	return s.deletedEvents.Len() + s.wipeablePayloads.Len() + deletionOverhead*s.deletionEvents.Len()
}

// RemembersSince reports whether DeletedAfter is complete for a position. Once it is false, it is false for all later
// values of s.
func (s *Deletions) RemembersSince(position uint64) bool {
	return s == nil || position >= s.recent.forgottenPosition
}

// DeletedAfter returns the events that were deleted after a position, as one ascending list per deletion.
func (s *Deletions) DeletedAfter(position uint64) (lists [][]uint64) {
	if s == nil {
		return nil
	}
	for _, d := range [...]*recentDeletion{s.recent.current, s.recent.previous} {
		for ; d != nil && d.position > position; d = d.older {
			lists = append(lists, d.events)
		}
	}
	return lists
}

// Deletion is a decoded deletion event.
type Deletion struct {
	position           uint64
	streams            []event.DeletedStream
	events, streamEnds []uint64 // the deleted events in ascending order, and the last ones of fully deleted streams
	timerCopies        []uint64 // the '$timers' events that lose their copies of deleted events
}

// DecodeDeletion decodes and validates a deletion event.
func DecodeDeletion(e *event.Event) (*Deletion, error) {
	body, err := event.DecodeDeletion(e)
	if err != nil {
		return nil, err
	}

	d := &Deletion{position: e.Position, streams: body.Streams, timerCopies: body.TimerPayloads()}
	for _, s := range body.Streams {
		deleted, err := s.Events()
		if err != nil || len(deleted) == 0 {
			emptyErr := fmt.Errorf("%s at position %d deletes nothing of stream %s: %w", e.Type, e.Position, s.Stream, event.ErrMalformed)
			return nil, errors.Join(err, emptyErr)
		}
		copies, err := s.Copies()
		if err != nil {
			return nil, err
		}
		d.timerCopies = append(d.timerCopies, copies...)
		d.events = append(d.events, deleted...)
		if s.Whole {
			d.streamEnds = append(d.streamEnds, deleted[len(deleted)-1])
		}
	}
	slices.Sort(d.events)
	return d, nil
}

// With returns a copy of s with the deletion event e applied.
func (s *Deletions) With(e *event.Event) (*Deletions, error) {
	d, err := DecodeDeletion(e)
	if err != nil {
		return nil, err
	}
	return s.WithDecoded(d), nil
}

// WithDecoded is like With for an event that is already decoded.
func (s *Deletions) WithDecoded(d *Deletion) *Deletions {
	if s == nil {
		s = &Deletions{streamFilter: new(nameFilter), newestByStream: new(positionByNameHash)}
	}
	next := *s
	for _, deleted := range d.streams {
		next.streamFilter.add(deleted.Stream) // also for a truncated stream, because a restored log may lack its later events
		next.newestByStream.slot(deleted.Stream).Store(d.position)
	}
	next.deletedEvents = next.deletedEvents.With(d.events)
	next.streamEnds = next.streamEnds.With(d.streamEnds)
	next.deletionEvents = next.deletionEvents.With([]uint64{d.position})
	next.newestPosition = d.position
	next.timerCopies = next.timerCopies.With(d.timerCopies)
	next.recent = next.recent.with(d)
	return &next
}

// IsWipeable reports whether the event at a position is deleted and its payload may be wiped. The payload must then be
// treated as absent, even if a file still contains it.
func (s *Deletions) IsWipeable(position uint64) bool {
	return s != nil && s.wipeablePayloads.Has(position)
}

// IsPermitted reports whether the deletion at a position has a wipe permit.
func (s *Deletions) IsPermitted(position uint64) bool {
	return s != nil && s.permittedDeletions.Has(position)
}

// WithPermit returns a copy of s with the wipe permit e applied. It reads the deletions that e lists from log.
func (s *Deletions) WithPermit(log *eventlog.Log, e *event.Event) (*Deletions, error) {
	next, err := s.ReplayPermit(e)
	if err != nil {
		return nil, err
	}
	next.wipeablePayloads, err = AddRemovedPositions(s.wipeablePayloads, log, e)
	return next, err
}

// ReplayPermit is a faster WithPermit for a starting node. It does not read the permitted deletions, so IsWipeable is
// incomplete until FinishReplay is called after the last event.
func (s *Deletions) ReplayPermit(e *event.Event) (*Deletions, error) {
	if s == nil {
		return nil, fmt.Errorf("%s at position %d releases no deletion: %w", e.Type, e.Position, event.ErrMalformed)
	}
	body, err := event.DecodeRelease(e)
	if err != nil {
		return nil, err
	}
	next := *s
	next.permittedDeletions = s.permittedDeletions.With(body.Deletions)
	next.lastPermitPosition = e.Position
	next.permitEvents = s.permitEvents.With([]uint64{e.Position})
	return &next, nil
}

// FinishReplay computes the wipeable payloads after calls of ReplayPermit. It reads either the permitted deletions or the
// others, whichever are fewer. In a long log nearly all are permitted, and the two largest sets then also share most of
// their memory.
func (s *Deletions) FinishReplay(log eventReader) (*Deletions, error) {
	if s == nil || s.permittedDeletions == nil {
		return s, nil
	}
	next := *s
	change := (*positions.Set).With
	subtract := 2*s.permittedDeletions.Len() > s.deletionEvents.Len()
	if subtract {
		// Start with everything that was deleted, and remove the events of the deletions without a permit.
		next.wipeablePayloads = s.deletedEvents.With(s.timerCopies.Members())
		change = (*positions.Set).Without
	}

	for position, ok := s.Next(1); ok; position, ok = s.Next(position + 1) {
		// When subtracting, skip the permitted deletions. When adding, skip the others.
		if s.IsPermitted(position) == subtract {
			continue
		}
		body, err := ReadDeletion(log, position)
		if err != nil {
			return nil, err
		}
		events, err := PayloadPositionsOf(body)
		if err != nil {
			return nil, err
		}
		next.wipeablePayloads = change(next.wipeablePayloads, events)
	}
	return &next, nil
}

// PayloadPositionsOf returns the positions of the events that a deletion deletes and of their copies, in no particular order.
func PayloadPositionsOf(deletion *event.StreamsDeleted) (events []uint64, err error) {
	events = deletion.TimerPayloads()
	for i := range deletion.Streams {
		all, err := deletion.Streams[i].Events()
		if err != nil {
			return nil, err
		}
		copies, err := deletion.Streams[i].Copies()
		if err != nil {
			return nil, err
		}
		events = append(events, all...)
		events = append(events, copies...)
	}
	return events, nil
}
