package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
)

// An erasure or deletion first only hides payloads from reads. Once no projection needs them any more, the leader appends a
// wipe permit. Each node then wipes the payloads: it removes them from its own files, in these steps:
//
//  1. WipeTarget tells which removals are permitted.
//  2. WipeSegments overwrites the erased payloads in the event log. It leaves most deleted ones to ReclaimSegments
//     (storagereclaim.go), which may then run concurrently with the remaining steps, and with those of later removals.
//  3. ObsoleteRowsDropped and DropDeletedRowHistory ensure that the rows derived from them are deleted.
//  4. PurgeRows compacts the state files, which removes the bytes of those rows.
//  5. RecordWiped stores the progress.
//
// For an erasure, steps 3 and 4 may leave the rows of deleted streams for later (storagepostpone.go).
//
// The files form an image, which each step acquires so that they stay open. A snapshot may be installed or a segment
// replaced at any time in between. Then RecordWiped refuses, and all steps must be done again.
//
// A generation is one build of a projection, and its ID is the position of its definition. A savepoint is the durable state
// to which a node returns after a crash.

// ErrFilesReplaced is returned when the node's files were replaced while payloads were being overwritten. The new files
// may still contain those payloads.
var ErrFilesReplaced = errors.New("a snapshot was installed or a segment was replaced meanwhile")

// WipeTarget returns the position up to which erased and deleted payloads may be wiped. A snapshot must cover
// minSavepointPosition first. Both are 0 if there is nothing to wipe.
//
// An erasure counts at its own position, and a deletion at that of its permit. RecordWiped stores a single position for
// both, so permitted deletions wait until all earlier erasures are permitted too.
func (s *Storage) WipeTarget() (permittedPosition, minSavepointPosition uint64) {
	current := s.core.published.get()
	permittedPosition, minSavepointPosition = current.Erasures.LastPermit()
	deletionPermitPosition := current.Deletions.LastPermitPosition()
	if deletionPermitPosition == 0 {
		return permittedPosition, minSavepointPosition
	}
	minSavepointPosition = max(minSavepointPosition, deletionPermitPosition)
	// Only the first erasure without a permit matters. If it precedes the deletions' permit, they must wait for it.
	for part := range current.Erasures.PartsAfter(permittedPosition) {
		if part.Position < deletionPermitPosition {
			return permittedPosition, minSavepointPosition
		}
		break
	}
	return max(permittedPosition, deletionPermitPosition), minSavepointPosition
}

// WipeSegments overwrites the erased payloads in the segments, up to the position through that WipeTarget returned, and the
// deleted ones that cannot wait for ReclaimSegments. It skips removals that RecordWiped has already recorded. It continues past
// corrupt segments, and then returns their *eventlog.CorruptError.
func (s *Storage) WipeSegments(ctx context.Context, through uint64) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	reappeared, err := s.payloadsInRepairedSegments(img, through)
	if err != nil {
		return err
	}
	erased, err := s.RemovedPayloads(ctx, event.StreamErasures, img.sweptPosition(), through)
	if err != nil {
		return err
	}
	urgent, readErr := s.urgentDeletedPayloads(ctx, img, through)
	if readErr != nil && !errors.As(readErr, new(*eventlog.CorruptError)) {
		return readErr
	}
	payloads := urgent.With(erased.Members()).With(reappeared)
	return cmp.Or(s.wipeEachSegment(ctx, img, through, payloads, img.log.Wipe), readErr)
}

// segmentRanges yields the first and last position of each segment that ends before through, and then of the rest of the log.
func (img *image) segmentRanges(through uint64) iter.Seq2[uint64, uint64] {
	return func(yield func(first, last uint64) bool) {
		first := uint64(1)
		for _, segment := range img.log.Sealed(through) {
			if !yield(first, segment.Last) {
				return
			}
			first = segment.Last + 1
		}
		yield(first, math.MaxUint64)
	}
}

// wipeEachSegment passes the payloads to wipe, one segment at a time. It continues past a corrupt segment, which is repaired
// in the background and wiped afterwards. A failed write poisons the log, and stops the node.
func (s *Storage) wipeEachSegment(
	ctx context.Context, img *image, through uint64, payloads *positions.Set, wipe func([]uint64) error,
) (errs error) {
	for first, last := range img.segmentRanges(through) {
		inSegment := payloads.Within(first, last)
		err := watchdog.Check(ctx)
		if err == nil && len(inSegment) > 0 {
			err = wipe(inSegment)
		}
		if err == nil {
			continue
		}
		errs = errors.Join(errs, fmt.Errorf("overwrite erased payloads: %w", err))
		if img.log.Poisoned() {
			return s.core.fail(errs)
		}
		if !errors.As(err, new(*eventlog.CorruptError)) {
			return err // without the corruption, which would let the caller assume that all other segments are wiped
		}
	}
	return errs
}

