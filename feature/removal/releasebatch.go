package removal

import (
	"context"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/feature/task"
	"cairn/fsm/removed"
)

// These bound the time between two releases of erasures while nodes are still working on the first.
const (
	minBatchWait = 30 * time.Second
	maxBatchWait = 8 * time.Minute
)

var errHeld = task.Waiting("nodes are still removing the payloads of earlier erasures")

// batcher makes the leader collect erasures while nodes are removing the previous ones. Each release restarts the removal on
// all nodes, so frequent erasures would otherwise never complete.
type batcher struct {
	last     removed.ErasedPart // the latest erasure that this leader has released; zero once no node is working on it
	released time.Time          // when it was released
	wait     time.Duration      // how long the next release may wait after that
}

// note records a release. If the release interrupts a removal, the next one waits twice as long, because a removal takes
// longer in a large store.
func (b *batcher) note(last removed.ErasedPart, now time.Time) {
	*b = batcher{last: last, released: now, wait: min(max(2*b.wait, minBatchWait), maxBatchWait)}
}

// holds reports whether the next release must wait. busy reports whether a node is working on an erasure.
func (b *batcher) holds(now time.Time, busy func(removed.ErasedPart) bool) bool {
	if b.last.Position == 0 || now.Sub(b.released) > 2*maxBatchWait || !busy(b.last) {
		*b = batcher{}
		return false
	}
	return now.Sub(b.released) < b.wait
}

// holdsRelease reports whether the next release, of erasures or deletions, must wait for a reachable node.
func (r *Eraser) holdsRelease(ctx context.Context) bool {
	return r.batcher.holds(time.Now(), func(part removed.ErasedPart) bool {
		return working(r.Progress(part.Position)) || slices.ContainsFunc(r.Others(ctx, part.ID), working)
	})
}

// working reports whether a node is removing payloads. A local failure or an Object Lock does not count, because it may last
// for days.
func working(n api.ErasureNode) bool {
	inArchive := n.Archive != nil && !n.Archive.Gone && n.Archive.KeptUntil.IsZero()
	return n.Released && n.Failure == "" && (!n.Gone || inArchive)
}
