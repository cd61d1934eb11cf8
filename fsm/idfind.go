package fsm

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm/removed"
	"cairn/internal/eventtype"
	eventlog "cairn/log"
)

// idSlack is the largest expected difference between the timestamp in an ID and the time of its event, caused by
// queueing and clock skew. It bounds the search for legacy IDs, which contain no position.
const idSlack = time.Minute

// ids looks up events by ID. Client-supplied IDs are in the index, and server-generated IDs encode the position of
// their event.
type ids struct {
	lineage
	index interface {
		Lookup(id, stream string) (position uint64, ok bool, err error)
	}
	read      func(position uint64) (event.Event, error) // also returns deleted events
	deletions *removed.Deletions
	types     eventtype.Resolver
	versions  *versionComparer // nil before event.ClusterVersionConvertedRetries
}

func (v *View) ids() ids {
	return ids{v.lineage, v.index, v.Stored, v.Deletions, retryTypes(v.catalog, v.version), newVersionComparer(v.catalog, v.version)}
}

// ids returns the ID lookup for use in Apply. IDs generated before event.ClusterVersionPlaceIDs contain no position, so
// replaying entries from that time yields their original outcomes.
func (d *decider) ids() ids {
	return ids{
		lineage:   lineage{d.state.logID, d.state.ancestors},
		index:     d.core.image.index,
		read:      d.stored,
		deletions: d.state.Deletions,
		types:     retryTypes(d.state.catalog, d.state.version),
		versions:  newVersionComparer(d.state.catalog, d.state.version),
	}
}

// find returns the position of the event with an id in a stream. It returns 0 if there is none, or
// if a server created the id under an older cluster version.
func (s ids) find(id, stream string) (uint64, error) {
	position, ok, err := s.index.Lookup(id, stream)
	if err != nil || ok {
		return position, err
	}
	e, ok, err := s.atPosition(id)
	if err != nil || !ok || e.Stream != stream {
		return 0, err
	}
	return e.Position, nil
}

// atPosition returns the event at the position encoded in id. ok is false unless that event has this ID.
func (s ids) atPosition(id string) (e event.Event, ok bool, err error) {
	position := s.positionIn(id)
	if position == 0 {
		return event.Event{}, false, nil
	}
	e, err = s.read(position)
	if errors.Is(err, eventlog.ErrNotFound) { // the position is after the last event
		return event.Event{}, false, nil
	}
	if err != nil {
		return e, false, err
	}
	return e, e.ID == id, nil
}

// maxSearched is the length of the longest stream that EventByID scans in full for a legacy ID.
const maxSearched = 100_000

// EventByID returns the event with an id in a stream, or eventlog.ErrNotFound. With ErrDeleted, the event has only its Position.
//
// An id that a server created under an older cluster version contains only the time. Its event is
// usually close to that time. If a clock was wrong, it may be anywhere in the stream, and is then
// found only if the stream has at most maxSearched events.
func (v *View) EventByID(stream, id string) (event.Event, error) {
	position, err := v.ids().find(id, stream)
	if err != nil {
		return event.Event{}, err
	}
	if position > 0 {
		return v.eventOrPosition(position)
	}

	return v.eventByLegacyID(stream, id)
}

func (v *View) eventOrPosition(position uint64) (event.Event, error) {
	e, err := v.Event(position)
	e.Position = position
	return e, err
}

// eventByLegacyID searches a stream for an ID that contains a time but no position. See EventByID.
func (v *View) eventByLegacyID(stream, id string) (event.Event, error) {
	const timeOrdered = 7 // the UUID version that begins with a Unix timestamp
	parsed, err := uuid.Parse(id)
	if err != nil || parsed.Version() != timeOrdered {
		return event.Event{}, eventlog.ErrNotFound
	}
	head, err := v.Head(stream)
	if err != nil || head.Version == 0 {
		return event.Event{}, cmp.Or(err, eventlog.ErrNotFound)
	}

	seconds, nanoseconds := parsed.Time().UnixTime()
	createdAt := seconds*int64(time.Second) + nanoseconds
	from, err := v.versionSince(stream, head.Version, createdAt-int64(idSlack))
	if err != nil {
		return event.Event{}, err
	}

	position, err := v.findID(stream, id, from, createdAt+int64(idSlack))
	if err != nil {
		return event.Event{}, err
	}
	if position == 0 && head.Version <= maxSearched {
		position, err = v.findID(stream, id, 1, math.MaxInt64)
	}
	if err != nil || position == 0 {
		return event.Event{}, cmp.Or(err, eventlog.ErrNotFound)
	}
	return v.eventOrPosition(position)
}

// versionSince returns the first version of a stream that is not older than a time, or newest + 1.
func (v *View) versionSince(stream string, newest uint64, since int64) (uint64, error) {
	low, high := uint64(1), newest+1
	for low < high {
		middle := low + (high-low)/2
		e, err := v.StoredAt(stream, middle)
		if err != nil {
			return 0, err
		}
		if e.Time < since {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, nil
}

// findID searches a stream for an id, from a version on and up to a time. It returns the position
// of the event, or 0.
func (v *View) findID(stream, id string, from uint64, until int64) (uint64, error) {
	events, err := v.Stream(stream, from, false /* backward */)
	if err != nil {
		return 0, err
	}
	defer events.Close()
	for events.Next() {
		e := events.Event()
		switch {
		case e.ID == id:
			return e.Position, nil
		case e.Time > until:
			return 0, nil
		}
	}
	return 0, events.Err()
}

// PositionOf returns the position of the event with an id that a server created, in any stream, or eventlog.ErrNotFound. Ids that
// clients chose are unique only in their streams: EventByID finds them. The event may be deleted.
func (v *View) PositionOf(id string) (uint64, error) {
	e, ok, err := v.ids().atPosition(id)
	if err == nil && !ok {
		err = eventlog.ErrNotFound
	}
	return e.Position, err
}
