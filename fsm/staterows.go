package fsm

import (
	"context"
	"errors"

	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	eventlog "cairn/log"
)

// CompareRows folds every projection again, and returns how the stored records differ from the
// result. Compare must have found no difference before. An error means that the comparison was not
// possible.
//
// Memory is limited. The new rows are stored in the directory scratch, which must not exist and is
// removed at the end. It takes as much disk space as the stored rows. After a crash, some rows may
// be folded beyond the savepoint. They are not compared, because the next start continues with
// them.
func (s *StateCheck) CompareRows(
	ctx context.Context,
	logDir, scratch string,
	progress func(stage string, done, total uint64),
) (found []string, err error) {
	through := s.state.position
	log, err := eventlog.Open(eventlog.Options{FS: s.fs, Dir: logDir, Through: through})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := s.state.load(s.index, log, removed.Checkpoint{}, removed.Summary{}); err != nil {
		return nil, err
	}
	catalog := s.state.catalog
	groups := s.state.groups
	if len(catalog.Generations()) == 0 && len(groups.All()) == 0 && !groups.Timers() {
		return nil, nil
	}

	rebuilt, _, err := index.Open(index.Options{FS: s.fs, Dir: scratch})
	if err != nil {
		return nil, errors.Join(err, s.fs.RemoveAll(scratch))
	}
	defer func() { err = errors.Join(err, rebuilt.Close(), s.fs.RemoveAll(scratch)) }()

	for _, g := range catalog.Generations() {
		refolded, err := fold.RefoldedPosition(s.index, g)
		if err != nil {
			return nil, err
		}
		if catalog.HasErased(g) || refolded < g.ID {
			continue // its stored rows may include payloads that have since been erased
		}

		cursor := through
		if g.Live == 0 || !g.Guarding() {
			cursor, err = fold.StoredCursor(s.index, g)
			if err != nil {
				return nil, err
			}
		}
		lacksHistory, err := s.mayLackHistory(g, cursor)
		if err != nil {
			return nil, err
		}
		if lacksHistory {
			continue
		}

		foldedThrough := min(cursor, through)
		reportPosition := func(position uint64) { progress("folding projection "+g.Name, position, foldedThrough) }
		batch := fold.Batch{
			Catalog:    catalog,
			Generation: g,
			Store:      rebuilt,
			Stop:       ctx.Err,
			Resolver:   fold.Resolver{Removals: s.state.Removals, Extracts: s.index},
			Log:        log,
		}
		if err := batch.FoldUpTo(log, foldedThrough, reportPosition); err != nil {
			return nil, err
		}
		different, err := fold.CompareGeneration(ctx, g, s.index, rebuilt, foldedThrough, fold.MayHaveOtherCadence(g, s.state.Deletions))
		if err != nil {
			return nil, err
		}
		found = append(found, different...)
	}
	different, err := s.compareWork(ctx, log, rebuilt, progress)
	return append(found, different...), err
}

// mayLackHistory reports whether g, which is folded up to cursor, may have skipped the events of deleted rows because of a wipe
// permit. After a crash, that permit may follow the savepoint, so that the state does not know it.
func (s *StateCheck) mayLackHistory(g *projection.Generation, cursor uint64) (bool, error) {
	switch {
	case !g.ByStream():
		return false, nil
	case s.state.Deletions.AnyWipeable():
		return true, nil
	case cursor > s.state.position:
		return fold.HasEndedRows(s.index, g)
	}
	return false, nil
}
