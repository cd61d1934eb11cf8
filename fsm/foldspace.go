package fsm

import (
	"cairn/fsm/projection"
	"cairn/internal/space"
)

// The rows of a projection can be much larger than its events, so folding pauses before it has filled the disk:
//
//	generation                       pauses when the room is   so that
//	a build with its own records     tight                     appends keep their space
//	any other                        full, after maxOverdraft  the node can still start, and delete the projection
//
// The others continue for longer, because reads or erasures wait for them. A paused generation resumes within sweepEvery.

// maxOverdraft is how many bytes a generation may write to a full disk. It lets an ordinary projection catch up, and serve reads.
const maxOverdraft = 4 << 20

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
	return f.overdrawn[g.ID] >= maxOverdraft && room().Full
}

// noteWritten records the size of a batch of g.
func (f *Folds) noteWritten(g *projection.Generation, size int) {
	if size == 0 {
		return
	}
	isFull := f.core.opts.Room().Full
	f.mu.Lock()
	defer f.mu.Unlock()
	if isFull {
		f.overdrawn[g.ID] += size
	} else {
		delete(f.overdrawn, g.ID)
	}
}

// hasSpaceForWindow reports whether a window of g may begin or continue. Otherwise g may continue in batches, which write
// much less at a time.
func (f *Folds) hasSpaceForWindow(g *projection.Generation) bool {
	room := f.core.opts.Room()
	return !room.Full && !(isBuild(g) && room.IsTight())
}
