package fsm

import (
	"context"

	"cairn/event"
	"cairn/fsm/removed"
)

// One round of deletions may change every table of a projection. An erasure therefore purges only its own rows, and postpones
// those of deleted streams. That is not stored: WipedPosition stays before their permit, so a restarted node finds them again.

// RowScope selects the rows that DropDeletedRowHistory and PurgeRows remove.
type RowScope uint8

const (
	AllRows    RowScope = iota // the rows of all permitted erasures and deletions, including postponed ones
	ErasedRows                 // only the rows that erased events may have changed; requires PostponeDeletedRows
)

// PostponeDeletedRows returns ErasedRows if there are rows of deleted streams to purge up to position through, and the erasures
// are complete without that. PurgedThrough then excludes those deletions until RecordRowsPurged is called.
func (s *Storage) PostponeDeletedRows(ctx context.Context, through uint64) (RowScope, error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return AllRows, err
	}
	defer img.release()
	v := s.core.View(0)
	defer v.Close()
	permit, isPending := v.Deletions.NextPermit(img.purgedThrough(img.purgedPosition()) + 1)
	if !isPending || permit > through {
		return AllRows, nil
	}
	mayOmitDeleted, err := v.mayHaveOlderErasure(ctx, img.sweptPosition())
	if err != nil || mayOmitDeleted {
		return AllRows, err
	}
	img.postponedPermit.Store(permit)
	return ErasedRows, nil
}

// RecordRowsPurged records that PurgeRows has covered AllRows up to position through, and that no earlier snapshot remains.
func (s *Storage) RecordRowsPurged(through uint64) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	img.replacing.Lock()
	defer img.replacing.Unlock()
	if img.purgedThrough(through) < through {
		next, _ := s.core.published.get().Deletions.NextPermit(through + 1) // WipeTarget may have receded since it was postponed
		img.postponedPermit.Store(next)
	}
	return s.storeWipedLocked(img, img.swept.Load())
}

// PurgedThrough returns the highest position, up to limit, before which the rows of no wipe permit are postponed.
func (s *Storage) PurgedThrough(limit uint64) uint64 {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0
	}
	defer img.release()
	return img.purgedThrough(limit)
}

func (img *image) purgedThrough(limit uint64) uint64 {
	if permit := img.postponedPermit.Load(); permit > 0 {
		return min(limit, permit-1)
	}
	return limit
}

// purgedPosition returns the position up to which PurgeRows has completed, except for postponed rows.
func (img *image) purgedPosition() uint64 { return max(img.sweptPosition(), img.refoldedKeys.purged()) }

// eachUnpurgedDeletion visits the deletions that were permitted up to position through, and whose rows may be in the state's files.
func (img *image) eachUnpurgedDeletion(ctx context.Context, v *View, through uint64, visit func(*event.StreamsDeleted) error) error {
	permits := Selection{Filter: event.Filter{Stream: event.StreamDeletions}, After: img.purgedThrough(img.purgedPosition()), Before: through + 1}
	return v.Each(ctx, permits, func(e *event.Event) (bool, error) { return true, removed.EachPermittedDeletion(img.log, e, visit) })
}

// eachErasedDeletedStream is like eachUnpurgedDeletion, but visits only the names of the streams that also have erased events.
func (img *image) eachErasedDeletedStream(v *View, through uint64, visit func(*event.StreamsDeleted) error) error {
	previous := ""
	for _, position := range v.Erasures.PositionsBetween(img.purgedPosition(), through) {
		if !v.Deletions.IsWipeable(position) {
			continue
		}
		e, err := img.log.Read(position)
		if err == nil && e.Stream != previous {
			err = visit(&event.StreamsDeleted{Streams: []event.DeletedStream{{Stream: e.Stream}}})
		}
		if err != nil {
			return err
		}
		previous = e.Stream
	}
	return nil
}
