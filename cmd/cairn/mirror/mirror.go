// Package mirror replicates the rows of projections into Postgres or SQLite tables.
//
// Each transaction writes rows together with the checkpoint, and commits only if the checkpoint has not moved since it
// began. A table is therefore always consistent as of one log position, even after a crash or with two mirrors running.
// If a table cannot be updated incrementally, the mirror runs a full comparison: it loads all rows into a temporary
// staging table and applies the differences in one transaction.
//
// A Mirror is not safe for concurrent use, but several may share a Database.
package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
)

// Mirror keeps one projection's table up to date.
type Mirror struct {
	Client     *client.Client
	Database   *Database
	Projection string
	// Logf receives progress messages and warnings for the user.
	Logf func(format string, args ...any)
	// Changed, if set, is called whenever the table's status changes.
	Changed func(Status)
	// Explain, if set, rewrites an error about the projection for the user.
	Explain func(projection string, err error) error
	// AsOf, if set, makes Run update the table to this position and return. The table then matches the projection
	// exactly: stopped rows do not keep their earlier values. Errors are retried only briefly. If an incremental update
	// is impossible, the table is emptied and refilled, which is faster than a comparison.
	AsOf client.Checkpoint
	// OnlyChanges, with AsOf, leaves a table empty instead of refilling it when an incremental update is impossible. A
	// later run without it refills the table.
	OnlyChanges bool
	// Removed, with AsOf, indicates that events were erased or deleted. Empty columns are then dropped, because their
	// names may come from the removed data.
	Removed bool

	once          bool
	conn          *sql.Conn // connection of the open table, or nil
	status        Status    // most recently reported status
	opened        bool      // the table has been opened at least once
	statusPending bool      // the status has not been stored in the database yet
	statusWarned  bool      // the user was warned that the status cannot be stored
	// mixed holds the columns already reported as containing both strings and numbers. It is nil with AsOf, because
	// 'cairn sql' warns about the columns that a query compares.
	mixed map[string]bool
}

const (
	changesWait  = 20 * time.Second
	changesLimit = 10_000 // maximum rows per response
	compareBatch = 5_000  // rows written to the staging table per batch
	batchBytes   = 4 << 20

	// A mirror retries after an error. It gives up after startTries failures if it has never succeeded or, in once
	// mode, if the error requires manual intervention.
	startTries = 3
	minPause   = 100 * time.Millisecond
	maxPause   = 30 * time.Second
)

// Run updates the table until ctx is done, a value cannot be stored (*MisfitError), or the table is unusable
// (*TableError). With once, it returns when the table has all changes that existed at the start, with an
// *IncompleteError if rows have stopped or values were lost.
func (m *Mirror) Run(ctx context.Context, once bool) error {
	m.once = once
	if !m.isExact() {
		m.mixed = make(map[string]bool)
	}
	err := m.run(ctx, once)
	if err != nil && m.Explain != nil {
		err = m.Explain(m.Projection, err)
	}
	if err != nil && ctx.Err() == nil {
		m.setStatus(ctx, StateStopped, err.Error(), 0)
	}
	if err == nil && m.status.State == StateIncomplete {
		return &IncompleteError{m.status.Table, m.status.Reason}
	}
	return err
}

// run calls follow until it succeeds or fails permanently, with exponential backoff.
func (m *Mirror) run(ctx context.Context, once bool) error {
	retry := tries{pause: minPause}
	for {
		err := m.follow(ctx, once, &retry)
		var rewrite *rewriteError
		switch {
		case errors.As(err, new(*MisfitError)):
			return fmt.Errorf("table %s: %w", TableName(m.Projection), err)
		case err == nil || ctx.Err() != nil || isFinal(err):
			return err
		case errors.As(err, &rewrite): // follow has made any changes to the table, so no pause is needed
			continue
		case errors.Is(err, client.ErrOvertaken):
			retry.failed++
			if retry.failed == 1 {
				m.Logf("another mirror keeps table %s too; this one takes over when that one exits", TableName(m.Projection))
			}
		default:
			locked := isLocked(err)
			retry.failed++
			err = Explain(err, m.Database.path)
			_, isLasting := errors.AsType[*LastingError](err)
			hasLimitedTries := !retry.begun || m.isExact() || once && isLasting
			isOutOfTries := hasLimitedTries && !locked && retry.failed >= startTries
			if once && isFull(err) || isOutOfTries {
				return err
			}
			if retry.begun || locked {
				m.Logf("table %s: %v; trying again", TableName(m.Projection), err)
				m.setStatus(ctx, StateWaiting, err.Error(), 0)
			}
		}
		if err := sleep.For(ctx, retry.pause); err != nil {
			return err
		}
		retry.pause = min(2*retry.pause, maxPause)
	}
}

