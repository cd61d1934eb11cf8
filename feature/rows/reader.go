package rows

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// Reader reads current and historical rows of a node's projections. It is safe for concurrent use.
//
// A projection folds events into rows, which means that it applies them one by one in log order. A generation is one
// build of a projection. A read pins the active generation, so that its rows are not dropped meanwhile.
type Reader struct {
	m       *fsm.Machine
	stale   staleRowCache
	pages   *semaphore.Weighted // limits how many pages are built concurrently
	cursors atomic.Pointer[cursors]
	watches prefixWatches
	past    pastTables
	healthy healthyScopes
}

// NewReader returns a Reader. A Reader caches what it has computed, so a node should have only one.
func NewReader(m *fsm.Machine) *Reader {
	return &Reader{m: m, pages: semaphore.NewWeighted(int64(max(8, runtime.GOMAXPROCS(0))))}
}

// buildPage limits how many calls of build run concurrently, because each can need several MiB before its response counts
// against a memory budget. build must not wait for a projection to catch up.
func buildPage[T any](ctx context.Context, rd *Reader, build func() (T, error)) (page T, err error) {
	if err := rd.pages.Acquire(ctx, 1); err != nil {
		return page, err
	}
	defer rd.pages.Release(1)
	return build()
}

// rowScope limits a read to the row with a key, or to the rows with a key prefix. The zero value allows all rows. A reader must
// not return other rows, because it may not know which of them reflect erased events.
type rowScope struct{ key, prefix string }

// open opens the projection's active generation for reading at a Moment. It waits until the generation has reached
// position least, and the Moment if that is in the past. The caller must close the reader.
func (rd *Reader) open(ctx context.Context, name string, scope rowScope, at Moment, least uint64) (*generationReader, error) {
	if err := rd.m.WaitPosition(ctx, least); err != nil {
		return nil, err
	}
	for {
		r, err := rd.tryOpen(ctx, name, scope, at, least)
		switch {
		case errors.Is(err, fsm.ErrSuperseded):
			continue
		case err != nil:
			return nil, err
		case !r.moment.final || r.moment.position == math.MaxUint64 || rd.m.Folds().IsFolded(r.gen, r.moment.position):
			return r, nil
		}
		least = r.moment.position
		r.close() // do not hold a view while waiting for the projection to catch up
	}
}

// tryOpen is like open, but does not wait for the Moment. It returns fsm.ErrSuperseded if another generation was
// activated concurrently.
func (rd *Reader) tryOpen(ctx context.Context, name string, scope rowScope, at Moment, least uint64) (*generationReader, error) {
	g, next := rd.m.Catalog().Find(name)
	if g == nil && next == nil {
		return nil, ErrNoProjection
	}
	if g == nil {
		return nil, &BuildingError{rd.m.Folds().Folded(next.ID).Progress()}
	}
	if deletions := rd.m.Deletions(); deletions != nil && g.ByStream() {
		least = max(least, deletions.NewestPosition()) // before that position, the projection may still have rows of deleted streams
	}
	rd.m.Folds().Pin(g)
	if err := rd.m.Folds().WaitFolded(ctx, g, least); err != nil {
		rd.m.Folds().Unpin(g)
		if errors.Is(err, context.DeadlineExceeded) && rd.m.Folds().IsPaused(g) {
			err = fmt.Errorf("%w (%w)", ErrPaused, err)
		}
		return nil, err
	}
	// Check again after opening the view, because another build of the projection may have been activated meanwhile. A newly installed
	// snapshot may also have brought rows that are behind position least, or that still reflect erased events.
	r := &generationReader{m: rd.m, view: rd.m.View(0), gen: g, scope: scope}
	var err error
	if r.catalog = rd.m.Catalog(); !fsm.InForce(r.catalog, g) || !rd.m.Folds().IsFolded(g, max(least, g.Live)) {
		err = fsm.ErrSuperseded
	} else {
		r.gen, _ = r.catalog.Find(name) // reload the generation, which may use newer schemas now
		r.view.SeenBy(r.gen)
		r.stored = fold.NewReader(r.view.State(), r.gen)
	}
	if err == nil {
		r.stale, err = rd.stale.forReader(ctx, r)
	}
	if err == nil {
		stream := ""
		if g.ByStream() {
			stream = scope.key
		}
		r.moment, err = resolve(r.view, at, stream)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// BuildingError indicates that a projection's first build, or the one that adds an index, is not active yet. Progress is
// this node's progress, from 0 to 1.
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
	stored  fold.Reader
	scope   rowScope
	moment  asOf
	stale   *staleRows // rows that still reflect erased events; may be nil if scope has none
	without []uint64   // positions of the events to skip in an erasure dry run, ascending

	staleChanges staleChanges
	past         pastRows
	input        *projection.Input // scratch space; nil until an event is replayed
}

// close releases the view and unpins the generation.
func (r *generationReader) close() {
	r.view.Close()
	r.m.Folds().Unpin(r.gen)
}

// readRows opens a generationReader and calls read with it. It repeats both if payloads were erased at the same time.
func readRows[T any](
	ctx context.Context, rd *Reader, name string, scope rowScope, at Moment, least uint64, read func(*generationReader) (T, error),
) (T, error) {
	return retryIfErased(ctx, rd.m, func() (answer T, err error) {
		r, err := rd.open(ctx, name, scope, at, least)
		if err != nil {
			return answer, err
		}
		defer r.close()
		answer, err = read(r)
		if rd.m.Folds().RefoldedSince(r.view, r.gen) {
			err = errHidden
		}
		return answer, err
	})
}

// retryIfErased calls merge, and repeats it if payloads were erased at the same time (errHidden).
func retryIfErased[T any](ctx context.Context, m *fsm.Machine, merge func() (T, error)) (T, error) {
	for {
		changed := m.Changed() // closed at the next state change, after which new views include the erasure
		answer, err := merge()
		if !errors.Is(err, errHidden) {
			return answer, err
		}
		if err := m.Err(); err != nil {
			return answer, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return answer, ctx.Err()
		}
	}
}

// errHidden indicates that an event was erased, or that the retained fields of deleted events changed, after the view was opened.
// The read must restart, because its result could otherwise reflect only part of that removal.
var errHidden = errors.New("payloads were erased while they were read")

// hasPayload reports whether an event has a payload. The error is errHidden if the payload was erased after the view was opened,
// and ErrDeletedPast if it is gone because its stream was deleted.
func hasPayload(v *fsm.View, e *event.Event) (bool, error) {
	if e.Erased && !e.ErasedCopy && !v.Erasures.Erased(e.Position) {
		if v.Deletions.IsWipeable(e.Position) {
			return false, ErrDeletedPast
		}
		return false, errHidden
	}
	return !e.Erased, nil
}

// beginRead keeps a request consistent while the projection is being updated. Call it before each read of stored rows, and pass endRead the
// position that those rows reflect. endRead lowers the request's position to one that all rows read so far have reached, and the whole
// request is answered as of that position.
func (r *generationReader) beginRead() (endRead func(folded uint64)) {
	least := r.leastFolded()
	return func(folded uint64) {
		r.moment.position = min(r.moment.position, max(folded, least), r.view.Position())
	}
}

// leastFolded returns the position that the projection's background updater has reached, which may be ahead of the stored position.
func (r *generationReader) leastFolded() uint64 {
	if r.gen.Guarding() {
		return 0
	}
	return r.m.Folds().FoldedIn(r.view, r.gen)
}
