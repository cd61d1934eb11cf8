package fsm

import (
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"cairn/event"
)

// maxIDScan limits the events that an idScan reads for one append, across all streams. It keeps the scan to a few
// milliseconds, because other appends may be waiting for it.
const maxIDScan = 256

// streamID is an event's id, which is unique in its stream.
type streamID struct{ stream, id string }

// idScan finds events by their ids for one append. To find ids that servers created under older
// cluster versions, it reads streams backwards. It reads each event only once.
type idScan struct {
	view  *View
	left  uint64            // remaining budget of events, for streams not yet scanned
	known map[streamID]bool // ids that were read or that the caller added
	next  map[string]uint64 // next version to read in each stream; 0 once the stream is fully read
}

// has reports whether the stream contains an event with the ID. It assumes true if the ID could be a legacy
// server-generated one and the stream is too long to scan.
func (s *idScan) has(id streamID) (bool, error) {
	if s.known[id] {
		return true, nil
	}
	position, err := s.view.ids().find(id.id, id.stream)
	if err != nil || position > 0 {
		return position > 0 && !s.view.Deleted(position), err
	}
	if _, err := uuid.Parse(id.id); err != nil {
		return false, nil
	}

	next, begun := s.next[id.stream]
	if !begun {
		head, err := s.view.Head(id.stream)
		if err != nil {
			return false, err
		}
		if head.Version > s.left {
			all, err := s.view.allIDsHavePositions()
			return !all, err
		}
		next = head.Version
		s.left -= next
	}
	if next == 0 {
		return false, nil
	}

	events, err := s.view.Stream(id.stream, next, true /* backward */)
	if err != nil {
		return false, err
	}
	defer events.Close()
	for !s.known[id] && events.Next() {
		s.known[streamID{id.stream, events.Event().ID}] = true
		next--
	}
	s.next[id.stream] = next
	return s.known[id], events.Err()
}

// allIDsHavePositions reports whether all ids that servers created in this log contain positions.
func (v *View) allIDsHavePositions() (bool, error) {
	birth, err := v.Event(1)
	if err != nil {
		return false, err
	}
	var created event.LogCreated
	if err := json.Unmarshal(birth.Data, &created); err != nil {
		return false, fmt.Errorf("first event of the log: %w", err)
	}
	return created.ClusterVersion >= event.ClusterVersionPlaceIDs, nil
}
