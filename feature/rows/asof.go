package rows

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	eventlog "cairn/log"
)

// A projection stores each row's current state, and some earlier states as checkpoints. Any other state is recomputed by applying
// ("folding") the row's events to the preceding checkpoint. With checkpoints at positions 100 and 900, a read as of 500 starts from
// the first one and replays the row's events in (100, 500].
//
// The same replay serves a stale row, whose stored state still includes an erased event. It starts before that event and skips it.

// Moment is the point in time as of which a state is read. At most one of its fields is set. The
// zero value is now.
type Moment struct {
	Version  uint64 // stream version
	Position uint64
	Time     int64 // Unix nanoseconds, inclusive
}

// asOf is a Moment resolved to the position of the last event that it includes.
type asOf struct {
	position uint64
	final    bool // events appended in the future cannot change the result
}

// resolve converts a Moment to a position. A Version refers to stream, and may be that of a deleted event. stream is "" if the rows
// are not streams. Then a Version is an error.
func resolve(v *fsm.View, at Moment, stream string) (asOf, error) {
	switch {
	case at.Version > 0:
		if stream == "" {
			return asOf{}, ErrNotByStream
		}
		e, err := v.StoredAt(stream, at.Version)
		if errors.Is(err, eventlog.ErrNotFound) {
			err = ErrNoRow
		}
		return asOf{position: e.Position, final: true}, err
	case at.Position > 0:
		return asOf{position: at.Position, final: at.Position <= v.Position()}, nil
	case at.Time > 0 && v.Position() > 0:
		next, err := v.Log().SeekTime(at.Time + 1)
		if err != nil {
			return asOf{}, err
		}
		return asOf{position: min(next-1, v.Position()), final: next <= v.Position()}, nil
	}
	return asOf{position: math.MaxUint64, final: true}, nil
}

// rowAt returns a row as of position at, and the number of events replayed to compute it. now is the current stored
// row. Replay starts at the nearest row checkpoint, which must precede any erased event of the row. It returns
// ErrDeletedPast if the row's stream has since been deleted.
func (r *generationReader) rowAt(
	ctx context.Context, key string, now projection.Row, at uint64,
) (row projection.Row, replayed uint64, err error) {
	through := at
	checkpointLimit := at
	first, stale := r.stale.firstErased(key)
	if stale {
		checkpointLimit = min(at, first-1)
		if now.Failed == nil && !r.gen.Ends() { // if events can remove rows, the erased one may have done so, and later events may now apply
			through = min(at, now.Last)
		}
	} else if newest(&now) <= at {
		if now.Failed != nil && now.Failed.Position > at {
			now.Failed = nil
		}
		return now, 0, nil
	}

	deleted, err := r.deletedSince(key, at)
	if err != nil {
		return row, 0, err
	}
	if deleted {
		return row, 0, ErrDeletedPast
	}

	if computed, ok := r.past.find(key, at); ok && !stale {
		return computed, 0, nil
	}

	row, from, err := r.nearest(key, checkpointLimit)
	if err != nil {
		return row, 0, err
	}
	if stale { // a stream deletion resets the row, regardless of earlier erased events
		deleted, err := r.deletedAt(key, from, through)
		if err != nil {
			return row, 0, err
		}
		if deleted > 0 {
			row = projection.Row{Last: deleted}
			from = deleted
		}
		cached := r.stale.computed(key, through)
		if cached.Last > from {
			row = cached
			from = cached.Last
		}
	}

	err = r.replay(ctx, key, &row, from, through, func(*event.Event) bool {
		replayed++
		return true
	})
	r.past.noteReplayed(key, replayed)
	if stale {
		r.stale.keep(readRow{key, at < now.Last}, row, replayed, err == nil)
	}
	if stale && errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w (%w)", ErrErasedRow, err)
	}
	return row, replayed, err
}

// newest returns the position of a row's last event or, if its very first event could not be applied, of that event. row.Last would be
// wrong in that case, because it may refer to a removed row with the same key.
func newest(row *projection.Row) uint64 {
	if row.Events == 0 && row.Failed != nil {
		return row.Failed.Position
	}
	return row.Last
}

// nearest returns a row's latest checkpoint at or before position at, and the checkpoint's position.
func (r *generationReader) nearest(key string, at uint64) (projection.Row, uint64, error) {
	row, err := r.stored.Checkpoint(key, at)
	return row, row.Last, err
}

