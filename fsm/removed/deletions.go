package removed

import (
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Deletions is the set of deleted events, derived from the '$deletions' stream. It is immutable: With returns an
// updated copy. A nil value represents a log without deletions. It uses one bit of memory per event.
//
// An fsm.View omits deleted events from all reads. ID checks and erasures still need them, and use View.WithDeleted. A
// projection omits the events that were deleted before it was defined.
//
// A deletion is released once no projection needs its payloads. The payloads are then treated as gone, and may be
// overwritten.
type Deletions struct {
	events      *positions.Set // the deleted events
	streamEnds  *positions.Set // last event of each fully deleted stream
	deletions   *positions.Set // the system events that record deletions
	releases    *positions.Set // the system events that release deletions
	released    *positions.Set // the deletions whose payloads may be overwritten
	gone        *positions.Set // the events deleted by released deletions, and their copies
	copies      *positions.Set // the payloads of finished timers whose streams have deleted events
	lastRelease uint64         // position of the latest event that released deletions, or 0
	newest      uint64         // position of the latest deletion event
	names       *namesSeen     // streams with deleted events; shared with earlier values, so only Apply may use it
	latest      *latestByName  // newest deletion by stream; shared with earlier and later values
	recent      recentDeletions
}

// Deleted reports whether the event at a position is deleted.
func (s *Deletions) Deleted(position uint64) bool { return s.Events().Has(position) }

// IsCopy reports whether a deletion has removed the payload of the '$timers' event at a position. The event stays in its
// stream. Its payload is hidden immediately, because no projection reads it, and is released with the deletion.
func (s *Deletions) IsCopy(position uint64) bool { return s != nil && s.copies.Has(position) }

// Count returns the number of deleted events.
func (s *Deletions) Count() uint64 { return s.Events().Len() }

// Newest returns the position of the last event that deletes streams, 0 if there is none.
func (s *Deletions) Newest() uint64 {
	if s == nil {
		return 0
	}
	return s.newest
}

// NewestOf returns an upper bound for the position of a stream's newest deletion. It is exact unless a stream whose name
// has the same hash was deleted later.
func (s *Deletions) NewestOf(stream string) uint64 {
	if s == nil {
		return 0
	}
	return min(s.latest.slot(stream).Load(), s.newest)
}

// LastRelease returns the position of the latest event that released deleted payloads for overwriting, or 0 if there is
// none.
func (s *Deletions) LastRelease() uint64 {
	if s == nil {
		return 0
	}
	return s.lastRelease
}

// AnyGone reports whether any deleted payload has been released for overwriting.
func (s *Deletions) AnyGone() bool { return s != nil && s.gone != nil }

// MayInclude reports whether a stream may have deleted events. If it returns false, the stream surely has none. Only the
// goroutine that calls With may call it.
func (s *Deletions) MayInclude(stream string) bool { return s != nil && s.names.has(stream) }

// Events returns the positions of the deleted events.
func (s *Deletions) Events() *positions.Set {
	if s == nil {
		return nil
	}
	return s.events
}

// Next returns the position of the first deletion at or after from.
func (s *Deletions) Next(from uint64) (position uint64, ok bool) {
	if s == nil {
		return 0, false
	}
	return s.deletions.Next(from)
}

// IsDeletion reports whether the event at a position deletes streams.
func (s *Deletions) IsDeletion(position uint64) bool { return s != nil && s.deletions.Has(position) }

// EndsStream reports whether the event at a position was the last event of a fully deleted stream.
func (s *Deletions) EndsStream(position uint64) bool { return s != nil && s.streamEnds.Has(position) }

// Deletion is a decoded deletion event.
type Deletion struct {
	position     uint64
	streams      []event.DeletedStream
	events, ends []uint64 // the deleted events in ascending order, and the last ones of fully deleted streams
	copies       []uint64
}

// DecodeDeletion decodes and validates a deletion event.
func DecodeDeletion(e *event.Event) (*Deletion, error) {
	body, err := event.DecodeDeletion(e)
	if err != nil {
		return nil, err
	}

	d := &Deletion{position: e.Position, streams: body.Streams, copies: body.TimerPayloads()}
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
		d.copies = append(d.copies, copies...)
		d.events = append(d.events, deleted...)
		if s.Whole {
			d.ends = append(d.ends, deleted[len(deleted)-1])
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
		s = &Deletions{names: new(namesSeen), latest: new(latestByName)}
	}
	next := *s
	for _, deleted := range d.streams {
		next.names.add(deleted.Stream) // also for a truncated stream, because a restored log may lack its later events
		next.latest.slot(deleted.Stream).Store(d.position)
	}
	next.events = next.events.With(d.events)
	next.streamEnds = next.streamEnds.With(d.ends)
	next.deletions = next.deletions.With([]uint64{d.position})
	next.newest = d.position
	next.copies = next.copies.With(d.copies)
	next.recent = next.recent.with(d)
	return &next
}

// Gone reports whether the event at a position is deleted and its payload has been released for overwriting.
func (s *Deletions) Gone(position uint64) bool { return s != nil && s.gone.Has(position) }

// Released reports whether the payloads of the deletion at a position may be overwritten.
func (s *Deletions) Released(position uint64) bool { return s != nil && s.released.Has(position) }

// WithRelease returns a copy of s in which the deletions listed in e are released for overwriting.
func (s *Deletions) WithRelease(log *eventlog.Log, e *event.Event) (*Deletions, error) {
	next, err := s.Replay(e)
	if err != nil {
		return nil, err
	}
	next.gone, err = WithRemoved(s.gone, log, e)
	return next, err
}

// Replay is like WithRelease, but does not read the released deletions. Call Replayed after the last event.
func (s *Deletions) Replay(e *event.Event) (*Deletions, error) {
	if s == nil {
		return nil, fmt.Errorf("%s at position %d releases no deletion: %w", e.Type, e.Position, event.ErrMalformed)
	}
	body, err := event.DecodeRelease(e)
	if err != nil {
		return nil, err
	}
	next := *s
	next.released = s.released.With(body.Deletions)
	next.lastRelease = e.Position
	next.releases = s.releases.With([]uint64{e.Position})
	return &next, nil
}

// Replayed completes calls of Replay. It reads either the released deletions or the others, whichever are fewer.
// In a long log nearly all are released, and the two largest sets then also share most of their memory.
func (s *Deletions) Replayed(log eventReader) (*Deletions, error) {
	if s == nil || s.released == nil {
		return s, nil
	}
	next := *s
	change := (*positions.Set).With
	subtract := 2*s.released.Len() > s.deletions.Len()
	if subtract {
		// Start with everything that was deleted, and remove the events of the unreleased deletions.
		next.gone = s.events.With(s.copies.Members())
		change = (*positions.Set).Without
	}

	for at, ok := s.Next(1); ok; at, ok = s.Next(at + 1) {
		if s.Released(at) == subtract {
			continue
		}
		body, err := ReadDeletion(log, at)
		if err != nil {
			return nil, err
		}
		events, err := eventsOf(body)
		if err != nil {
			return nil, err
		}
		next.gone = change(next.gone, events)
	}
	return &next, nil
}

// eventsOf returns the positions of the events that a deletion deletes and of their copies, in no particular order.
func eventsOf(deletion *event.StreamsDeleted) (events []uint64, err error) {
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