// isExact reports whether the table must match the projection at one position; see AsOf.
func (m *Mirror) isExact() bool { return m.AsOf != (client.Checkpoint{}) }

// tries holds the retry and backoff state of a mirror.
type tries struct {
	begun  bool // rows have been read and written at least once
	failed int  // failures since the last successful transaction
	pause  time.Duration
}

func (t *tries) succeeded() { *t = tries{begun: true, pause: minPause} }

// isFinal reports whether err is permanent, so that a retry would not help.
func isFinal(err error) bool {
	if errors.As(err, new(*TableError)) {
		return true
	}
	finalCodes := []string{client.CodeNotFound, client.CodeForbidden, client.CodeUnauthenticated, client.CodeInvalidRequest, client.CodeLogChanged}
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && slices.Contains(finalCodes, problem.Code)
}

// follow opens the table and applies changes until an error occurs or, with once, the table has caught up.
func (m *Mirror) follow(ctx context.Context, once bool, tries *tries) error {
	if !tries.begun { // check that the projection exists and is readable before creating a table
		if _, err := m.Client.RowChanges(ctx, m.Projection, client.RowChangesOptions{}); err != nil {
			return err
		}
	}

	t, err := openTable(ctx, m.Database, m.Projection, m.Logf)
	if err != nil {
		return err
	}
	m.conn = t.conn
	m.opened = true
	t.mixed = m.mixed
	defer func() {
		m.conn = nil
		_ = t.close()
	}()

	err = m.write(ctx, t, once, tries)
	if refused, ok := errors.AsType[*refusedError](err); ok {
		return t.explain(ctx, refused)
	}
	if rewrite, ok := errors.AsType[*rewriteError](err); ok && len(rewrite.statements) > 0 {
		if err := m.alterTable(ctx, t, rewrite); err != nil {
			return err
		}
	}
	return err
}

// alterTable runs the statements of a rewrite, and logs the columns whose type changes.
func (m *Mirror) alterTable(ctx context.Context, t *table, rewrite *rewriteError) error {
	var checkpoint client.Checkpoint
	if rewrite.compared { // keep the checkpoint, so that the retried comparison has the same reason
		checkpoint = t.at
	}
	if err := t.restart(ctx, checkpoint, rewrite.statements...); err != nil {
		failed, ok := errors.AsType[*statementError](err)
		if ok && isRefusal(err) && rewrite.misfits[failed.statement] != nil {
			misfit := rewrite.misfits[failed.statement]
			misfit.Reason += fmt.Sprintf(", but: %v; drop what depends on the column, start the mirror, and then recreate it", err)
			return misfit
		}
		return fmt.Errorf("table %s: %w", t.name, err)
	}

	for _, statement := range rewrite.statements {
		misfit := rewrite.misfits[statement]
		if misfit != nil {
			m.Logf("table %s: column %q gets another type, because row %q has %s in it", t.name, misfit.Column, misfit.Row, misfit.Value)
		}
	}
	return nil
}

