package fsm

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// FoldStatus reports how far a projection generation has processed the log on this node.
type FoldStatus struct {
	Position uint64 // position of the last event that the generation has processed
	Head     uint64 // position of the last event in the log

	// A replay stores its rows only at the end of a window, so Position advances in large steps. These fields describe the work in
	// between, for display.
	Estimated uint64        // position that is equivalent to the work so far; at least Position
	Rate      float64       // recent positions per second; 0 if unknown
	TimeLeft  time.Duration // until Estimated reaches the growing Head; 0 if unknown
}

// Progress returns the fraction of the log that has been processed, from 0 to 1.
func (s FoldStatus) Progress() float64 {
	if s.Position >= s.Head {
		return 1
	}
	return float64(s.Estimated) / float64(s.Head)
}

// catchUp records the progress of a generation's replays.
type catchUp struct {
	begun     time.Time
	estimated uint64
	// The rate is measured from older, which newer replaces once it has a quarter of the build's age. An average over the whole
	// build would mislead if the rules are slow, because a window's scan then ends almost at once.
	older, newer milestone
}

// milestone has the positions of a generation and of the log at one time.
type milestone struct {
	at             time.Time
	position, head uint64
}

// beginCatchUpLocked is called at the start of each window. The measurement starts again if the previous window has stored nothing.
func (f *Folds) beginCatchUpLocked(generation, from, head uint64) {
	if c := f.catchUps[generation]; c == nil || c.estimated > from {
		now := milestone{time.Now(), from, head}
		f.catchUps[generation] = &catchUp{begun: now.at, estimated: from, older: now, newer: now}
	}
}

// estimate implements fold.Replay.Progress.
func (f *Folds) estimate(position uint64, all []*projection.Generation) {
	_, head := f.core.Applied()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range all {
		if f.catchUps[g.ID] == nil { // Apply has taken g over before its first window
			f.beginCatchUpLocked(g.ID, position, head)
		}
		c := f.catchUps[g.ID]
		c.estimated = position // decreases if a window starts again with fewer events
		if position < c.older.position || time.Since(c.newer.at) > max(time.Second, time.Since(c.begun)/4) {
			c.older = c.newer
			c.newer = milestone{time.Now(), c.estimated, head}
		}
	}
}

// Folded returns how far the background work has advanced a projection generation.
func (f *Folds) Folded(generation uint64) FoldStatus {
	s := FoldStatus{Head: f.core.published.get().position}
	f.mu.Lock()
	defer f.mu.Unlock()
	s.Position = min(f.reachedLocked(generation), s.Head) // the generation may have advanced since Head was read
	s.Estimated = s.Position
	c := f.catchUps[generation]
	if c == nil || s.Position == s.Head {
		return s
	}
	s.Estimated = min(max(s.Position, c.estimated), s.Head)
	elapsed := time.Since(c.older.at)
	done := float64(s.Estimated) - float64(c.older.position)
	if done <= 0 || elapsed <= 0 {
		return s
	}
	s.Rate = done / elapsed.Seconds()
	if gained := done - (float64(s.Head) - float64(c.older.head)); gained > 0 {
		const longest = 1000 * 24 * time.Hour // avoids an overflow
		s.TimeLeft = time.Duration(min(float64(elapsed)*float64(s.Head-s.Estimated)/gained, float64(longest)))
	}
	return s
}

// ErrSuperseded is returned when a projection generation is no longer the live one.
var ErrSuperseded = errors.New("another generation of the projection is live")

// InForce reports whether g is the live generation of its projection, the one that serves reads.
func InForce(c *projection.Catalog, g *projection.Generation) bool {
	live, _ := c.Find(g.Name)
	return live != nil && live.ID == g.ID
}

// WaitFolded waits until g has processed the log up to position on this node. It returns ErrSuperseded if g is no
// longer the live generation.
func (f *Folds) WaitFolded(ctx context.Context, g *projection.Generation, position uint64) error {
	if !g.Guarding() {
		// Before the position at which g went live, its rows may reflect only part of an append.
		position = max(position, g.Live)
	}
	var changed <-chan struct{} // nil at first, because most reads need not wait
	for ; ; changed = f.core.SystemChanged() {
		reached := f.IsFolded(g, position)
		// Check this last, so that success proves that g was still live when it reached the position.
		if !InForce(f.core.Catalog(), g) {
			return ErrSuperseded
		}
		if reached {
			return nil
		}
		if err := f.core.Err(); err != nil {
			return err
		}
		if changed == nil {
			continue
		}
		var err error
		if p := &f.core.published; g.Guarding() {
			err = p.wait(ctx, &p.positions, &p.now.position, position, changed)
		} else {
			err = f.await(ctx, g.ID, position, changed)
		}
		if err != nil {
			return cmp.Or(f.core.Err(), err)
		}
	}
}

// IsFolded reports whether the live generation g has processed the log up to position.
func (f *Folds) IsFolded(g *projection.Generation, position uint64) bool {
	reached := f.reached(g.ID)
	if g.Guarding() { // Apply updates generations with guards synchronously
		_, reached = f.core.Applied()
	}
	return reached >= position
}

// FoldedIn returns a lower bound on the position that g has processed in v.State(), or 0 if none is known.
func (f *Folds) FoldedIn(v *View, g *projection.Generation) uint64 {
	position, _ := f.foldedTo(v.image, g)
	return position
}

// Pin keeps the rows of a generation from being deleted, until Unpin. After Pin, the caller must check that the generation is still
// in the catalog. Otherwise its rows may already be deleted.
func (f *Folds) Pin(g *projection.Generation) { f.countReaders(g.Origin(), 1) }

// Unpin undoes one call to Pin.
func (f *Folds) Unpin(g *projection.Generation) { f.countReaders(g.Origin(), -1) }

// LargeRows returns the count of rows that are near their size limit, for each generation.
func (m *Machine) LargeRows() *fold.LargeRows { return &m.largeRows }
