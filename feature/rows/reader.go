package rows

import (
	"context"
	"errors"
	"fmt"
	"math"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Reader reads current and historical rows of a node's projections. It is safe for concurrent use.
type Reader struct {
	m     *fsm.Machine
	stale staleRowCache
}

// NewReader returns a Reader. A Reader caches what it has computed, so a node should have only one.
func NewReader(m *fsm.Machine) *Reader { return &Reader{m: m} }

// open opens the projection's active generation for reading at a Moment. It waits until the generation has reached
// position least, and the Moment if that is in the past. key is set for single-row reads. The caller must close the
// reader.
func (rd *Reader) open(ctx context.Context, name, key string, at Moment, least uint64) (*generationReader, error) {
	if err := rd.m.WaitPosition(ctx, least); err != nil {
		return nil, err
	}
	for {
		r, err := rd.tryOpen(ctx, name, key, at, least)
		switch {
		case errors.Is(err, fsm.ErrSuperseded):
			continue
		case err != nil:
			return nil, err
		case !r.moment.final || r.moment.position == math.MaxUint64 || rd.m.IsFolded(r.gen, r.moment.position):
			return r, nil
		}
		least = r.moment.position
		r.close() // do not hold a view while waiting for the projection to catch up
	}
}

// tryOpen is like open, but does not wait for the Moment. It returns fsm.ErrSuperseded if another generation was
// activated concurrently.
func (rd *Reader) tryOpen(ctx context.Context, name, key string, at Moment, least uint64) (*generationReader, error) {
	g, next := rd.m.Catalog().Find(name)
	if g == nil && next == nil {
		return nil, ErrNoProjection
	}
	if g == nil {
		return nil, &BuildingError{rd.m.Folded(next.ID).Progress()}
	}
	if deletions := rd.m.Deletions(); deletions != nil && g.ByStream() {
		least = max(least, deletions.Newest()) // before that position, the projection may still have rows of deleted streams
	}
	rd.m.Pin(g.ID)
	if err := rd.m.WaitFolded(ctx, g, least); err != nil {
		rd.m.Unpin(g.ID)
		return nil, err
	}
	// The rows are valid at the view's position only if the generation is still active after the view is opened.
	r := &generationReader{m: rd.m, view: rd.m.View(0), gen: g, keys: fold.KeysOf(g)}
	var err error
	if r.catalog = rd.m.Catalog(); !fsm.InForce(r.catalog, g) {
		err = fsm.ErrSuperseded
	} else {
		r.gen, _ = r.catalog.Find(name) // reload the generation, which may use newer schemas now
		r.view.SeenBy(r.gen)
	}
	if err == nil {
		r.stale, err = rd.stale.forGeneration(r.view, r.catalog, rd.m.Erasures(), rd.m.Deletions(), r.gen)
	}
	if err == nil {
		stream := ""
		if g.ByStream() {
			stream = key
		}
		r.moment, err = resolve(r.view, at, stream)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// BuildingError indicates that a projection's first build is not active yet. Progress is this node's progress, from 0
// to 1.
type BuildingError struct{ Progress float64 }

// Error implements error.
func (e *BuildingError) Error() string {
	return fmt.Sprintf("the projection is being built, %.0f %% is done: try again", 100*e.Progress)
}

// generationReader reads the rows of one generation (build) of a projection as of a Moment. It is not safe for
// concurrent use.
type generationReader struct {
	m       *fsm.Machine
	view    *fsm.View
	gen     *projection.Generation
	catalog *projection.Catalog
	keys    fold.Keys
	moment  asOf
	stale   *staleRows // nil = no row has erased events
	without []uint64   // positions of the events to skip in an erasure dry run, ascending
}

// close releases the view and unpins the generation.
func (r *generationReader) close() {
	r.view.Close()
	r.m.Unpin(r.gen.ID)
}

// readRows opens a generationReader and calls read with it. It repeats both if payloads were erased at the same time.
func readRows[T any](
	ctx context.Context, rd *Reader, name, key string, at Moment, least uint64, read func(*generationReader) (T, error),
) (T, error) {
	return retryIfErased(ctx, rd.m, func() (answer T, err error) {
		r, err := rd.open(ctx, name, key, at, least)
		if err != nil {
			return answer, err
		}
		defer r.close()
		return read(r)
	})
}

// retryIfErased calls merge, and repeats it if payloads were erased at the same time (errHidden).
func retryIfErased[T any](ctx context.Context, m *fsm.Machine, merge func() (T, error)) (T, error) {
	for {
		known := m.Changed() // closed at the next state change, after which new views include the erasure
		answer, err := merge()
		if !errors.Is(err, errHidden) {
			return answer, err
		}
		if err := m.Err(); err != nil {
			return answer, err
		}
		select {
		case <-known:
		case <-ctx.Done():
			return answer, ctx.Err()
		}
	}
}

// errHidden indicates that an event was erased after the view was opened. The read must restart, because its result
// could otherwise reflect only part of an erasure.
var errHidden = errors.New("payloads were erased while they were read")

// hasPayload reports whether an event has a payload. The error is errHidden if the payload was erased after the view was opened,
// and ErrDeletedPast if it is gone because its stream was deleted.
func hasPayload(v *fsm.View, e *event.Event) (bool, error) {
	if e.Erased && !e.ErasedCopy && !v.Erasures.Erased(e.Position) {
		if v.Deletions.Gone(e.Position) {
			return false, ErrDeletedPast
		}
		return false, errHidden
	}
	return !e.Erased, nil
}

// records returns records of the generation as they are now. They may be newer than the view, and newer than records that were read
// before. So each call moves the reader's Moment back to a position that all records read so far include. The whole read is then
// answered as of that position.
func (r *generationReader) records(prefix, from []byte, limit int) (pairs []index.Pair, err error) {
	err = r.readAndLimit(func(of fsm.StateReader, cursorKey []byte) (cursor []byte, position uint64, err error) {
		pairs, cursor, position, err = of.Rows(prefix, from, limit, cursorKey)
		return cursor, position, err
	})
	return pairs, err
}

// readAndLimit calls read, which reads records. Then it moves the reader's Moment back to the position up to which these records
// are folded, if that is earlier. read must also return the value of cursorKey from the same point in time, unless cursorKey is
// nil.
func (r *generationReader) readAndLimit(read func(of fsm.StateReader, cursorKey []byte) (cursor []byte, position uint64, err error)) error {
	var cursorKey []byte
	if !r.gen.Guarding() { // generations with guards are folded by Apply, so their rows are as of the index's position
		cursorKey = r.keys.Cursor()
	}
	folded := r.m.FoldedIn(r.view, r.gen) // taken before read, so the records are folded at least this far
	cursor, position, err := read(r.view.State(), cursorKey)
	if err == nil && cursorKey != nil {
		position, err = fold.DecodeCursor(cursor)
		position = max(position, folded)
	}
	r.moment.position = min(r.moment.position, position, r.view.Position())
	return err
}
