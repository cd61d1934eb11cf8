package fsm

import (
	"cairn/fsm/projection"
	"cairn/internal/space"
)

// The rows of a projection can be much larger than its events, so folding pauses before it has filled the disk:
//
//	generation                       pauses when the room is   so that
//	a build with its own records     tight                     appends keep their space
//	any other that is far behind     full                      the node can still start, and delete the projection
//
// The others continue for longer, because reads or erasures wait for them. A paused generation resumes within sweepEvery.

// isBuild reports whether g adds a copy of a projection's rows that nothing reads yet.
func isBuild(g *projection.Generation) bool { return g.Live == 0 && !g.SharesRecords() }

// IsPaused reports whether g waits for disk space on this node.
func (f *Folds) IsPaused(g *projection.Generation) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lacksSpaceLocked(g, f.core.opts.Room)
}

// lacksSpaceLocked implements IsPaused. It calls room only if necessary, because that may be a system call.
func (f *Folds) lacksSpaceLocked(g *projection.Generation, room func() space.Room) bool {
	if isBuild(g) {
		return room().IsTight()
	}
	return f.dense[g.ID] && room().Full
}

// hasSpaceForWindow reports whether a window of g may begin or continue. Otherwise a batch, which writes much less, finds out
// whether g is far behind.
func (f *Folds) hasSpaceForWindow(g *projection.Generation) bool {
	room := f.core.opts.Room()
	return !room.Full && !(isBuild(g) && room.IsTight())
}
