package nodelog

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"slices"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	eventlog "cairn/log"
)

// Schemas converts events to the schema versions that a worker reads.
type Schemas interface {
	// Widen extends q to the other names of renamed event types.
	Widen(q event.Query) event.Query
	// Converted returns e in the worker's schema version. The result is valid until the next call.
	Converted(e *event.Event) (*event.Event, error)
}

// Log implements the reads of [process.Log] for one request. It is not safe for concurrent use.
type Log struct {
	Group   *group.Group
	all     *Workflows
	schemas Schemas
}

// Open returns the Log of the workflow that g drives.
func (s *Workflows) Open(g *group.Group, schemas Schemas) Log { return Log{g, s, schemas} }

// kept returns a deep copy of e, converted to the caller's schema version.
func (l *Log) kept(e *event.Event) (event.Event, error) {
	sent, err := l.schemas.Converted(e)
	if err != nil {
		return event.Event{}, err
	}
	clone := *sent
	clone.Data = bytes.Clone(clone.Data)
	clone.Meta = bytes.Clone(clone.Meta)
	clone.Tags = slices.Clone(clone.Tags)
	clone.Settles = slices.Clone(clone.Settles)
	return clone, nil
}

// query returns a query for the events that have the group's types and all of tags.
func (l *Log) query(tags ...string) event.Query {
	return l.schemas.Widen(event.Query{Items: []event.QueryItem{{Types: l.Group.Match.Types, Tags: tags}}})
}

func (l *Log) hearsIn(stream string) bool {
	workflow := process.Group{Within: l.Group.Match.Within}
	return workflow.HearsIn(stream)
}

func (l *Log) Event(_ context.Context, position uint64) (*event.Event, bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	e, err := v.Event(position)
	deleted := errors.Is(err, fsm.ErrDeleted)
	if deleted {
		e, err = v.WithDeleted().Event(position)
		e.Data = nil
		e.Meta = nil
		e.Erased = true
	}
	if errors.Is(err, eventlog.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	q := l.query()
	if !q.Matches(&e) || !l.hearsIn(e.Stream) {
		return nil, false, nil
	}

	e, err = l.kept(&e)
	return &e, deleted, err
}

// At returns the event at a position that an earlier read of l's workflow has returned.
func (l *Log) At(position uint64) (event.Event, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	e, err := v.Event(position)
	if err != nil {
		return event.Event{}, err
	}
	return l.kept(&e)
}

func (l *Log) Stream(ctx context.Context, name string, after uint64, visit func(*event.Event) error) error {
	v := l.all.Reads.View(0)
	defer v.Close()
	workflow := process.Group{Name: l.Group.Name}
	stream := event.Filter{Stream: name}
	first := uint64(0)
	err := v.Each(ctx, fsm.Selection{Filter: stream, After: after, Backward: true}, func(e *event.Event) (bool, error) {
		first = e.Position
		return !workflow.BeginsOrEnds(e), nil
	})
	if err != nil || first == 0 {
		return err
	}

	return v.Each(ctx, fsm.Selection{Filter: stream, After: first - 1}, func(e *event.Event) (bool, error) {
		clone, err := l.kept(e)
		if err != nil {
			return false, err
		}
		return true, visit(&clone)
	})
}

func (l *Log) Earlier(ctx context.Context, name string, before uint64, visit func(*event.Event) (bool, error)) error {
	v := l.all.Reads.View(0)
	defer v.Close()
	return v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: name}, Before: before, Backward: true}, func(e *event.Event) (bool, error) {
		clone, err := l.kept(e)
		if err != nil {
			return false, err
		}
		return visit(&clone)
	})
}

func (l *Log) Matching(ctx context.Context, tag string, after uint64, visit func(*event.Event) (bool, error)) error {
	v := l.all.Reads.View(0)
	defer v.Close()
	return v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: l.query(tag)}, After: after}, func(stored *event.Event) (bool, error) {
		if !l.hearsIn(stored.Stream) {
			return true, nil
		}
		e, err := l.schemas.Converted(stored)
		if err != nil {
			return false, err
		}
		return visit(e)
	})
}

func (l *Log) LastDeleted(ctx context.Context, name string) (position uint64, err error) {
	v := l.all.Reads.View(0).WithDeleted()
	defer v.Close()
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: name}, Backward: true}, func(e *event.Event) (bool, error) {
		if v.Deletions.Deleted(e.Position) {
			position = e.Position
		}
		return position == 0, nil
	})
	return position, err
}

