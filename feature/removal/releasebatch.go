package removal

import (
	"context"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/feature/task"
	"cairn/fsm/removed"
)

// These bound how long the leader holds back new erasures while nodes are still removing the payloads of earlier ones.
const (
	minBatchWait = 30 * time.Second
	maxBatchWait = 8 * time.Minute
)

var errHeld = task.Waiting("nodes are still removing the payloads of earlier erasures")

// candidate is an erasure whose payloads may be wiped once every live node has a snapshot that includes the position in needs.
type candidate struct {
	last  removed.ErasedPart
	needs uint64
}

// next chooses whether the leader keeps waiting for the snapshots that c needs, or switches to newest. It switches only if c is done or
// newest continues the same erasure, because a slow follower would never catch up with a target that keeps moving.
func (c candidate) next(newest candidate, released uint64) candidate {
	isDone := c.last.Position <= released
	continuesSame := newest.last.ID == c.last.ID && newest.last.Position > c.last.Position
	if isDone || continuesSame {
		return newest
	}
	return c
}

// releaseErased, on the leader, permits removing erased payloads once no live node's snapshot needs them.
func (r *Eraser) releaseErased(ctx context.Context, held func() bool) error {
	released, _ := r.machine.Erasures().Released()
	for part := range r.machine.Erasures().Parts(r.batcher.last.Position) {
		if part.Position == released { // taken from the log, so that a wipe permitted by a previous leader counts too
			r.batcher.note(part, time.Now())
		}
	}

	last, needs := r.machine.Storage().Unneeded()
	if needs == 0 {
		return nil
	}
	if held() {
		return errHeld
	}

	newest := candidate{last: last, needs: needs}
	r.awaited = r.awaited.next(newest, released)
	if err := r.awaitSnapshots(ctx, r.awaited.needs); err != nil {
		return err
	}
	commands, err := ReleaseErased(ctx, r.machine, r.awaited.last)
	r.awaited = candidate{}
	if err != nil {
		return err
	}
	return r.propose(ctx, commands...)
}

// batcher makes the leader delay its permission to wipe newly erased payloads (a release) while nodes are still wiping earlier ones. Each
// permission restarts every node's pass over its files, so with frequent erasures no pass would otherwise finish.
type batcher struct {
	last     removed.ErasedPart // the latest erasure that nodes are permitted to wipe
	released time.Time          // when this node, as the leader, first saw that permission
	wait     time.Duration      // longest delay of the next permission after that time; 0 once no node is wiping
}

// note records that nodes were permitted to wipe the erasures up to last. If that interrupts a running wipe, the next delay doubles, so
// that it adapts to how long a wipe takes in this store.
func (b *batcher) note(last removed.ErasedPart, now time.Time) {
	wait := min(max(2*b.wait, minBatchWait), maxBatchWait)
	*b = batcher{last: last, released: now, wait: wait}
}

// holds reports whether the leader must delay the next permission to wipe. busy reports whether any node is still wiping an erasure.
func (b *batcher) holds(now time.Time, busy func(removed.ErasedPart) bool) bool {
	if b.wait == 0 || now.Sub(b.released) > 2*maxBatchWait || !busy(b.last) {
		b.wait = 0
		return false
	}
	return now.Sub(b.released) < b.wait
}

// holdsRelease reports whether the leader must delay the next permission to wipe, because a reachable node is still wiping.
func (r *Eraser) holdsRelease(ctx context.Context) bool {
	return r.batcher.holds(time.Now(), func(part removed.ErasedPart) bool {
		return working(r.Progress(part.Position)) || slices.ContainsFunc(r.Others(ctx, part.ID), working)
	})
}

// working reports whether a node is actively wiping payloads. It is false while the node is blocked by a failure, by S3 Object Lock or by
// an old data directory that the operator must delete, because those may last for days.
func working(n api.ErasureNode) bool {
	inArchive := n.Archive != nil && !n.Archive.Gone && n.Archive.KeptUntil.IsZero()
	swept := n.Gone || n.Phase == phaseArchive.String() || n.Phase == phaseMovedAside.String()
	return n.Released && n.Failure == "" && (!swept || inArchive)
}
