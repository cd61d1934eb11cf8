package fsm

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// An erasure or deletion first only hides payloads from reads. It is released once no projection needs them any more, and
// each node then wipes them: it overwrites them on its own disk.
//
// The payloads of released erasures and deletions are removed from a node's files together, in these steps: Wipe, Dropped,
// DropEnded, PurgeRows, NoteWiped. A snapshot may be installed or a segment replaced at any time in between. Then NoteWiped
// refuses, and all steps must be done again.

// ErrFilesReplaced is returned when the node's files were replaced while payloads were being overwritten. The new files
// may still contain those payloads.
var ErrFilesReplaced = errors.New("a snapshot was installed or a segment was replaced meanwhile")

// Removable returns in through the position of the latest erasure, or release of deletions, whose payloads may be
// overwritten on disk. A savepoint must cover position since before they are overwritten. Both are 0 if there is
// nothing to remove.
//
// NoteWiped stores a single watermark for erasures and deletions, so released deletions wait until all earlier erasures
// are released too.
func (s *Storage) Removable() (through, since uint64) {
	current := s.core.published.get()
	through, since = current.Erasures.Released()
	release := current.Deletions.LastRelease()
	if release == 0 {
		return through, since
	}
	since = max(since, release)
	for part := range current.Erasures.Parts(through) {
		if part.Position < release {
			return through, since
		}
		break
	}
	return max(through, release), since
}

// Wipe overwrites erased and deleted payloads in the segments, up to the position through that Removable returned. It
// skips removals that NoteWiped has already recorded. Deletions are not urgent, so pace throttles them. It continues past
// corrupt segments, and then returns their *eventlog.CorruptError.
func (s *Storage) Wipe(ctx context.Context, through uint64, pace eventlog.Pace) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	returned, err := s.returned(img, through)
	if err != nil {
		return err
	}
	erased, err := s.Removals(ctx, event.StreamErasures, img.checked(), through)
	if err != nil {
		return err
	}
	var errs error
	mustStop := func(err error) bool {
		if err == nil {
			return false
		}
		errs = errors.Join(errs, fmt.Errorf("overwrite erased payloads: %w", err))
		if img.log.Poisoned() {
			errs = s.core.fail(errs)
			return true
		}
		return !errors.As(err, new(*eventlog.CorruptError)) // the scrubber repairs corrupt segments
	}
	for some := range slices.Chunk(erased.Members(), event.MaxErased) {
		if mustStop(ctx.Err()) || mustStop(img.log.Wipe(some)) {
			return errs
		}
	}
	if len(returned) > 0 && mustStop(img.log.Wipe(returned)) {
		return errs
	}
	deleted, err := s.Removals(ctx, event.StreamDeletions, img.checked(), through)
	if err != nil {
		return errors.Join(errs, err)
	}
	next := uint64(1)
	for _, segment := range img.log.Sealed(through) { // one segment at a time, because there may be very many positions
		if mustStop(img.log.WipeSlowly(ctx, deleted.Within(next, segment.Last), pace)) {
			return errs
		}
		next = segment.Last + 1
	}
	mustStop(img.log.WipeSlowly(ctx, deleted.Within(next, math.MaxUint64), pace))
	return errs
}

// checked returns the position up to which removals are complete in all files except the segments in img.repaired.
func (img *image) checked() uint64 {
	img.replacing.Lock()
	defer img.replacing.Unlock()
	return max(img.log.Wiped(), img.wipedBefore)
}

// returned lists the removed payloads that may have come back with a replaced segment, ascending.
func (s *Storage) returned(img *image, through uint64) (all []uint64, err error) {
	img.replacing.Lock()
	defer img.replacing.Unlock()
	current := s.core.published.get()
	for _, segment := range img.log.Sealed(current.position) {
		if !slices.Contains(img.repaired, segment.Name) {
			continue
		}
		_, durable := s.core.Durable()
		if durable < current.Deletions.LastRelease() {
			return nil, eventlog.ErrInterrupted // Gone includes payloads that a crash would make necessary again
		}
		for position := segment.Base; position <= segment.Last; position++ {
			if current.Erasures.ErasedBy(position, through) || current.Deletions.Gone(position) {
				all = append(all, position)
			}
		}
	}
	return all, nil
}

// Wiped returns the position up to which erasures and deletions have been overwritten on this node, as recorded by
// NoteWiped. It resets to 0 when a snapshot is installed or a segment is replaced.
func (s *Storage) Wiped() uint64 {
	img, err := s.core.acquireImage()
	if err != nil {
		return 0
	}
	defer img.release()
	return img.log.Wiped()
}

