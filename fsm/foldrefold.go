package fsm

import (
	"time"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// A refold removes the effect of erased events from a projection without a full rebuild. The new generation (build) shares
// the records of its predecessor, and only the affected rows are computed again from their events. See fold.Refold.
// A generation that changes only guards takes the same path, with no rows to recompute.

// refoldPause is how long a refold waits before it checks again for a savepoint or for replayed entries.
const refoldPause = 5 * time.Millisecond

// refolding is the progress of a refold in one image. After a crash, the refold starts again.
type refolding struct {
	*fold.Refold // nil until the affected rows are known
	of           *image
	folded       uint64 // position up to which the shared records are folded
}

// refold advances a generation that shares its predecessor's records. It reports no progress until the erased events are
// removed from them, so that neither the leader nor a reader uses the generation earlier. Readers of the predecessor
// already skip those events, so the rows are changed in place.
func (f *Folds) refold(v *View, g *projection.Generation) error {
	if g.Guarding() {
		return f.prepareRefold(v, g)
	}

	job := f.refolds[g.ID]
	if job == nil || job.of != v.image {
		job = &refolding{of: v.image}
		f.refolds[g.ID] = job
	}

	if !f.mayChangeShared(v, g) {
		f.pausedUntil = time.Now().Add(refoldPause)
		return nil
	}
	if err := f.foldShared(v, g, job); err != nil {
		return err
	}

	refolded, err := fold.RefoldedPosition(v.image.index, g)
	switch {
	case err != nil:
		return err
	case refolded >= g.ID:
		delete(f.refolds, g.ID)
		f.report(v.image, job.folded, g)
		return nil
	case job.folded < g.ID:
		return nil
	case job.folded > v.Position(): // after a crash, the rows may be ahead of the log
		f.pausedUntil = time.Now().Add(refoldPause)
		return nil
	}
	return f.stepRefold(v, g, job)
}

// needsRefold reports whether the progress of g is up to refold.
func (f *Folds) needsRefold(v *View, g *projection.Generation) bool {
	_, known := f.foldedTo(v.image, g)
	return g.SharesRecords() && (g.Live == 0 || !known)
}

// mayChangeShared reports whether a savepoint covers the definition of g, and requests one otherwise. Without it, a crash or a
// snapshot could combine the new rows with a state that lacks the erasure.
func (f *Folds) mayChangeShared(v *View, g *projection.Generation) bool {
	return v.Position() >= g.ID && f.saveThrough(g.ID)
}

// prepareRefold recomputes the affected rows of a generation with guards in memory. The guards must see the change at the same
// position on all nodes, so decider.takeOver stores it. The reported progress keeps the leader from activating the generation
// until few events remain for Apply.
func (f *Folds) prepareRefold(v *View, g *projection.Generation) error {
	if v.Position() < g.ID || !f.begin(g.ID) { // an earlier view may lack some of the erasures
		return nil
	}
	defer f.end()

	h := v.RowHistory(f.catalog, g, v.Position(), f.core.ended)
	h.Resolver = f.resolver(v)
	refold := f.preparedRefold(v.image, g)
	if refold == nil {
		var err error
		if refold, err = h.NewRefold(); err != nil {
			return err
		}
		f.mu.Lock()
		f.prepared[g.ID] = &refolding{Refold: refold, of: v.image}
		f.mu.Unlock()
	}
	reached, err := refold.Prepare(h)
	if reached > 0 {
		f.report(v.image, reached, g)
	}
	return err
}

// preparedRefold returns the work of prepareRefold in an image, or nil. The caller must own g, through begin or takeOver.
func (f *Folds) preparedRefold(img *image, g *projection.Generation) *fold.Refold {
	f.mu.Lock()
	defer f.mu.Unlock()
	if job := f.prepared[g.ID]; job != nil && job.of == img {
		return job.Refold
	}
	return nil
}

// foldShared folds a batch of new events into the records that g shares, and updates job.folded.
func (f *Folds) foldShared(v *View, g *projection.Generation, job *refolding) error {
	live, _ := f.catalog.Find(g.Name)
	if live.ID != g.ID {
		err := f.foldBatch(v, live)
		if position, known := f.foldedTo(v.image, live); known {
			job.folded = position
		}
		return err
	}
	stored, err := fold.StoredCursor(v.image.index, g)
	if err != nil {
		return err
	}
	reached, err := f.foldFrom(v, g, max(stored, job.folded))
	if err != nil {
		return err // the stored cursor may be behind rows that the refold has begun, so job.folded must not fall back to it
	}
	job.folded = reached
	return nil
}

// stepRefold runs one step of a refold and stores its changes.
func (f *Folds) stepRefold(v *View, g *projection.Generation, job *refolding) (err error) {
	h := v.RowHistory(f.catalog, g, job.folded, f.core.ended)
	h.Resolver = f.resolver(v)
	if job.Refold == nil {
		f.noteRefolding(g)
		job.Refold, err = h.NewRefold()
		return err
	}
	pairs, err := job.Step(h)
	if err != nil || len(pairs) == 0 {
		return err
	}
	live, _ := f.catalog.Find(g.Name)
	delete(f.caches, live.ID) // the write bypasses the cache
	f.core.largeRows.Note(pairs)
	v.image.refoldedKeys.note(g, pairs)
	return v.image.index.WriteRows(pairs)
}

// RowHistory returns the history of g's rows, which are folded up to position through. An error from stop aborts its
// methods. The view includes deleted events from then on.
func (v *View) RowHistory(c *projection.Catalog, g *projection.Generation, through uint64, stop func() error) *fold.History {
	return &fold.History{
		Batch:   fold.Batch{Catalog: c, Generation: g, Resolver: v.Resolver(), Stop: stop},
		Records: v.image.index, Through: through, Streams: v.WithDeleted().index, Read: v.image.log.ReadStored,
	}
}

// noteRefolding must be called before g changes the records that it shares.
func (f *Folds) noteRefolding(g *projection.Generation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.erased[g.Origin()] = max(f.erased[g.Origin()], g.Refolds)
}

// RefoldedSince reports whether the records of g may reflect an erasure that v does not include.
func (f *Folds) RefoldedSince(v *View, g *projection.Generation) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.erased[g.Origin()] > v.Erasures.NewestPosition()
}