// write runs the update loop of follow on an open table.
func (m *Mirror) write(ctx context.Context, t *table, once bool, tries *tries) error {
	changeFeed := &feed{m: m}
	t.hasOld = !once // with once, closing the connection already truncates SQLite's WAL
	ctx, cancel := context.WithCancel(ctx)
	defer changeFeed.asking.Wait()
	defer cancel()
	changeFeed.ask(ctx, t.at, m.AsOf.Position) // no long poll, so that the first transaction promptly tests write access
	if !once {
		changeFeed.wait = changesWait
	}

	for {
		changes, err := changeFeed.next(ctx)
		if err != nil {
			return err
		}

		isCompared := changes.Compare != ""
		var lost []string
		if isCompared {
			lost, err = m.compare(ctx, t, &changes, tries)
		} else {
			err = t.apply(ctx, changeFeed, changes)
		}

		isSettled := m.status.State == StateComplete || m.status.State == StateIncomplete
		needsStatus := isCompared || t.hasStopped || m.statusPending || !isSettled
		if err == nil && needsStatus {
			err = m.updateStatus(ctx, t.at, lost)
		}
		if err == nil && m.isExact() && (isCompared || m.Removed) {
			err = m.dropEmpty(ctx, t)
		}
		t.hasOld = t.hasOld || isCompared || len(t.ended) > 0
		if err == nil && t.hasOld {
			err = t.dropOld(ctx)
		}
		if err != nil {
			return err
		}

		tries.succeeded()
		if once { // one transaction includes all changes that existed when it began
			return nil
		}
		if isCompared {
			changeFeed.ask(ctx, t.at, 0)
		}
	}
}

// dropEmpty drops columns that have no values, because a new definition may have removed the field, or the name may
// come from erased data. It keeps columns that the definition mentions, so that queries can still refer to them.
func (m *Mirror) dropEmpty(ctx context.Context, t *table) error {
	p, err := m.Client.Projection(ctx, m.Projection)
	if err != nil {
		return err
	}
	definition := strings.NewReplacer(`\"`, "'", `"`, "'").Replace(string(p.Definition))
	return t.dropEmpty(ctx, func(name string) bool { return strings.Contains(definition, "'"+name+"'") })
}

// feed fetches row changes, prefetching the next batch while the current one is written.
type feed struct {
	m       *Mirror
	wait    time.Duration
	asking  sync.WaitGroup
	arrived chan struct{} // closed when changes and err are set
	changes client.RowChanges
	err     error
}

// ask starts fetching the changes after a checkpoint, up to position asOf or, if that is zero, the latest.
func (f *feed) ask(ctx context.Context, after client.Checkpoint, asOf uint64) {
	f.arrived = make(chan struct{})
	if after == (client.Checkpoint{}) {
		after.Log = f.m.AsOf.Log
	}
	o := client.RowChangesOptions{After: after, AsOf: asOf, Limit: changesLimit}
	if asOf == 0 {
		o.Wait = f.wait
	}
	f.asking.Go(func() {
		defer close(f.arrived)
		f.changes, f.err = f.m.Client.RowChanges(ctx, f.m.Projection, o)
	})
}

// next waits for the pending batch and starts fetching the following one.
func (f *feed) next(ctx context.Context) (client.RowChanges, error) {
	<-f.arrived
	changes, err := f.changes, f.err
	if err == nil && changes.Compare == "" {
		asOf := uint64(0)
		if changes.More {
			asOf = changes.AsOf
		}
		f.ask(ctx, changes.Checkpoint, asOf)
	}
	return changes, err
}

// apply writes changes, and all further pages up to the same position, in one transaction.
func (t *table) apply(ctx context.Context, f *feed, changes client.RowChanges) error {
	t.ended = nil
	t.hasStopped = false
	return t.move(ctx, func(tx *sql.Tx) (client.Checkpoint, error) {
		for {
			t.ended = append(t.ended, changes.Ended...)
			t.hasStopped = t.hasStopped || slices.ContainsFunc(changes.Rows, func(r client.Row) bool { return r.Failed != nil })
			rows, err := rowsOf(changes.Rows)
			if err != nil {
				return changes.Checkpoint, err
			}
			if err := t.remove(ctx, tx, changes.Ended); err != nil {
				return changes.Checkpoint, err
			}
			if err := t.write(ctx, tx, rows); err != nil {
				return changes.Checkpoint, err
			}
			if !changes.More {
				return changes.Checkpoint, nil
			}

			changes, err = f.next(ctx)
			if changes.Compare != "" || client.IsLogChanged(err) { // a full comparison became necessary between pages
				return client.Checkpoint{}, &rewriteError{}
			}
			if err != nil {
				return client.Checkpoint{}, err
			}
		}
	})
}
