package rows

import (
	"context"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// The tests are in an external package because fsmtest imports this one. This file exports the internals that they need.

const LongAbsence = longAbsence

var (
	ErrHidden = errHidden
	CursorsOf = (*Reader).cursorsOf
	CipherOf  = cipherOf
)

// DefineUnchecked is DefineCommand without its checks.
func DefineUnchecked(m *fsm.Machine, d *projection.Definition, body event.ProjectionDefined) (event.Command, error) {
	return defineCommand(m, d, body)
}

func StateOfStream(ctx context.Context, v *fsm.View, as Forms, stream string, at Moment) (StreamState, error) {
	return stateOfStream(ctx, v, as, stream, at)
}

func RetryIfErased[T any](ctx context.Context, m *fsm.Machine, merge func() (T, error)) (T, error) {
	return retryIfErased(ctx, m, merge)
}

func ReadRows[T any](ctx context.Context, rd *Reader, name, key string, at Moment, least uint64, read func(*RowReader) (T, error)) (T, error) {
	return readRows(ctx, rd, name, rowScope{key: key}, at, least, read)
}

// HasReadErased reports whether any read has had to read erased events.
func (rd *Reader) HasReadErased() bool {
	for _, generation := range rd.stale.generations {
		if len(generation.rows.Load().first) > 0 {
			return true
		}
	}
	return false
}

type RowReader = generationReader

func (rd *Reader) OpenReader(ctx context.Context, name, key string, at Moment, least uint64) (*RowReader, error) {
	return rd.open(ctx, name, rowScope{key: key}, at, least)
}

func (rd *Reader) List(ctx context.Context, r *RowReader, q Query) (Page, error) {
	return rd.list(ctx, r, q)
}

func (r *generationReader) Close()                             { r.close() }
func (r *generationReader) Generation() *projection.Generation { return r.gen }
func (r *generationReader) Row(ctx context.Context, key string) (State, error) {
	return r.row(ctx, key)
}
func (r *generationReader) Rows(ctx context.Context, q *Query) (Page, error) { return r.rows(ctx, q) }
func (r *generationReader) Rewind(ctx context.Context, s *State) error       { return r.rewind(ctx, s) }
func (r *generationReader) AllRows(ctx context.Context, q *Query) nextRows   { return r.allRows(ctx, q) }

func (r *generationReader) RowsFrom(ctx context.Context, q *Query) (nextRows, error) {
	return r.rowsFrom(ctx, q)
}

func (r *generationReader) Page(ctx context.Context, q *Query, next nextRows) (Page, error) {
	return r.page(ctx, q, next)
}

func (r *generationReader) History(ctx context.Context, key string, after uint64, limit, bytes int) (HistoryPage, error) {
	return r.history(ctx, key, after, limit, bytes)
}

func (r *generationReader) TryWithout(ctx context.Context, position uint64, t *Without) error {
	r.without = []uint64{position}
	return r.tryRows(ctx, t)
}

// FindStaleRowsAgain repeats the last step of opening r, with an empty cache.
func (r *generationReader) FindStaleRowsAgain(ctx context.Context) (err error) {
	r.stale, err = new(staleRowCache).forReader(ctx, r)
	return err
}

// IsStaleAfterSlowSearch reports whether a search for stale rows finds a key, if it began when r was opened and reads the events now.
func (r *generationReader) IsStaleAfterSlowSearch(key string) (bool, error) {
	generation := new(staleRowCache).of(r.catalog, r.gen)
	stale, err := generation.update(r.view, r.catalog, r.view.Erasures, r.view.Deletions, r.gen)
	_, isStale := stale.firstErased(key)
	return isStale, err
}
