package fsm

import (
	"context"
	"errors"
	"math"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// To reclaim a segment is to rewrite it without the payloads of deleted events. One round of deletions may affect every
// segment, so that work is separate from the steps in storagewipe.go, for which erasures wait.

// ReclaimSegments wipes the payloads of the deletions that were permitted up to position through, and compresses their segments.
// WipeSegments must have been called for that position, and replacementCount is as for RecordWiped. It yields to later calls
// of WipeSegments, and treats corrupt segments in the same way. pace may be nil.
func (s *Storage) ReclaimSegments(ctx context.Context, through, replacementCount uint64, pace eventlog.Pace) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	deleted, err := s.unreclaimedPayloads(ctx, img, through)
	if err != nil {
		return err
	}

	// Stop as soon as a snapshot is installed, because erasures wait until the old image is released.
	paceWhileCurrent := func(ctx context.Context, bytes int) error {
		if s.ReplacementCount() != replacementCount {
			return ErrFilesReplaced
		}
		if pace == nil {
			return ctx.Err()
		}
		return pace(ctx, bytes)
	}
	err = s.wipeEachSegment(ctx, img, through, deleted, func(payloads []uint64) error {
		for {
			err := img.log.WipeSlowly(ctx, payloads, paceWhileCurrent)
			if !errors.Is(err, eventlog.ErrInterrupted) {
				return err
			}
		}
	})
	if err != nil {
		return err
	}

	img.replacing.Lock()
	defer img.replacing.Unlock()
	if img.replacementCount.Load() != replacementCount {
		return ErrFilesReplaced
	}
	img.reclaimed.Store(max(through, img.reclaimedPosition()))
	return s.storeWipedLocked(img, img.swept.Load())
}

// ReclaimedThrough returns the highest position, up to limit, before which no wipe permit awaits ReclaimSegments.
func (s *Storage) ReclaimedThrough(limit uint64) uint64 {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0
	}
	defer img.release()
	return s.reclaimedThrough(img, limit)
}

func (s *Storage) reclaimedThrough(img *image, limit uint64) uint64 {
	reclaimed := img.reclaimedPosition()
	next, isPending := s.core.published.get().Deletions.NextPermit(reclaimed + 1)
	if isPending && next <= limit {
		return reclaimed
	}
	return limit
}

func (img *image) reclaimedPosition() uint64 {
	return max(img.log.WipedPosition(), img.reclaimed.Load())
}

// permittedPayloads are the payloads of the deletions that were permitted in the position range (after, through].
type permittedPayloads struct {
	after, through uint64
	payloads       *positions.Set
}

// unreclaimedPayloads returns the deleted payloads that were permitted up to position through, and may still be in segments.
// It caches them, so that an erasure need not read a round of deletions again.
func (s *Storage) unreclaimedPayloads(ctx context.Context, img *image, through uint64) (*positions.Set, error) {
	after := img.reclaimedPosition()
	if known := img.unreclaimed.Load(); known != nil && known.after == after && known.through <= through {
		next, hasNext := s.core.published.get().Deletions.NextPermit(known.through + 1)
		if !hasNext || next > through {
			return known.payloads, nil
		}
	}
	payloads, err := s.RemovedPayloads(ctx, event.StreamDeletions, after, through)
	if err == nil {
		img.unreclaimed.Store(&permittedPayloads{after, through, payloads})
	}
	return payloads, err
}

// urgentDeletedPayloads returns the unreclaimed payloads that WipeSegments must remove, which are all those in:
//
//   - The last segment. Its hash in a snapshot covers payloads, so a later change would fail the transfers that are in progress.
//   - A segment with an erased payload. The node uploads it, which must not return deleted payloads to the archive.
//   - Any segment, if an earlier release may have planned an erasure. Its plan omits the events that a deletion permits wiping.
//
// It also indexes the timers, because every wipe of deleted payloads follows a call of it.
func (s *Storage) urgentDeletedPayloads(ctx context.Context, img *image, through uint64) (urgent *positions.Set, err error) {
	deleted, err := s.unreclaimedPayloads(ctx, img, through)
	if err != nil || deleted.Len() == 0 {
		return nil, err
	}
	erased, err := s.RemovedPayloads(ctx, event.StreamErasures, img.recordedPosition(), through)
	if err != nil {
		return nil, err
	}

	v := s.core.View(0)
	defer v.Close()
	// Only its copy has the tags by which a later erasure finds a timer. A corrupt segment must not delay the wipe.
	if err := v.IndexTimers(ctx); err != nil && !errors.As(err, new(*eventlog.CorruptError)) {
		return nil, err
	}
	if err := img.index.SyncRows(); err != nil { // after a crash, the node could not index the wiped copies again
		return nil, err
	}
	mayOmitAny, err := v.mayHaveOlderErasure(ctx, img.sweptPosition())
	if err != nil {
		return nil, err
	}
	if mayOmitAny && erased.Len() > 0 {
		return deleted, nil
	}
	for first, last := range img.segmentRanges(through) {
		isLast := last == math.MaxUint64
		hasErased := len(erased.Within(first, last)) > 0
		if isLast || hasErased {
			urgent = urgent.With(deleted.Within(first, last))
		}
	}
	return urgent, nil
}

// mayHaveOlderErasure reports whether an erasure after a position may precede event.ClusterVersionErasedDeletions.
func (v *View) mayHaveOlderErasure(ctx context.Context, after uint64) (bool, error) {
	if v.version < event.ClusterVersionErasedDeletions {
		return true, nil
	}
	first := func(stream string, after uint64, matches func(*event.Event) bool) (position uint64, err error) {
		err = v.Each(ctx, Selection{Filter: event.Filter{Stream: stream}, After: after}, func(e *event.Event) (bool, error) {
			if matches(e) {
				position = e.Position
			}
			return position == 0, nil
		})
		return position, err
	}
	erasure, err := first(event.StreamErasures, after, event.IsErasure)
	if err != nil || erasure == 0 {
		return false, err
	}
	upgrade, err := first(event.StreamLog, erasure, func(e *event.Event) bool { return e.Type == event.TypeClusterVersion })
	return upgrade > 0, err
}

// SegmentSizes returns the first position and the uncompressed size of each segment, including the one that is being written.
func (s *Storage) SegmentSizes() (firstPositions []uint64, sizes []int64) {
	img, err := s.core.acquireImage()
	if err != nil {
		return nil, nil
	}
	defer img.release()
	next := uint64(1)
	remaining := img.log.Stats().Bytes
	for _, segment := range img.log.Sealed(math.MaxUint64) {
		firstPositions = append(firstPositions, segment.Base)
		sizes = append(sizes, segment.Size)
		next = segment.Last + 1
		remaining -= segment.Size
	}
	return append(firstPositions, next), append(sizes, max(0, remaining))
}
