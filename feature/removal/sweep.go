package removal

import (
	"context"
	"errors"
	"sync"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
)

// runSweep wipes the payloads that target specifies, phase by phase, until it is done or a phase has to wait. A sweep is
// one pass over all kinds of files that may contain erased or deleted payloads. It continues where the previous call
// stopped, unless the target has changed.
func (eraser *Eraser) runSweep(ctx context.Context, target sweepTarget) error {
	s := *eraser.sweep.Load()
	awaitsArchive := s.phase != phaseComplete && s.locallyWipedPosition == s.permittedPosition
	if awaitsArchive && s.fileSet == target.fileSet && s.permittedPosition < target.permittedPosition {
		s.phase = phaseArchive // the previous wipe may just have finished there, so record that before starting the next
		s = eraser.attemptPhase(ctx, s)
	}
	s = s.retarget(target)
	if s.phase == phaseSavepoint { // the sweep is in its first phase, so the archive must be checked anew
		eraser.archive.ResetWipe()
	}

	s = eraser.attemptPhase(ctx, s)
	for s.waitReason == nil && s.phase != phaseComplete {
		if s.phase == phaseArchive {
			isReclaiming := s.postponesDeletedRows || eraser.machine.Storage().ReclaimedThrough(s.permittedPosition) < s.permittedPosition
			eraser.logger.Info("erased payloads are gone from this node", "through", s.permittedPosition, "reclaiming", isReclaiming)
		}
		s = eraser.attemptPhase(ctx, s)
	}

	if s.phase == phaseRepair { // the latest attempt's error supersedes corruptionErr
		return s.waitReason
	}
	return errors.Join(s.corruptionErr, s.waitReason)
}

// attemptPhase runs the current phase of s once, and stores the resulting state for progress reports.
func (eraser *Eraser) attemptPhase(ctx context.Context, s sweep) sweep {
	err := eraser.runPhase(ctx, &s)
	isCorruption := errors.As(err, new(*eventlog.CorruptError)) && !errors.Is(err, eventlog.ErrInterrupted)
	if err == nil {
		watchdog.NoteProgress(ctx)
	}
	s = s.afterAttempt(err, isCorruption)
	eraser.sweep.Store(&s)
	if s.phase > phaseSegments {
		eraser.reclaimer.target.Store(&s.sweepTarget)
	}
	return s
}

// runPhase performs the current phase of s, and returns nil once that phase is complete. A task.Waiting error means that it
// must be tried again later. It is idempotent.
func (eraser *Eraser) runPhase(ctx context.Context, s *sweep) error {
	if eraser.currentFileSet() != s.fileSet {
		return task.Waiting("the node has received files from another node, and starts over")
	}
	switch s.phase {
	case phaseSavepoint:
		// A crash reverts the node at most to its newest snapshot, which a follower can also receive. That snapshot must
		// include the leader's permit to wipe, or either node could need the payloads again.
		if eraser.snapshotPosition() < s.minSavepointPosition {
			return errors.Join(task.Waiting("no savepoint includes the release of the erasure yet"), eraser.takeSnapshot(ctx))
		}
	case phaseSegments, phaseRepair:
		return eraser.wipeSegments(ctx, s.permittedPosition)
	case phaseRows:
		return eraser.purgeRows(ctx, s)
	case phaseRaftLog:
		return eraser.purgeRaftLog(ctx, s.lastRaftIndex)
	case phaseSnapshot:
		// Replace the newest snapshot, which still contains files from before the wipe.
		return eraser.takeSnapshot(ctx)
	case phaseOldFiles:
		// Superseded snapshots and downloads are deleted when their last reader closes them. Then make their deletion
		// durable.
		leftovers, err := eraser.snapshots.Leftovers()
		if err != nil || len(leftovers) > 0 {
			return errors.Join(task.Waiting("older files are still in use: %v", leftovers), err)
		}
		if err := eraser.snapshots.SyncRemovals(); err != nil || s.postponesDeletedRows {
			return err
		}
		eraser.postponeTime = time.Time{}
		return eraser.machine.Storage().RecordRowsPurged(s.permittedPosition)
	case phaseArchive:
		if eraser.machine.Storage().SweptPosition() >= s.permittedPosition { // the sweep has only purged postponed rows since
			return nil
		}
		// The archive comes last, because this node may have uploaded payloads until its own files were wiped.
		if err := eraser.archive.RequestWipe(s.permittedPosition, s.fileSet.imageName); err != nil {
			return err
		}
		defer eraser.archive.ResetWipe() // discard the cached result, because files that this node receives later need a new check
		return eraser.machine.Storage().RecordWiped(s.permittedPosition, s.fileSet.replacementCount)
	}
	return nil
}

// wipeSegments overwrites the payloads in the files of the event log, except for those that it leaves to the reclaimer.
func (eraser *Eraser) wipeSegments(ctx context.Context, permittedPosition uint64) error {
	err := eraser.machine.Storage().WipeSegments(ctx, permittedPosition)
	if errors.Is(err, eventlog.ErrInterrupted) {
		return task.Waiting("%w", err)
	}
	return err
}

