package removal

import (
	"context"
	"errors"

	"cairn/feature/task"
	eventlog "cairn/log"
)

// remove wipes the payloads that t specifies, phase by phase, until it is done or a phase has to wait.
func (r *Eraser) remove(ctx context.Context, t target) error {
	s := *r.sweep.Load()
	if s.phase == phaseArchive && s.files == t.files && s.through < t.through {
		s = r.attempt(ctx, s) // the previous wipe may just have finished in the archive, so record that before starting the next
	}
	s = s.toward(t)
	if s.phase == phaseSavepoint {
		r.archive.ErasedAgain()
	}

	s = r.attempt(ctx, s)
	for s.waiting == nil && s.phase != phaseComplete {
		if s.phase == phaseArchive {
			r.logger.Info("erased payloads are gone from this node", "through", s.through)
		}
		s = r.attempt(ctx, s)
	}

	if s.phase == phaseRepair {
		return s.waiting
	}
	return errors.Join(s.corrupt, s.waiting)
}

// attempt runs the current phase of the wipe s once, and stores the resulting state for progress reports.
func (r *Eraser) attempt(ctx context.Context, s sweep) sweep {
	err := r.work(ctx, s)
	corrupt := errors.As(err, new(*eventlog.CorruptError)) && !errors.Is(err, eventlog.ErrInterrupted)
	s = s.after(err, corrupt)
	r.sweep.Store(&s)
	return s
}

// work performs the current phase of the wipe s, and returns nil once that phase is complete. It is idempotent.
func (r *Eraser) work(ctx context.Context, s sweep) error {
	if r.files() != s.files {
		return task.Waiting("the node has received files from another node, and starts over")
	}
	switch s.phase {
	case phaseSavepoint:
		_, durable := r.machine.Durable()
		if durable < s.since {
			return errors.Join(task.Waiting("no savepoint includes the release of the erasure yet"), r.save(ctx))
		}
	case phaseSegments, phaseRepair:
		return r.wipeSegments(ctx, s.through)
	case phaseRows:
		return r.purgeRows(ctx, s)
	case phaseRaftLog:
		return r.purgeRaftLog(ctx, s.index)
	case phaseSnapshot:
		return r.save(ctx)
	case phaseOldFiles:
		left, err := r.store.Leftovers()
		if err != nil || len(left) > 0 {
			return errors.Join(task.Waiting("older files are still in use: %v", left), err)
		}
		return r.store.SyncRemovals()
	case phaseArchive:
		if err := r.archive.Erased(s.through, s.files.image); err != nil {
			return err
		}
		defer r.archive.ErasedAgain() // discard the cached result, because files that this node receives later need a new check
		return r.machine.Storage().NoteWiped(s.through, s.files.replaced)
	}
	return nil
}

func (r *Eraser) wipeSegments(ctx context.Context, through uint64) error {
	newest := r.machine.Erasures().Newest()
	laterErasureWaits := func() bool { return r.machine.Erasures().Newest() > newest }
	err := r.machine.Storage().Wipe(ctx, through, task.YieldToAppends(r.cluster.Writes, laterErasureWaits))
	if errors.Is(err, eventlog.ErrInterrupted) {
		return task.Waiting("%w", err)
	}
	return err
}

var errEndedRows = task.Waiting("rows of deleted streams have not been removed yet")

func (r *Eraser) purgeRows(ctx context.Context, s sweep) error {
	storage := r.machine.Storage()
	dropped, err := storage.Dropped(s.through)
	if err != nil || !dropped {
		return errors.Join(task.Waiting("rows of old generations are not dropped yet"), err, r.pass(ctx))
	}

	dropped, err = storage.DropEnded(ctx, s.through)
	if err != nil {
		return err
	}

	// Take a snapshot if rows were dropped, because the previous checkpoint still contains them. Also take one before a long wait: the wipe
	// has changed the last segment, so peers that fetched the previous snapshot would fail its hash check.
	if dropped || !errors.Is(s.waiting, errEndedRows) {
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	if !dropped {
		return errEndedRows
	}
	return storage.PurgeRows(ctx, s.through, s.files.replaced)
}

func (r *Eraser) purgeRaftLog(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	done, needed, err := r.cluster.Forget(ctx, index)
	switch {
	case needed:
		return task.Waiting("a follower, or the repair of a damaged segment, still needs entries of the Raft log")
	case err != nil || !done:
		return errors.Join(task.Waiting("a Raft log file still contains the payloads"), err, r.write(ctx))
	}
	r.pause = 0
	return nil
}
