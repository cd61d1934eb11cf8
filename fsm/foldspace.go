package fsm

import (
	"maps"
	"slices"
	"sync"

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
// All generations with the same limit may together write maxOverdraft below it. Then they pause, except for those that keep up with
// the log in small batches. A paused generation resumes within sweepEvery.

const (
	// maxOverdraft is how many bytes a node may write below one limit. It lets a small projection catch up on any disk.
	maxOverdraft = 4 << 20
	// largeBatchBytes is the size from which a batch is not small.
	largeBatchBytes = 512 << 10
)

// spaceLimit is a row of the table above.
type spaceLimit int

const (
	limitTight spaceLimit = iota
	limitNoSpare
	limitFull
)

func (l spaceLimit) isPassed(room space.Room) bool {
	switch l {
	case limitTight:
		return room.Full || room.IsTight()
	case limitNoSpare:
		return room.Full || room.Spare() <= 0
	}
	return room.Full
}

// spaceUse describes the recent writes to the records with one origin.
type spaceUse struct {
	limit     spaceLimit
	overdraft int  // bytes written below limit
	isLarge   bool // the last batch was large, and either left events to fold or was written below limit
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

// isCaughtUpLocked reports whether g is at most one batch behind the log. Even a short log can yield large rows, so g must also have
// passed its own definition.
func (f *Folds) isCaughtUpLocked(g *projection.Generation) bool {
	reached := f.reachedLocked(g.ID)
	return reached >= g.ID && reached+fold.BatchWindow >= f.core.published.get().position
}

func (f *Folds) limitLocked(g *projection.Generation) spaceLimit {
	c := f.core.Catalog()
	switch {
	case isNeeded(c, g), f.isCaughtUpLocked(g):
		return limitFull
	case f.reachedLocked(g.ID) < f.purgeNeeds[g.ID], slices.ContainsFunc(activatedWith(c, g), c.HasErased):
		return limitNoSpare
	}
	return limitTight
}

// IsPaused reports whether g has events to fold, but waits for disk space on this node.
func (f *Folds) IsPaused(g *projection.Generation) bool {
	isFoldedByApply := g.Live > 0 && g.Guarding()
	f.mu.Lock()
	defer f.mu.Unlock()
	return !isFoldedByApply && f.reachedLocked(g.ID) < f.core.published.get().position && f.lacksSpaceLocked(g, f.core.opts.Room)
}

// lacksSpaceLocked reports whether the next batch of g must wait. It calls room only if necessary, because that may be a system call.
func (f *Folds) lacksSpaceLocked(g *projection.Generation, room func() space.Room) bool {
	if len(f.spaceUses) == 0 {
		return false
	}
	// After a restart, only its first batch shows how far a live generation is behind. A refold reports no progress until it ends.
	mayBeCaughtUp := f.reachedLocked(g.ID) == 0 && (g.Live > 0 || g.SharesRecords())
	if !f.spaceUses[g.Origin()].isLarge && (mayBeCaughtUp || f.isCaughtUpLocked(g)) {
		return false
	}
	limit, overdraft := f.limitLocked(g), 0
	for _, use := range f.spaceUses {
		if use.limit == limit {
			overdraft += use.overdraft
		}
	}
	return overdraft >= maxOverdraft && limit.isPassed(room())
}

// noteWritten records the size of a batch of g. hasMore means that the batch has not reached the end of the log.
func (f *Folds) noteWritten(g *projection.Generation, size int, hasMore bool) {
	room := sync.OnceValue(f.core.opts.Room)
	f.mu.Lock()
	defer f.mu.Unlock()
	if size == 0 && len(f.spaceUses) == 0 {
		return
	}
	// An overdraft ends when the disk is above its limit again.
	maps.DeleteFunc(f.spaceUses, func(_ uint64, use spaceUse) bool { return use.overdraft > 0 && !use.limit.isPassed(room()) })

	use := spaceUse{limit: f.limitLocked(g)}
	isBelowLimit := use.limit.isPassed(room())
	use.isLarge = size >= largeBatchBytes && (hasMore || isBelowLimit)
	if earlier := f.spaceUses[g.Origin()]; earlier.limit == use.limit {
		use.overdraft = earlier.overdraft
	}
	if isBelowLimit && (use.isLarge || !f.isCaughtUpLocked(g)) {
		use.overdraft += size
	}
	if use.isLarge || use.overdraft > 0 {
		f.spaceUses[g.Origin()] = use
	} else {
		delete(f.spaceUses, g.Origin())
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
	return room.Full || room.IsTight() && !isNeeded(f.core.Catalog(), g)
}
