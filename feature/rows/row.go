package rows

import (
	"context"
	"math"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// State is a row as of a Moment.
type State struct {
	Key        string
	Row        projection.Row
	Init       []byte // the projection's initial state, which is shown if the row's first event could not be applied
	Replayed   uint64 // number of events that were folded for this read
	Final      bool   // later events can't change the result
	AsOf       uint64 // the result includes the events up to this position
	Generation uint64 // projection generation that served the read
	ByStream   bool   // that generation is keyed by stream
}

// Row returns a row of a projection as of a Moment. It waits until events up to position least are
// applied and folded. Errors: ErrNoProjection, *BuildingError, ErrNoRow, ErrNotByStream, and the
// error of ctx.
func (rd *Reader) Row(ctx context.Context, name, key string, at Moment, least uint64) (State, error) {
	return readRows(ctx, rd, name, rowScope{key: key}, at, least, func(r *generationReader) (State, error) { return r.row(ctx, key) })
}

// row returns a row as of the reader's Moment. With ErrNoRow, AsOf is the position as of which
// there is none.
func (r *generationReader) row(ctx context.Context, key string) (State, error) {
	s, err := r.findAtMoment(ctx, key)
	if err != nil {
		return State{}, err
	}
	if !fold.Exists(&s.Row) {
		return State{AsOf: r.moment.position, Generation: r.gen.ID, ByStream: r.gen.ByStream()}, ErrNoRow
	}
	return s, nil
}

// rewind converts a row to its state as of the reader's Moment.
func (r *generationReader) rewind(ctx context.Context, s *State) error {
	var err error
	s.Final = r.moment.final
	s.AsOf = r.moment.position
	s.Row, s.Replayed, err = r.rowAt(ctx, s.Key, s.Row, s.AsOf)
	return err
}

// findAtMoment returns a row as of the reader's Moment. It is no error if the row did not exist then.
func (r *generationReader) findAtMoment(ctx context.Context, key string) (State, error) {
	s, err := r.find(key)
	if err != nil {
		return s, err
	}
	return s, r.rewind(ctx, &s)
}

// find returns the current row. If it does not exist, Row.Events is 0 and Row.Last is the position at which it was
// removed, or 0.
func (r *generationReader) find(key string) (State, error) {
	rows, err := r.findAll([]string{key})
	if err != nil {
		return State{}, err
	}
	return rows[0], nil
}

// findAll is like find for several rows. It is fastest with sorted keys.
func (r *generationReader) findAll(keys []string) ([]State, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	endRead := r.beginRead()
	stored, folded, err := r.stored.Find(keys)
	if err != nil {
		return nil, err
	}
	endRead(folded)
	return r.statesOf(stored)
}

// statesOf converts stored rows to the results of find.
func (r *generationReader) statesOf(stored []fold.KeyedRow) (rows []State, err error) {
	rows = make([]State, len(stored))
	for i := 0; i < len(stored) && err == nil; i++ {
		rows[i] = State{Key: stored[i].Key, Row: stored[i].Row, Init: r.gen.Definition().Init, Generation: r.gen.ID, ByStream: r.gen.ByStream()}
		if !stored[i].Found && r.rowsMayEnd() {
			rows[i].Row, _, err = r.nearest(stored[i].Key, math.MaxUint64)
		}
	}
	return rows, err
}
