package nodelog

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/go-json-experiment/json"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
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
	own := *sent
	own.Data, own.Meta, own.Tags, own.Settles = bytes.Clone(own.Data), bytes.Clone(own.Meta), slices.Clone(own.Tags), slices.Clone(own.Settles)
	return own, nil
}

// query returns a query for the events that have the group's types and all of tags.
func (l *Log) query(tags ...string) event.Query {
	return l.schemas.Widen(event.Query{Items: []event.QueryItem{{Types: l.Group.Match.Types, Tags: tags}}})
}

func (l *Log) hearsIn(stream string) bool {
	all := process.Group{Within: l.Group.Match.Within}
	return all.HearsIn(stream)
}

func (l *Log) Event(_ context.Context, position uint64) (*event.Event, bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	e, err := v.Event(position)
	deleted := errors.Is(err, fsm.ErrDeleted)
	if deleted {
		e, err = v.WithDeleted().Event(position)
		e.Data, e.Meta, e.Erased = nil, nil, true
	}
	if errors.Is(err, eventlog.ErrNotFound) {
		return nil, false, nil
	}
	if q := l.query(); err != nil || !q.Matches(&e) || !l.hearsIn(e.Stream) {
		return nil, false, err
	}
	e, err = l.kept(&e)
	return &e, deleted, err
}

func (l *Log) Stream(ctx context.Context, name string, visit func(event.Event) bool) error {
	v := l.all.Reads.View(0)
	defer v.Close()
	return v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: name}, Backward: true}, func(e *event.Event) (bool, error) {
		own, err := l.kept(e)
		return err == nil && visit(own), err
	})
}

func (l *Log) Heard(ctx context.Context, tag string, after uint64) (all []event.Event, err error) {
	v := l.all.Reads.View(0).WithDeleted()
	defer v.Close()
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: l.query(tag)}, After: after}, func(e *event.Event) (bool, error) {
		if !l.hearsIn(e.Stream) {
			return true, nil
		}
		if v.Deletions.Deleted(e.Position) {
			if e.Type != l.Group.Name+"."+process.TypeWoken {
				return true, nil
			}
			gone := *e
			gone.Data, gone.Meta, gone.Erased = nil, nil, true
			e = &gone
		}
		own, err := l.kept(e)
		all = append(all, own)
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func (l *Log) IsOpen(e *event.Event) (bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	return group.IsOpen(v.State(), l.Group, l.Group.IDOf(e), e.Position)
}

func (l *Log) Backlog(ctx context.Context, tag string) (b process.Backlog, err error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	records := v.State()
	b.Forgot = l.Group.Unsure
	if b.Done, err = group.Cursor(records, l.Group); err != nil { // read the cursor first: a key's row exists by the time the cursor has passed its events
		return b, err
	}
	row, err := group.RowOf(records, l.Group, group.ID{Key: tag})
	switch {
	case err != nil:
		return b, err
	case row == nil:
	case row.Parked:
		b.Done, b.Parked = row.Open[0], row.Open[:1]
	case len(row.Open) > 0:
		b.Done, b.Leased, b.Fence, b.Lost = row.Open[0]-1, true, row.Fence, row.Lost > 0
	default:
		b.Done, b.Delayed, b.Lost = row.Done, row.Pauses(l.all.LogTime()), row.Lost > 0
	}
	if l.Group.OnFailure != group.OnFailureHold { // parked events do not block their key in this mode, so the row does not list them
		b.Parked = nil
		err = group.EachParked(records, l.Group, 0, func(p group.Parked) (bool, error) {
			if p.ID.Key == tag {
				b.Parked = append(b.Parked, p.Position)
			}
			return true, ctx.Err()
		})
	}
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
	return err == nil && slices.ContainsFunc(ResultsOf(&by, event.ResultExpired), func(r event.Result) bool { return r.Position == p.Position }), err
}

// MayBeCancelled returns the tags of workflow instances that have both a cancellation and pending work in the consumer
// group. A cancelled workflow never sleeps, so it is enough to scan the group's backlog instead of the whole log.
func (l *Log) MayBeCancelled(ctx context.Context, all *process.Group) (map[string]bool, error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	records := v.State()
	cursor, err := group.Cursor(records, l.Group) // read the cursor before the per-key rows, so that a concurrent delivery is not missed
	if err != nil {
		return nil, err
	}
	busy := map[string]bool{}
	err = group.EachRow(records, l.Group, func(id group.ID, _ *group.Row) (bool, error) {
		busy[id.Key] = true
		return true, ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	err = group.EachParked(records, l.Group, 0, func(p group.Parked) (bool, error) {
		busy[p.ID.Key] = true
		return true, ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	delete(busy, "")

	found := map[string]bool{}
	search := func(after uint64, tags ...string) error {
		woken := event.Query{Items: []event.QueryItem{{Types: []string{all.Own(process.TypeWoken)}, Tags: tags}}}
		return v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: woken}, After: after}, func(e *event.Event) (bool, error) {
			if tags := all.Tags(e); len(tags) == 1 && all.IsCancellation(e) {
				found[tags[0]] = true
			}
			return true, nil
		})
	}
	for tag := range busy {
		if err := search(0, tag); err != nil {
			return nil, err
		}
	}
	earlier, err := removal.NeedsOfProcesses(v).EarlierWorkers(ctx, all)
	if err != nil {
		return nil, err
	}
	if earlier { // workers older than 0.4 acknowledge a cancellation and ignore it, so scan the whole log
		cursor = 0
	}
	return found, search(cursor)
}

// ResultsOf returns the results of the given kind in e, if e is a consumer group's settlement event.
func ResultsOf(e *event.Event, kind string) []event.Result {
	var settled event.Settled
	if e.Type != event.TypeSettled || !bytes.Contains(e.Data, []byte(kind)) || json.Unmarshal(e.Data, &settled) != nil {
		return nil
	}
	return slices.DeleteFunc(settled.Results, func(r event.Result) bool { return r.Result != kind })
}
