package fsm

import (
	"maps"
	"slices"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/space"
)

// The rows of a projection can be much larger than its events, so folding pauses before it has filled the disk. Every generation
// has a limit of free space, which depends on what waits for it:
//
//	waiting for the generation   limit             so that
//	nothing                      a tight disk      appends keep their space
//	a removal                    no spare space    the reserve remains
//	reads or its activation      a full disk       the node can still start, and delete the projection
//
// A batch is checked before it is written. If it would pass the limit, it must fit into the node's overdraft for that limit, or be
// a small batch at the end of the log. Otherwise it is discarded, and the generation pauses until a batch of that size fits. It then
// resumes within sweepEvery.

const (
	// maxOverdraft is how many bytes all generations together may write below one limit. It lets a small projection catch up on any disk.
	maxOverdraft = 4 << 20
	// maxSmallBatch is the size in bytes up to which a batch at the end of the log is always written.
	maxSmallBatch = 512 << 10
)

// spaceLimit is a row of the table above.
type spaceLimit int

const (
	limitTight spaceLimit = iota
	limitNoSpare
	limitFull
)

// isPassed reports whether the disk is below l after a batch of this size, which is written to the WAL and then to a table.
func (l spaceLimit) isPassed(room space.Room, size int) bool {
	room.Free -= 2 * int64(size)
	switch {
	case room.Reserve == 0: // the free space is unknown
		return false
	case room.Full:
		return true
	case l == limitTight:
		return room.IsTight()
	case l == limitNoSpare:
		return room.Spare() <= 0
	}
	return room.Free < room.Reserve/2
}

// overdraft identifies the bytes that were written below a limit to the records with an origin.
type overdraft struct {
	origin uint64
	limit  spaceLimit
}

// activatedWith returns g and the builds that can only go live together with it.
func activatedWith(c *projection.Catalog, g *projection.Generation) []*projection.Generation {
	_, _, builds := c.Pending()
	if slices.ContainsFunc(builds, func(other *projection.Generation) bool { return other.ID == g.ID }) {
		return builds
	}
	return []*projection.Generation{g}
}

// isNeeded reports whether reads depend on g: it has the rows of a live projection, or must replace rows that include erased events.
func isNeeded(c *projection.Catalog, g *projection.Generation) bool {
	return g.Live > 0 || g.SharesRecords() || slices.ContainsFunc(activatedWith(c, g), func(next *projection.Generation) bool {
		live, _ := c.Find(next.Name)
		return live != nil && c.HasErased(live)
	})
}

// isCaughtUp reports whether g is at most one batch behind the log at a position. Even a short log can yield large rows, so a build
// must also have passed its own definition.
func (f *Folds) isCaughtUp(g *projection.Generation, position uint64) bool {
	isBuilt := g.Live > 0 || position >= g.ID
	return isBuilt && position+fold.BatchWindow >= f.core.published.get().position
}

func (f *Folds) limitLocked(g *projection.Generation) spaceLimit {
	c := f.core.Catalog()
	reached := f.reachedLocked(g.ID)
	switch {
	case isNeeded(c, g), f.isCaughtUp(g, reached):
		return limitFull
	case reached < f.purgeNeeds[g.ID], slices.ContainsFunc(activatedWith(c, g), c.HasErased):
		return limitNoSpare
	}
	return limitTight
}

// fitsLocked reports whether a batch leaves the disk above limit, or fits into the overdraft.
func (f *Folds) fitsLocked(limit spaceLimit, room space.Room, size int) bool {
	total := size
	for o, written := range f.overdrafts {
		if o.limit == limit {
			total += written
		}
	}
	return total <= maxOverdraft || !limit.isPassed(room, size)
}

// admit implements fold.Batch.Admit for the batch of g that begins after position from.
func (f *Folds) admit(g *projection.Generation, from uint64, size int) error {
	if size == 0 || size <= maxSmallBatch && f.isCaughtUp(g, from) {
		return nil
	}
	room := f.core.opts.Room()
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.overdrafts, func(o overdraft, _ int) bool { return !o.limit.isPassed(room, maxOverdraft) })
	limit := f.limitLocked(g)
	if !f.fitsLocked(limit, room, size) {
		f.refused[g.Origin()] = size
		delete(f.caches, g.ID)
		return errInterrupted
	}
	if limit.isPassed(room, size) {
		f.overdrafts[overdraft{g.Origin(), limit}] += size
	}
	return nil
}

// IsPaused reports whether g waits for disk space on this node.
func (f *Folds) IsPaused(g *projection.Generation) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lacksSpaceLocked(g, f.core.opts.Room)
}

// PausedBeforeErasure returns a generation that waits for disk space on this node while an erasure waits for it, or nil.
func (f *Folds) PausedBeforeErasure() *projection.Generation {
	c := f.core.Catalog()
	awaitsRecomputation := func(g *projection.Generation) bool {
		live, _ := c.Find(g.Name)
		return c.HasErased(g) || live != nil && c.HasErased(live)
	}
	for _, g := range c.Generations() {
		if f.IsPaused(g) && slices.ContainsFunc(activatedWith(c, g), awaitsRecomputation) {
			return g
		}
	}
	return nil
}

// lacksSpaceLocked implements IsPaused, and ends the pause if the refused batch now fits. It calls room only if necessary, because that
// may be a system call.
func (f *Folds) lacksSpaceLocked(g *projection.Generation, room func() space.Room) bool {
	size, wasRefused := f.refused[g.Origin()]
	if wasRefused && !f.fitsLocked(f.limitLocked(g), room(), size) {
		return true
	}
	delete(f.refused, g.Origin())
	return false
}

// notePurgeNeeds records that the purge of deleted rows waits until g has reached position.
func (f *Folds) notePurgeNeeds(g *projection.Generation, position uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.purgeNeeds[g.ID] = position
}

// lacksSpaceForWindow reports whether a window of g must not begin or continue. g may then continue in batches, which write
// much less at a time.
func (f *Folds) lacksSpaceForWindow(g *projection.Generation) bool {
	room := f.core.opts.Room()
	return room.Full || room.IsTight() && !isNeeded(f.core.Catalog(), g)
}