// recordedPosition implements Storage.SweptPosition.
func (img *image) recordedPosition() uint64 { return max(img.log.WipedPosition(), img.swept.Load()) }

// sweptPosition is like recordedPosition, but disregards img.repairedSegments.
func (img *image) sweptPosition() uint64 {
	img.replacing.Lock()
	defer img.replacing.Unlock()
	return max(img.recordedPosition(), img.wipedBeforeRepair)
}

// payloadsInRepairedSegments lists the removed payloads that may have come back with a replaced segment, ascending.
func (s *Storage) payloadsInRepairedSegments(img *image, through uint64) (payloads []uint64, err error) {
	img.replacing.Lock()
	defer img.replacing.Unlock()
	current := s.core.published.get()
	for _, segment := range img.log.Sealed(current.position) {
		if !slices.Contains(img.repairedSegments, segment.Name) {
			continue
		}
		_, savepointPosition := s.core.Durable()
		if savepointPosition < current.Deletions.LastPermitPosition() {
			return nil, eventlog.ErrInterrupted // a crash would undo the latest permit, and make its payloads necessary again
		}
		for position := segment.Base; position <= segment.Last; position++ {
			if current.Erasures.ErasedBy(position, through) || current.Deletions.IsWipeable(position) {
				payloads = append(payloads, position)
			}
		}
	}
	return payloads, nil
}

// WipedPosition returns the position up to which erasures and deletions have been wiped on this node, by both
// RecordWiped and ReclaimSegments. It resets to 0 when a snapshot is installed or a segment is replaced.
func (s *Storage) WipedPosition() uint64 {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0
	}
	defer img.release()
	return img.log.WipedPosition()
}

// SweptPosition is like WipedPosition, but does not wait for ReclaimSegments or postponed rows. Erasures up to it are therefore
// complete, whereas deleted data may remain. A restart sets it back to WipedPosition, so that the later removals are checked again.
func (s *Storage) SweptPosition() uint64 {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0
	}
	defer img.release()
	return img.recordedPosition()
}

// RecordWiped records that this node's files contain no payloads of the erasures and permitted deletions up to position
// through, except for postponed rows and what is left to ReclaimSegments. replacementCount is the value of ReplacementCount before
// WipeSegments was called. If it has changed, RecordWiped returns ErrFilesReplaced.
func (s *Storage) RecordWiped(through, replacementCount uint64) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	img.replacing.Lock()
	defer img.replacing.Unlock()
	if img.replacementCount.Load() != replacementCount {
		return ErrFilesReplaced
	}
	if err := s.storeWipedLocked(img, through); err != nil {
		return err
	}
	img.swept.Store(through)
	img.repairedSegments = nil
	return nil
}

// storeWipedLocked durably advances WipedPosition towards sweptPosition, as far as the deleted payloads are gone too. The
// caller must hold img.replacing.
func (s *Storage) storeWipedLocked(img *image, sweptPosition uint64) error {
	position := s.reclaimedThrough(img, img.purgedThrough(sweptPosition))
	if position <= img.log.WipedPosition() {
		return nil
	}
	if err := img.log.RecordWiped(position); err != nil {
		return s.core.fail(fmt.Errorf("record that erased payloads are overwritten: %w", err))
	}
	return nil
}

// ObsoleteRowsDropped reports whether the rows of all obsolete projection generations defined before a position have been deleted,
// and the live generations have removed the erasures up to it from the rows that they inherited. It also waits for the
// temporary files of builds.
func (s *Storage) ObsoleteRowsDropped(before uint64) (bool, error) {
	if !s.folds.replaysEndedBefore(before) {
		return false, nil
	}
	img, err := s.core.acquireImage()
	if err != nil {
		return false, err
	}
	defer img.release()

	catalog := s.core.Catalog()
	// A generation that inherits its predecessor's rows recomputes (refolds) only those that an erasure affects. Each live
	// generation must have finished that. g.Live is 0 while a generation is being built.
	for _, g := range catalog.Generations() {
		refoldedPosition, err := fold.RefoldedPosition(img.index, g)
		if err != nil {
			return false, err
		}
		if g.Live > 0 && refoldedPosition < min(g.ID, before) {
			return false, nil
		}
	}

	obsolete, err := s.obsoleteGenerations(img, catalog, before)
	return err == nil && len(obsolete) == 0, err
}

// obsoleteGenerations returns the IDs of the generations defined before a position that still have rows, but are not in catalog.
func (s *Storage) obsoleteGenerations(img *image, catalog *projection.Catalog, before uint64) (ids []uint64, err error) {
	groups := s.core.Groups()
	// Rows are ordered by generation ID, so reading one row for each ID finds all generations that still have any. They are
	// obsolete unless a current generation or a consumer group stores its rows under that ID.
	for nextID := uint64(0); nextID < before; {
		pairs, _, _, err := img.index.Rows(nil, fold.Keys{Generation: nextID}.All(), 1, nil)
		if err != nil || len(pairs) == 0 {
			return ids, err
		}
		id := fold.GenerationOf(pairs[0].Key)
		if id < before && !catalog.HasOrigin(id) && !groups.Has(id) {
			ids = append(ids, id)
		}
		nextID = id + 1
	}
	return ids, nil
}