// replay applies the row's events at positions in (after, through]. It calls each after every event that changes the
// row, and stops if each returns false.
func (r *generationReader) replay(
	ctx context.Context, key string, row *projection.Row, after, through uint64, each func(e *event.Event) bool,
) error {
	through = min(through, r.view.Position())
	if through <= after {
		return nil
	}

	open := fold.Open(key, *row)
	visited := 0
	apply := func(e *event.Event) (bool, error) {
		visited++
		if visited%fsm.CheckEvery == 0 && ctx.Err() != nil {
			return false, ctx.Err()
		}
		changed, err := r.fold(&open, e)
		*row = open.Row()
		if row.Failed != nil || err != nil {
			return false, err
		}
		return !changed || each(e), nil
	}

	if !r.gen.ByStream() {
		return r.eachOfRow(ctx, key, after, through, apply)
	}
	filter := r.gen.Filter()
	// The row's stream already satisfies the prefix and category.
	filter.Stream = key
	filter.StreamPrefix = ""
	filter.Category = ""
	return r.view.Each(ctx, fsm.Selection{Filter: filter, After: after, Before: through + 1}, apply)
}

// asFolded returns e as the projection sees it, substituting the retained fields for a deleted payload. It returns nil
// if e was erased, has no effect, or is not one of the projection's events.
func (r *generationReader) asFolded(e *event.Event) (*event.Event, error) {
	if r.view.Erasures.Erased(e.Position) { // the stored rows may still include it
		return nil, nil
	}
	resolver := r.view.Resolver()
	resolver.Extracts = r.view.Extracts(errHidden)
	resolver.Wiped = ErrDeletedPast
	resolver.Missing = func(*projection.Generation, uint64) error { return errHidden }
	return resolver.Resolve(r.gen, e)
}

// fold applies one event to a row, and reports whether the row changed.
func (r *generationReader) fold(row *fold.OpenRow, e *event.Event) (changed bool, err error) {
	e, err = r.asFolded(e)
	if err != nil || e == nil {
		return false, err
	}
	if _, isExcluded := slices.BinarySearch(r.without, e.Position); isExcluded {
		return false, nil
	}
	if r.input == nil {
		r.input = new(projection.Input)
	}
	return row.FoldEvent(r.catalog, r.gen, e, r.input), nil
}

// positionsPage is the batch size for reading the positions of a row's events.
const positionsPage = 512

// eachOfRow calls visit for each event of a row until it returns false.
func (r *generationReader) eachOfRow(
	ctx context.Context, key string, after, through uint64, visit func(e *event.Event) (bool, error),
) error {
	recorded, err := r.recordedThrough(key, through)
	if err != nil {
		return err
	}
	if more, err := r.eachRecorded(key, after, recorded, visit); err != nil || !more {
		return err
	}
	recordedAfterRead, err := r.recordedThrough(key, through)
	switch {
	case err == nil && recordedAfterRead < recorded: // an erasure recomputed the row during this read, and it now fails at an earlier event
		return errHidden
	case err != nil || recorded == through:
		return err
	}

	// A failed row's events are not indexed from the failing event onwards. Without the erased events the row may no
	// longer fail, so scan the log for the rest.
	rest := fsm.Selection{Filter: r.gen.Filter(), After: max(after, recorded), Before: through + 1}
	return r.view.Each(ctx, rest, func(e *event.Event) (bool, error) {
		folded, err := r.asFolded(e)
		if err != nil {
			return true, err
		}
		if folded == nil || !slices.Contains(r.catalog.KeysOf(r.gen, folded), key) {
			return true, nil
		}
		return visit(e)
	})
}

// recordedThrough returns the position, at most through, up to which a replay can rely on the stored list of a row's events.
func (r *generationReader) recordedThrough(key string, through uint64) (uint64, error) {
	if _, stale := r.stale.firstErased(key); !stale {
		return through, nil
	}
	current, err := r.stored.Row(key)
	if current.Failed != nil {
		through = min(through, current.Failed.Position-1)
	}
	return through, err
}

// eachRecorded calls visit for each event in the stored list of a row's events. It stops and returns false when visit returns false.
func (r *generationReader) eachRecorded(
	key string, after, through uint64, visit func(e *event.Event) (bool, error),
) (more bool, err error) {
	for from := after + 1; from <= through; {
		page, err := r.stored.Events(key, from, math.MaxUint64, positionsPage)
		if err != nil {
			return false, err
		}
		positions := recorded(page)
		events := r.view.At(&positions, through)
		for events.Next() {
			if more, err := visit(events.Event()); err != nil || !more {
				events.Close()
				return false, err
			}
			from = events.Event().Position + 1
		}
		events.Close()
		if events.Err() != nil {
			return false, fmt.Errorf("the events of row %q after position %d: %w", key, from-1, events.Err())
		}
		if len(page) < positionsPage || page[len(page)-1] > through {
			return true, nil
		}
	}
	return true, nil
}

// recorded is an index.Iter over the positions of a row's events.
type recorded []uint64

func (r *recorded) Next() (uint64, bool) {
	if len(*r) == 0 {
		return 0, false
	}
	p := (*r)[0]
	*r = (*r)[1:]
	return p, true
}

func (r *recorded) Seek(p uint64) {
	for len(*r) > 0 && (*r)[0] < p {
		*r = (*r)[1:]
	}
}

func (r *recorded) Err() error { return nil }
func (r *recorded) Close()     {}
