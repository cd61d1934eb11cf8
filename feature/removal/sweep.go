package removal

import (
	"context"
	"errors"

	"cairn/feature/task"
	eventlog "cairn/log"
)

// remove advances the sweep toward t until a phase has to wait.
func (r *Eraser) remove(ctx context.Context, t target) error {
	s := *r.sweep.Load()
	if s.phase == phaseArchive && s.files == t.files && s.through < t.through {
		s = r.attempt(ctx, s) // the previous sweep may just have completed, so record that before starting the next
	}
	if s = s.toward(t); s.phase == phaseSavepoint {
		r.archive.ErasedAgain()
	}
	for s = r.attempt(ctx, s); s.waiting == nil && s.phase != phaseComplete; s = r.attempt(ctx, s) {
		if s.phase == phaseArchive {
			r.logger.Info("erased payloads are gone from this node", "through", s.through)
		}
	}
	if s.phase == phaseRepair {
		return s.waiting
	}
	return errors.Join(s.corrupt, s.waiting)
}

// attempt works on the current phase of s, and publishes the resulting state.
func (r *Eraser) attempt(ctx context.Context, s sweep) sweep {
	err := r.work(ctx, s)
	s = s.after(err, errors.As(err, new(*eventlog.CorruptError)) && !errors.Is(err, eventlog.ErrInterrupted))
	r.sweep.Store(&s)
	return s
}

// work returns nil once it has established the invariant of the current phase. It is idempotent.
func (r *Eraser) work(ctx context.Context, s sweep) error {
	if r.files() != s.files {
		return task.Waiting("the node has received files from another node, and starts over")
	}
	switch s.phase {
	case phaseSavepoint:
		if _, durable := r.machine.Durable(); durable < s.since {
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
		if left, err := r.store.Leftovers(); err != nil || len(left) > 0 {
			return errors.Join(task.Waiting("older files are still in use: %v", left), err)
		}
	case phaseArchive:
		if err := r.archive.Erased(s.through, s.files.image); err != nil {
			return err
		}
		defer r.archive.ErasedAgain() // the result does not apply to files that are replaced later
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
	if dropped, err := storage.Dropped(s.through); err != nil || !dropped {
		return errors.Join(task.Waiting("rows of old generations are not dropped yet"), err, r.pass(ctx))
	}
	dropped, err := storage.DropEnded(ctx, s.through)
	// The previous savepoint still contains the dropped rows. One snapshot is also needed before a long wait, because
	// peers cannot fetch the previous one, which has a hash of the unsealed segment from before the wipe.
	if err == nil && (dropped || !errors.Is(s.waiting, errEndedRows)) {
		err = r.save(ctx)
	}
	switch {
	case err != nil:
		return err
	case !dropped:
		return errEndedRows
	}
	return storage.PurgeRows(ctx, s.through, s.files.replaced)
}

func (r *Eraser) purgeRaftLog(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	switch done, needed, err := r.cluster.Forget(ctx, index); {
	case needed:
		return task.Waiting("a follower still needs entries of the Raft log")
	case err != nil || !done:
		return errors.Join(task.Waiting("a Raft log file still contains the payloads"), err, r.write(ctx))
	}
	r.pause = 0
	return nil
}
