package fsm

import (
	"slices"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/space"
)

// The rows of a projection can be much larger than its events, so folding pauses before it has filled the disk. Only large work
// pauses: a generation that has not caught up, and has written maxOverdraft below its limit. That limit depends on what waits:
//
//	waiting for the generation   limit             so that
//	nothing                      a tight disk      appends keep their space
//	the purge of deleted rows    no spare space    the reserve remains
//	reads or an erasure          a full disk       the node can still start, and delete the projection
//
// A paused generation resumes within sweepEvery.

// maxOverdraft is how many bytes a generation may write below its limit. It lets a small projection catch up on any disk.
const maxOverdraft = 4 << 20

// isOptionalBuild reports whether g adds a copy of a projection's rows for which neither reads nor erasures wait.
func isOptionalBuild(c *projection.Catalog, g *projection.Generation) bool {
	if g.Live > 0 || g.SharesRecords() {
		return false
	}
	_, _, activatedTogether := c.Pending()
	if !slices.ContainsFunc(activatedTogether, func(other *projection.Generation) bool { return other.ID == g.ID }) {
		activatedTogether = []*projection.Generation{g}
	}
	return !slices.ContainsFunc(activatedTogether, func(next *projection.Generation) bool {
		live, _ := c.Find(next.Name)
		return c.HasErased(next) || live != nil && c.HasErased(live)
	})
}

// IsPaused reports whether g waits for disk space on this node. A finished build never does.
func (f *Folds) IsPaused(g *projection.Generation) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lacksSpaceLocked(g, f.core.opts.Room)
}

// lacksSpaceLocked implements IsPaused. It calls room only if necessary, because that may be a system call.
func (f *Folds) lacksSpaceLocked(g *projection.Generation, room func() space.Room) bool {
	return f.overdrawn[g.ID] >= maxOverdraft && f.isBelowLimitLocked(g, room())
}

// isBelowLimitLocked reports whether the writes of g count towards maxOverdraft.
func (f *Folds) isBelowLimitLocked(g *projection.Generation, room space.Room) bool {
	if !room.Full && !room.IsTight() {
		return false
	}
	current := f.core.published.get()
	reached := f.reachedLocked(g.ID)
	// Even a short log can yield large rows, so a generation must also have passed its own definition.
	isCaughtUp := reached >= g.ID && reached+fold.BatchWindow >= current.position
	switch {
	case isCaughtUp:
		return false
	case !isOptionalBuild(current.catalog, g):
		return room.Full
	case reached < f.purgeNeeds[g.ID]:
		return room.Spare() <= 0
	}
	return true
}

// noteWritten records the size of a batch of g.
func (f *Folds) noteWritten(g *projection.Generation, size int) {
	if size == 0 {
		return
	}
	room := f.core.opts.Room()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isBelowLimitLocked(g, room) {
		f.overdrawn[g.ID] += size
	} else {
		delete(f.overdrawn, g.ID)
	}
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
	return room.Full || room.IsTight() && isOptionalBuild(f.core.Catalog(), g)
}
