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

// candidate is an erasure that may be released once every live node has a snapshot that includes position needs.
type candidate struct {
	last  removed.ErasedPart
	needs uint64
}

// next returns the candidate to wait for. A later erasure does not replace c, because a slow follower would then never
// have a sufficiently recent snapshot. A later part of the same erasure does, so that one sweep covers all parts.
func (c candidate) next(newest candidate, released uint64) candidate {
	if c.last.Position <= released || newest.last.ID == c.last.ID && newest.last.Position > c.last.Position {
		return newest
	}
	return c
}

// releaseErased, on the leader, permits removing erased payloads once no live node's snapshot needs them.
func (r *Eraser) releaseErased(ctx context.Context, held func() bool) error {
	released, _ := r.machine.Erasures().Released()
	for part := range r.machine.Erasures().Parts(r.batcher.last.Position) {
		if part.Position == released { // also if an earlier leader has released it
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
	r.awaited = r.awaited.next(candidate{last, needs}, released)
	if err := r.awaitSnapshots(ctx, r.awaited.needs); err != nil {
		return err
	}
	commands, err := ReleaseErased(ctx, r.machine, r.awaited.last)
	if r.awaited = (candidate{}); err != nil {
		return err
	}
	return r.propose(ctx, commands...)
}

// batcher makes the leader collect erasures while nodes are removing the previous ones. Each release restarts the removal on
// all nodes, so frequent erasures would otherwise never complete.
type batcher struct {
	last     removed.ErasedPart // the latest released erasure
	released time.Time          // when this node, as the leader, first saw that release
	wait     time.Duration      // how long the next release may wait after that; 0 once no node is working on it
}

// note records a release. If the release interrupts a removal, the next one waits twice as long, because a removal takes
// longer in a large store.
func (b *batcher) note(last removed.ErasedPart, now time.Time) {
	*b = batcher{last: last, released: now, wait: min(max(2*b.wait, minBatchWait), maxBatchWait)}
}

// holds reports whether the next release must wait. busy reports whether a node is working on an erasure.
func (b *batcher) holds(now time.Time, busy func(removed.ErasedPart) bool) bool {
	if b.wait == 0 || now.Sub(b.released) > 2*maxBatchWait || !busy(b.last) {
		b.wait = 0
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

// working reports whether a node is removing payloads. A local failure, an Object Lock or a moved-aside directory does
// not count, because it may last for days.
func working(n api.ErasureNode) bool {
	inArchive := n.Archive != nil && !n.Archive.Gone && n.Archive.KeptUntil.IsZero()
	swept := n.Gone || n.Phase == phaseArchive.String() || n.Phase == phaseMovedAside.String()
	return n.Released && n.Failure == "" && (!swept || inArchive)
}