// PurgeRows removes the records that the removals up to position through have deleted or overwritten from the files of the
// state. A savepoint must have been taken since ObsoleteRowsDropped and DropDeletedRowHistory returned true.
// replacementCount is as for RecordWiped. The work is throttled unless it includes an erasure, or one is waiting behind it.
func (s *Storage) PurgeRows(ctx context.Context, through, replacementCount uint64, scope RowScope) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	if img.replacementCount.Load() != replacementCount {
		return ErrFilesReplaced
	}
	purgedPosition := img.purgedPosition()
	stop := img.index.HurryWhile(func() bool { return s.core.Erasures().NewestPosition() > purgedPosition })
	defer stop()
	ranges, err := s.rangesToPurge(ctx, img, through, scope)
	if err != nil {
		return err
	}
	if err := s.exciseDropped(ctx, img); err != nil {
		return err
	}
	if err := img.index.Purge(ctx, ranges); err != nil {
		return err
	}
	img.refoldedKeys.notePurged(through)
	return nil
}

// DropDeletedRowHistory deletes the historical states of projection rows whose streams were deleted, for the deletions
// permitted up to position through. It returns false, and must be called again, if a projection of those
// streams has not reached that position yet.
func (s *Storage) DropDeletedRowHistory(ctx context.Context, through uint64, scope RowScope) (done bool, err error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return false, err
	}
	defer img.release()

	v := s.core.View(0)
	defer v.Close()
	done = true
	drop := func(deletion *event.StreamsDeleted) error {
		for _, g := range s.core.Catalog().Generations() {
			if !fold.MayHaveRows(g, deletion) {
				continue
			}
			if s.lags(g, through) {
				done = false
				s.folds.notePurgeNeeds(g, through)
			} else if err := fold.DropRowHistory(img.index, v.Deletions, g, deletion); err != nil {
				return err
			}
		}
		return ctx.Err()
	}
	if scope == ErasedRows {
		err = img.eachErasedDeletedStream(v, through, drop)
	}
	if scope == AllRows || errors.As(err, new(*eventlog.CorruptError)) { // an erasure must not wait for a repair
		err = img.eachUnpurgedDeletion(ctx, v, through, drop)
	}
	return done && err == nil, err
}

// lags reports whether g has yet to process the log up to a position. Apply itself keeps a live projection with guards up to date.
func (s *Storage) lags(g *projection.Generation, position uint64) bool {
	foldedByApply := g.Live > 0 && g.Guarding()
	return !foldedByApply && s.folds.Folded(g.ID).Position < position
}

// LaggingGeneration returns a generation for which DropDeletedRowHistory waits because of a deletion, or nil.
func (s *Storage) LaggingGeneration(deletion *event.StreamsDeleted, through uint64) *projection.Generation {
	for _, g := range s.core.Catalog().Generations() {
		if fold.MayHaveRows(g, deletion) && s.lags(g, through) {
			return g
		}
	}
	return nil
}

// NextErasureToPermit returns the latest erasure that is ready for a wipe permit, because no projection needs its payloads
// any more. A node that restarts from a state before minSnapshotPosition may still need them. minSnapshotPosition is 0 if
// there is no such erasure.
func (s *Storage) NextErasureToPermit() (lastPart removed.ErasedPart, minSnapshotPosition uint64) {
	current := s.core.published.get() // read the catalog and the erasures together: an older catalog would not account for a newer erasure
	recomputedBefore := current.catalog.ErasuresAppliedBefore()
	permittedPosition, _ := current.Erasures.LastPermit()
	for part := range current.Erasures.PartsAfter(permittedPosition) {
		if part.Position >= recomputedBefore {
			break
		}
		lastPart = part
		minSnapshotPosition = max(part.Position, current.catalog.ErasedPayloadsNeededUntil())
	}
	return lastPart, minSnapshotPosition
}

// RemovedPayloads returns the events whose payloads were removed by the events of stream in the position range (after,
// through]. stream is event.StreamErasures or event.StreamDeletions. Once WipedPosition reaches through, these payloads
// are no longer in this node's files.
func (s *Storage) RemovedPayloads(ctx context.Context, stream string, after, through uint64) (events *positions.Set, err error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return nil, err
	}
	defer img.release()
	v := s.core.View(0)
	defer v.Close()
	selected := Selection{Filter: event.Filter{Stream: stream}, After: after, Before: through + 1}
	err = v.Each(ctx, selected, func(e *event.Event) (_ bool, err error) {
		events, err = removed.AddRemovedPositions(events, img.log, e)
		return true, err
	})
	return events, err
}
