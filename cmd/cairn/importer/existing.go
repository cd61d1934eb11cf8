package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// existingEvents finds imported events that are already in the log. The cluster deduplicates most of them by ID, but
// not an event that was part of a multi-event append, or whose ID the server generated under an older cluster version.
//
// It first checks the position from which the event was exported. It compares the event there, because position and log
// ID are not enough: a restored or rolled-back log can have a different event at that position. It is not safe for
// concurrent use.
type existingEvents struct {
	c       *client.Client
	cluster client.Cluster

	page []event.Event // the page read last
	used int           // how many events of page were used

	restricted bool // the token may not read all streams, so events are not looked up by position

	created       time.Time       // creation time of the log; zero until read
	recognizesAll bool            // the cluster deduplicates all server-generated IDs
	streams       map[string]bool // whether a stream existed when the import reached it
}

const (
	// maxExistingPage is the largest number of events read at once.
	maxExistingPage = 1000
	// maxKnownStreams is the largest number of remembered streams.
	maxKnownStreams = 1 << 20
	// maxClockDifference is the assumed upper bound on clock skew between nodes.
	maxClockDifference = time.Minute
)

// find returns the stored event with e's stream and ID. It returns nil if there is none, or if the cluster will
// deduplicate e itself.
func (s *existingEvents) find(ctx context.Context, e *event.Event, at cli.Position) (*event.Event, error) {
	stored, err := s.at(ctx, at)
	if err != nil {
		return nil, err
	}
	if stored != nil && stored.Stream == e.Stream && stored.ID == e.ID {
		return stored, nil
	}

	if needsLookup, err := s.mayHaveAssigned(ctx, e); err != nil || !needsLookup {
		return nil, err
	}
	found, err := s.byID(ctx, e)
	if cli.IsForbidden(err) {
		return nil, fmt.Errorf("stream %q may have this event already, under an id that this log generated before cluster version %d: the token needs permission to read the stream (%w)",
			e.Stream, event.ClusterVersionPlaceIDs, err)
	}
	return found, err
}

func (s *existingEvents) byID(ctx context.Context, e *event.Event) (*event.Event, error) {
	stored, _, err := s.byIDOrDeleted(ctx, e)
	return stored, err
}

// byIDOrDeleted is like byID, but also reports whether the ID belongs to a deleted event.
func (s *existingEvents) byIDOrDeleted(ctx context.Context, e *event.Event) (stored *event.Event, isDeleted bool, err error) {
	found, err := s.c.EventByID(ctx, e.Stream, e.ID, client.ReadOptions{Raw: true})
	if client.IsNotFound(err) { // older nodes without lookup by ID also return 404
		return nil, wasDeleted(err), nil
	}
	return &found, false, err
}

// mayHaveAssigned reports whether e may have a server-generated ID that this log does not deduplicate: a UUIDv7 from
// the log's lifetime, in a stream that existed before the import.
func (s *existingEvents) mayHaveAssigned(ctx context.Context, e *event.Event) (bool, error) {
	id, err := uuid.Parse(e.ID)
	if err != nil || id.Version() != 7 {
		return false, nil
	}
	if s.created.IsZero() {
		if err := s.readCreation(ctx); err != nil {
			return false, err
		}
	}
	if s.recognizesAll {
		return false, nil
	}
	generated := time.Unix(id.Time().UnixTime())
	if generated.Before(s.created.Add(-maxClockDifference)) {
		return false, nil
	}

	existed, known := s.streams[e.Stream]
	if !known {
		version, err := s.c.Head(ctx, e.Stream)
		if err != nil {
			return false, err
		}
		if len(s.streams) >= maxKnownStreams || s.streams == nil {
			s.streams = make(map[string]bool)
		}
		existed = version > 0
		s.streams[e.Stream] = existed
	}
	return existed, nil
}

// readCreation determines when the log was created and whether it deduplicates all server-generated IDs. If an older
// node denies the read, it takes the time from the log's ID.
func (s *existingEvents) readCreation(ctx context.Context) error {
	first, err := s.c.EventAt(ctx, event.StreamLog, 1)
	if cli.IsForbidden(err) {
		oldest := s.cluster.Log
		if len(s.cluster.Ancestors) > 0 {
			oldest = s.cluster.Ancestors[0].Log
		}
		id, err := uuid.Parse(oldest)
		if err != nil || id.Version() != 7 {
			s.created = time.Unix(0, 0) // the time is unknown, so assume that any ID may be from this log
			return nil
		}
		s.created = time.Unix(id.Time().UnixTime())
		return nil
	}
	if err != nil {
		return err
	}

	var created event.LogCreated
	if err := json.Unmarshal(first.Data, &created); err != nil {
		return fmt.Errorf("creation of the log: %w", err)
	}
	s.created = time.Unix(0, first.Time)
	s.recognizesAll = created.ClusterVersion >= event.ClusterVersionPlaceIDs
	return nil
}

// at returns the event at a position, nil if there is none.
func (s *existingEvents) at(ctx context.Context, at cli.Position) (*event.Event, error) {
	if at.Position == 0 || s.restricted || !s.mayContain(at.Log) {
		return nil, nil
	}
	if len(s.page) == 0 || at.Position < s.page[0].Position || at.Position > s.page[len(s.page)-1].Position {
		if err := s.read(ctx, at.Position); err != nil {
			return nil, err
		}
	}
	i, found := slices.BinarySearchFunc(s.page, at.Position, func(e event.Event, position uint64) int { return cmp.Compare(e.Position, position) })
	if !found {
		return nil, nil
	}
	s.used++
	return &s.page[i], nil
}

// mayContain reports whether the cluster's log may contain events of another log at the same
// positions. Older nodes don't report the ancestors of their log.
func (s *existingEvents) mayContain(log string) bool {
	return log == "" || log == s.cluster.Log || s.cluster.Ancestors == nil ||
		slices.ContainsFunc(s.cluster.Ancestors, func(a event.Ancestor) bool { return a.Log == log })
}

// read reads the page that starts at a position. It reads twice as many events as were used of the
// last page, because an export may contain only a few of the log's events. Past the end the page is
// empty.
func (s *existingEvents) read(ctx context.Context, position uint64) error {
	limit := min(2*s.used+1, maxExistingPage)
	page, err := s.c.Events(ctx, event.Filter{}, client.ReadOptions{After: position - 1, Limit: limit, Raw: true, Log: s.cluster.Log})
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeBeyondEnd {
		err = nil
	}
	if cli.IsForbidden(err) { // fall back to the cluster's deduplication and to byID
		s.restricted = true
		err = nil
	}
	s.page = page.Events
	s.used = 0
	return err
}