func (l *Log) Heard(ctx context.Context, tag string, after uint64, visit func(*event.Event) (bool, error)) error {
	v := l.all.Reads.View(0).WithDeleted()
	defer v.Close()
	return v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: l.query(tag)}, After: after}, func(e *event.Event) (bool, error) {
		if e.History || !l.hearsIn(e.Stream) {
			return true, nil
		}
		if v.Deletions.Deleted(e.Position) {
			if e.Type != l.Group.Name+"."+process.TypeWoken {
				return true, nil
			}
			gone := *e
			gone.Data = nil
			gone.Meta = nil
			gone.Erased = true
			e = &gone
		}

		e, err := l.schemas.Converted(e)
		if err != nil {
			return false, err
		}
		return visit(e)
	})
}

func (l *Log) IsOpen(e *event.Event) (bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	return group.IsOpen(v.State(), l.Group, l.Group.IDOf(e), e.Position)
}

// backlogs returns the delivery states of the workflows with the given sorted tags, without the cause of parked events.
// It scans the parked events at most once.
func (l *Log) backlogs(ctx context.Context, tags ...string) ([]process.Backlog, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	records := v.State()
	all := make([]process.Backlog, len(tags))
	// A concurrent lease adds events to the per-key records and moves the group's cursor past them. Read the cursor first. In the
	// opposite order, an event could be absent from the records and yet behind the cursor, so it would appear to be acknowledged.
	cursor, err := group.Cursor(records, l.Group)
	if err != nil {
		return all, err
	}

	holds := l.Group.OnFailure == group.OnFailureHold // only then does a key's delivery record list its parked event
	for i, tag := range tags {
		backlog := &all[i]
		backlog.Done = cursor
		backlog.Forgot = l.Group.Unsure
		row, err := group.RowOf(records, l.Group, group.ID{Key: tag})
		switch {
		case err != nil:
			return all, err
		case row == nil:
		case row.Parked && holds:
			backlog.Done = row.Open[0]
			backlog.Parked = row.Open[:1]
		case row.Parked:
			backlog.Done = row.Open[0]
		case len(row.Open) > 0:
			backlog.Done = row.Open[0] - 1
			backlog.Leased = true
			backlog.Fence = row.Fence
			backlog.Lost = row.Lost > 0
		default:
			backlog.Done = row.Done
			backlog.Delayed = row.Pauses(l.all.LogTime())
			backlog.Lost = row.Lost > 0
		}
	}

	if holds || len(tags) == 0 {
		return all, nil
	}
	return all, group.EachParked(records, l.Group, 0, func(p group.Parked) (bool, error) {
		if i, found := slices.BinarySearch(tags, p.ID.Key); found {
			all[i].Parked = append(all[i].Parked, p.Position)
		}
		return true, ctx.Err()
	})
}

func (l *Log) Backlog(ctx context.Context, tag string) (process.Backlog, error) {
	all, err := l.backlogs(ctx, tag)
	b := all[0]
	if err != nil || len(b.Parked) == 0 {
		return b, err
	}

	first, _, err := dispatch.Parked(ctx, l.all.Reads, l.Group, "", b.Parked[0]-1, 1)
	if len(first) == 0 || first[0].Position != b.Parked[0] {
		return b, err
	}
	b.Why = first[0].Reason
	b.Lost, err = l.hasExpired(&first[0].Parked)
	return b, err
}

// hasExpired reports whether an event was parked because its last lease expired.
func (l *Log) hasExpired(p *group.Parked) (bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	by, err := v.Event(p.By)
	if err != nil {
		return false, err
	}
	expired := ResultsOf(&by, event.ResultExpired)
	return slices.ContainsFunc(expired, func(r event.Result) bool { return r.Position == p.Position }), nil
}

// ResultsOf returns the results of the given kind in e, if e is a consumer group's settlement event.
func ResultsOf(e *event.Event, kind string) []event.Result {
	var settled event.Settled
	if e.Type != event.TypeSettled || !bytes.Contains(e.Data, []byte(kind)) || json.Unmarshal(e.Data, &settled) != nil {
		return nil
	}
	return slices.DeleteFunc(settled.Results, func(r event.Result) bool { return r.Result != kind })
}
