package rows

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// StreamState is the merged data of a stream's events as of a Moment.
type StreamState struct {
	State    []byte // JSON
	Version  uint64 // stream version at that Moment
	Events   uint64 // number of merged events
	Position uint64 // position of the last merged event
	Final    bool   // later events cannot change the result
	AsOf     uint64 // the result includes events up to this position
}

// Forms converts events to the schema versions that a client reads. Upcast modifies e, which is a copy of a stored
// event. This package always passes 0 for to.
type Forms interface {
	Upcast(e *event.Event, to uint32) error
}

// StreamState merges the data of a stream's events (RFC 7396). as converts each event first; if it is nil, events are merged as
// they are stored. So is an event whose upcast fails. Data that is not a JSON object is skipped.
//
// Errors: ErrNoRow, fsm.ErrDeleted for a Version that was deleted, ErrTooManyEvents, ErrStateTooLarge, *schema.BeyondError, and the
// error of ctx.
func (rd *Reader) StreamState(ctx context.Context, stream string, at Moment, least uint64, as Forms) (StreamState, error) {
	if err := rd.m.WaitPosition(ctx, least); err != nil {
		return StreamState{}, err
	}
	return retryIfErased(ctx, rd.m, func() (StreamState, error) {
		return buildPage(ctx, rd, func() (StreamState, error) {
			v := rd.m.View(0)
			defer v.Close()
			return stateOfStream(ctx, v, as, stream, at)
		})
	})
}

// stateOfStream is Reader.StreamState as of a view.
func stateOfStream(ctx context.Context, v *fsm.View, as Forms, stream string, at Moment) (StreamState, error) {
	head, err := v.Head(stream)
	switch {
	case err != nil:
		return StreamState{}, err
	case head.Version == 0:
		return StreamState{AsOf: v.Position()}, ErrNoRow
	}

	moment, err := resolve(v, at, stream)
	if err == nil && at.Version > 0 && v.Deleted(moment.position) {
		err = fsm.ErrDeleted
	}
	if err != nil {
		return StreamState{}, err
	}

	s := StreamState{Final: moment.final, AsOf: min(v.Position(), moment.position)}
	var last uint64 // last stream version to merge; 0 (unknown) for a read as of a position or a time
	if at == (Moment{}) {
		last = head.Version
	} else if at.Version <= head.Version {
		last = at.Version
	}
	if err := s.merge(ctx, v, as, stream, last); err != nil {
		return StreamState{}, err
	}
	if s.Version == 0 {
		return StreamState{AsOf: v.Position()}, ErrNoRow
	}
	return s, nil
}

// merge merges a stream's events up to AsOf. last is the version of the last one, or 0 if it is unknown; it lets merge
// reject a long stream without reading it.
func (s *StreamState) merge(ctx context.Context, v *fsm.View, as Forms, stream string, last uint64) error {
	var first uint64 // above 1 if the stream was truncated
	var state projection.MergedState
	selection := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: s.AsOf + 1}
	err := v.Each(ctx, selection, func(stored *event.Event) (bool, error) {
		s.Version = stored.Version
		first = cmp.Or(first, stored.Version)
		if max(last, s.Version)-first >= maxReplay {
			return false, ErrTooManyEvents
		}
		merges, err := hasPayload(v, stored)
		if err != nil || !merges {
			return true, err
		}
		e := *stored
		if as != nil {
			var beyond *schema.BeyondError
			if err := as.Upcast(&e, 0); errors.As(err, &beyond) { // after any other error e is unchanged
				return false, err
			}
		}
		if e.ContentType != "" || len(e.Data) == 0 {
			return true, nil
		}
		merged, err := state.Add(e.Data)
		if merged {
			s.Events++
			s.Position = e.Position
		}
		switch {
		case errors.Is(err, projection.ErrStateTooLarge):
			err = fmt.Errorf("position %d: %w", e.Position, ErrStateTooLarge)
		case err != nil:
			err = fmt.Errorf("merge position %d: %w", e.Position, err)
		}
		return true, err
	})
	if err != nil {
		return err
	}
	s.State, err = state.JSON()
	if err != nil {
		return ErrStateTooLarge
	}
	return nil
}

// maxReplay limits how many events are merged for the state of a stream without a projection.
const maxReplay = 100_000