// Erasures may delay the purge of deleted rows for 1/postponeShare of the deadline, and at least for minPostponeTime.
const (
	postponeShare   = 4
	minPostponeTime = 10 * time.Second
)

func (eraser *Eraser) maxPostponeTime() time.Duration {
	return max(eraser.wipeDeadline/postponeShare, minPostponeTime)
}

var (
	errDeletedRowsRemain = task.Waiting("rows of deleted streams have not been removed yet")
	errErasureFirst      = task.Waiting("the rows of deleted streams are removed after an erasure")
)

// purgeRows performs phaseRows, and sets s.postponesDeletedRows. Erasures take precedence over the rows of deleted streams: a
// sweep with an erasure postpones those, and a sweep without one stops as soon as an erasure can proceed.
func (eraser *Eraser) purgeRows(ctx context.Context, s *sweep) (err error) {
	storage := eraser.machine.Storage()
	hasErasure := eraser.hasErasureBetween(max(s.locallyWipedPosition, storage.SweptPosition()), s.permittedPosition)
	// Uninterrupted erasures must not keep deleted rows on disk forever.
	isOverdue := !eraser.postponeTime.IsZero() && time.Since(eraser.postponeTime) > eraser.maxPostponeTime()
	mayPostpone := !isOverdue && eraser.machine.ClusterVersion() >= event.ClusterVersionErasedDeletions

	scope := fsm.AllRows
	if mayPostpone && hasErasure {
		if scope, err = storage.PostponeDeletedRows(ctx, s.permittedPosition); err != nil {
			return err
		}
	}
	s.postponesDeletedRows = scope == fsm.ErasedRows
	if mayPostpone && !hasErasure {
		err = eraser.untilErasure(ctx, s.permittedPosition, func(ctx context.Context) error { return eraser.purge(ctx, s, scope) })
	} else {
		err = eraser.purge(ctx, s, scope)
	}

	isPostponed := s.postponesDeletedRows || errors.Is(err, errErasureFirst)
	if isPostponed && eraser.postponeTime.IsZero() {
		eraser.postponeTime = time.Now()
	}
	return err
}

// hasErasureBetween reports whether the log has an erasure after one position and up to another.
func (eraser *Eraser) hasErasureBetween(after, through uint64) bool {
	for part := range eraser.machine.Erasures().PartsAfter(after) {
		return part.Position <= through
	}
	return false
}

// hasErasureAfter reports whether an erasure is ready for its wipe permit, or has one for positions after the given one.
func (eraser *Eraser) hasErasureAfter(position uint64) bool {
	_, minSnapshotPosition := eraser.machine.Storage().NextErasureToPermit()
	permittedPosition, _ := eraser.machine.Erasures().LastPermit()
	return minSnapshotPosition > 0 || permittedPosition > position
}

// untilErasure calls work, and cancels it with the result errErasureFirst once an erasure after a position needs the Eraser's loop.
func (eraser *Eraser) untilErasure(ctx context.Context, after uint64, work func(context.Context) error) error {
	if eraser.hasErasureAfter(after) {
		return errErasureFirst
	}

	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, erasurePollInterval) == nil {
			if eraser.hasErasureAfter(after) {
				cancel(errErasureFirst)
			}
		}
	})
	err := work(ctx)
	cancel(nil)
	watcher.Wait()
	if err != nil && errors.Is(context.Cause(ctx), errErasureFirst) {
		return errErasureFirst
	}
	return err
}

// purge removes the values that projections derived from the payloads from the state files. The rows that hold them
// must first be dropped, and a savepoint must include that. Only then can a compaction remove their bytes.
func (eraser *Eraser) purge(ctx context.Context, s *sweep, scope fsm.RowScope) error {
	storage := eraser.machine.Storage()
	// The rows of the projection builds that an erasure has replaced are dropped in the background, after a later
	// savepoint.
	dropped, err := storage.ObsoleteRowsDropped(s.permittedPosition)
	if err != nil || !dropped {
		return errors.Join(task.Waiting("rows of old generations are not dropped yet"), err, eraser.advanceSavepoint(ctx))
	}

	dropped, err = storage.DropDeletedRowHistory(ctx, s.permittedPosition, scope)
	if err != nil {
		return err
	}
	if !dropped {
		return errDeletedRowsRemain
	}

	// The previous savepoint still contains the dropped rows.
	if err := eraser.takeSnapshot(ctx); err != nil {
		return err
	}
	return storage.PurgeRows(ctx, s.permittedPosition, s.fileSet.replacementCount, scope)
}

// purgeRaftLog deletes the Raft log files with entries up to lastRaftIndex, because those entries contain the payloads too.
func (eraser *Eraser) purgeRaftLog(ctx context.Context, lastRaftIndex uint64) error {
	ctx, cancel := context.WithTimeout(ctx, eraserStepTimeout)
	defer cancel()
	done, stillNeeded, err := eraser.cluster.Forget(ctx, lastRaftIndex)
	switch {
	case stillNeeded:
		return task.Waiting("a follower, or the repair of a damaged segment, still needs entries of the Raft log")
	case err != nil || !done:
		return errors.Join(task.Waiting("a Raft log file still contains the payloads"), err, eraser.proposeNoOp(ctx))
	}
	eraser.noOpBackoff = 0
	return nil
}