// NoteWiped durably records that this node's files contain no payloads of the erasures and released deletions up to
// position through. replaced is the value of Replaced before Wipe was called. If it has changed, NoteWiped returns
// ErrFilesReplaced.
func (s *Storage) NoteWiped(through, replaced uint64) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	img.replacing.Lock()
	defer img.replacing.Unlock()
	if img.replaced.Load() != replaced {
		return ErrFilesReplaced
	}
	if err := img.log.NoteWiped(through); err != nil {
		return s.core.fail(fmt.Errorf("record that erased payloads are overwritten: %w", err))
	}
	img.repaired = nil
	return nil
}

// Dropped reports whether the rows of all obsolete projection generations defined before a position have been deleted,
// and the live generations have removed the erasures up to it from the rows that they inherited.
func (s *Storage) Dropped(before uint64) (bool, error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return false, err
	}
	defer img.release()

	catalog := s.core.Catalog()
	groups := s.core.Groups()
	for _, g := range catalog.Generations() {
		refolded, err := fold.Refolded(img.index, g)
		if err != nil {
			return false, err
		}
		if g.Live > 0 && refolded < min(g.ID, before) {
			return false, nil
		}
	}

	for next := uint64(0); next < before; {
		pairs, _, _, err := img.index.Rows(nil, fold.Keys{Generation: next}.All(), 1, nil)
		if err != nil {
			return false, err
		}
		if len(pairs) == 0 {
			return true, nil
		}
		id := fold.GenerationOf(pairs[0].Key)
		if id < before && !catalog.HasOrigin(id) && !groups.Has(id) {
			return false, nil
		}
		next = id + 1
	}
	return true, nil
}

// PurgeRows removes the records that the removals up to a position have deleted or overwritten from the files of the
// state. A savepoint must have been taken since Dropped and DropEnded returned true. replaced is as for NoteWiped.
// The work is throttled unless it includes an erasure, or one is waiting behind it.
func (s *Storage) PurgeRows(ctx context.Context, before, replaced uint64) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	if img.replaced.Load() != replaced {
		return ErrFilesReplaced
	}
	checked := img.checked()
	stop := img.index.HurryWhile(func() bool { return s.core.Erasures().Newest() > checked })
	defer stop()
	only := img.refolded.toPurge(s.core.published.get().Removals, checked, before)
	if err := img.index.Purge(ctx, fold.Keys{}.All(), fold.Keys{Generation: before}.All(), only); err != nil {
		return err
	}
	img.refolded.notePurged(before)
	return nil
}

// DropEnded deletes the historical states of projection rows whose streams were deleted, for the deletions released up
// to position through. It returns false, and must be called again, if a projection has not reached that position yet.
func (s *Storage) DropEnded(ctx context.Context, through uint64) (done bool, err error) {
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
			if !g.ByStream() {
				continue
			}
			foldedByApply := g.Live > 0 && g.Guarding()
			if !foldedByApply && s.folds.Folded(g.ID).Position < through {
				done = false
			} else if err := fold.DropKept(img.index, v.Deletions, g, deletion); err != nil {
				return err
			}
		}
		return ctx.Err()
	}
	selected := Selection{Filter: event.Filter{Stream: event.StreamDeletions}, After: img.checked(), Before: through + 1}
	err = v.Each(ctx, selected, func(e *event.Event) (bool, error) { return true, removed.EachReleased(img.log, e, drop) })
	return done && err == nil, err
}

// Unneeded returns the latest erasure that can be released for overwriting because no projection needs its payloads any
// more. A node that restarts from a state before position needed may still need them. needed is 0 if there is no such
// erasure.
func (s *Storage) Unneeded() (last removed.ErasedPart, needed uint64) {
	current := s.core.published.get() // read the catalog and the erasures together: an older catalog would not account for a newer erasure
	before := current.catalog.ErasedBefore()
	released, _ := current.Erasures.Released()
	for part := range current.Erasures.Parts(released) {
		if part.Position >= before {
			break
		}
		last = part
		needed = max(part.Position, current.catalog.NeededUntil())
	}
	return last, needed
}

// Removals returns the events whose payloads were removed by the events of stream in the position range (after,
// through]. stream is event.StreamErasures or event.StreamDeletions. Once Wiped reaches through, these payloads are no
// longer in this node's files.
func (s *Storage) Removals(ctx context.Context, stream string, after, through uint64) (events *positions.Set, err error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return nil, err
	}
	defer img.release()
	v := s.core.View(0)
	defer v.Close()
	selected := Selection{Filter: event.Filter{Stream: stream}, After: after, Before: through + 1}
	err = v.Each(ctx, selected, func(e *event.Event) (_ bool, err error) {
		events, err = removed.WithRemoved(events, img.log, e)
		return true, err
	})
	return events, err
}
