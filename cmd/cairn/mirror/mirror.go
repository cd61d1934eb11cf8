// Package mirror keeps the rows of projections in tables of Postgres or SQLite.
//
// One transaction has rows and checkpoint, and holds only if the checkpoint is still the one from which it
// began. So a table always has the rows as of one position, whatever is killed, and also if two mirrors keep
// it. Where changes can't continue the table, all rows are brought into a temporary table beside it, and one
// transaction changes what differs.
//
// Each Mirror belongs to one goroutine. Several may use a Database at once.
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

// Mirror keeps the table of one projection.
type Mirror struct {
	Client     *client.Client
	Database   *Database
	Projection string
	// Logf is called with what a person may want to know.
	Logf func(format string, args ...any)
	// Changed, if set, is called when the table has another status.
	Changed func(Status)
	// Explain, if set, returns a better text for an error of the projection.
	Explain func(projection string, err error) error
	// AsOf, if set, is the position as of which Run brings the table, and ends. The table then has the rows as the
	// projection has them: without values that stopped rows had before. An error comes back soon. Where changes can't
	// continue the table, it is emptied and filled anew, which takes less time than a comparison.
	AsOf client.Checkpoint
	// OnlyChanges, with AsOf, leaves such a table empty until a Mirror without it fills it.
	OnlyChanges bool
	// Removed, with AsOf, says that events were erased or deleted, perhaps with the names of members.
	Removed bool

	once          bool
	conn          *sql.Conn // of the open table; nil = there is none
	status        Status    // the last one
	opened        bool      // the table was there
	statusPending bool      // the database lacks the status
	statusWarned  bool      // a person knows that the database can't have it
	// mixed are the columns of which a person knows that they have texts and numbers. It is nil with AsOf, because a query
	// warns of those that it compares.
	mixed map[string]bool
}

const (
	changesWait  = 20 * time.Second
	changesLimit = 10_000 // rows of a response
	compareBatch = 5_000  // rows that are written to the stage at a time
	batchBytes   = 4 << 20

	// A mirror begins again after an error. It ends if that fails startTries times before the first success, and with
	// once also later if only a person can help.
	startTries = 3
	minPause   = 100 * time.Millisecond
	maxPause   = 30 * time.Second
)

// Run keeps the table until ctx is done, a value does not fit into it (*MisfitError), or it can't have the
// rows (*TableError). With once it ends when the table has all changes that there were at the
// beginning. The error is an *IncompleteError if something is missing all the same.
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

func (m *Mirror) run(ctx context.Context, once bool) error {
	for t := (tries{pause: minPause}); ; {
		err := m.follow(ctx, once, &t)
		var again *rewriteError
		switch {
		case errors.As(err, new(*MisfitError)):
			return fmt.Errorf("table %s: %w", TableName(m.Projection), err)
		case err == nil || ctx.Err() != nil || isFinal(err):
			return err
		case errors.As(err, &again):
			continue
		case errors.Is(err, client.ErrOvertaken):
			if t.failed++; t.failed == 1 {
				m.Logf("another mirror keeps table %s too; this one goes on when that ends", TableName(m.Projection))
			}
		default:
			locked := isLocked(err)
			t.failed++
			err = Explain(err, m.Database.path)
			_, lasts := errors.AsType[*LastingError](err)
			if once && isFull(err) || (!t.begun || m.isExact() || once && lasts) && !locked && t.failed >= startTries {
				return err
			}
			if t.begun || locked {
				m.Logf("table %s: %v; trying again", TableName(m.Projection), err)
				m.setStatus(ctx, StateWaiting, err.Error(), 0)
			}
		}
		if err := sleep.For(ctx, t.pause); err != nil {
			return err
		}
		t.pause = min(2*t.pause, maxPause)
	}
}

func (m *Mirror) isExact() bool { return m.AsOf != (client.Checkpoint{}) }

// tries counts errors.
type tries struct {
	begun  bool // rows were read and written
	failed int  // since the last transaction
	pause  time.Duration
}

func (t *tries) succeeded() { *t = tries{begun: true, pause: minPause} }

// isFinal reports whether an error would come again.
func isFinal(err error) bool {
	var p *client.Problem
	return errors.As(err, new(*TableError)) ||
		errors.As(err, &p) && slices.Contains([]string{client.CodeNotFound, client.CodeForbidden, client.CodeUnauthenticated, client.CodeInvalidRequest, client.CodeLogChanged}, p.Code)
}

// follow writes changes until there is an error.
func (m *Mirror) follow(ctx context.Context, once bool, tries *tries) error {
	if !tries.begun { // nothing is created for a wrong name, or without the right to read
		if _, err := m.Client.RowChanges(ctx, m.Projection, client.RowChangesOptions{}); err != nil {
			return err
		}
	}
	t, err := openTable(ctx, m.Database, m.Projection, m.Logf)
	if err != nil {
		return err
	}
	m.conn, m.opened, t.mixed = t.conn, true, m.mixed
	defer func() {
		m.conn = nil
		_ = t.close()
	}()
	err = m.write(ctx, t, once, tries)
	if refused, ok := errors.AsType[*refusedError](err); ok {
		return t.explain(ctx, refused)
	}
	if again, ok := errors.AsType[*rewriteError](err); ok && len(again.statements) > 0 {
		to := client.Checkpoint{}
		if again.compared { // the next comparison has the same reason
			to = t.at
		}
		failed := t.restart(ctx, to, again.statements...)
		if by, ok := errors.AsType[*statementError](failed); ok && isRefusal(failed) && again.misfits[by.statement] != nil {
			misfit := again.misfits[by.statement]
			misfit.Reason += fmt.Sprintf(", but: %v; drop what depends on the column, start the mirror, and make it again", failed)
			return misfit
		}
		if failed != nil {
			return fmt.Errorf("table %s: %w", t.name, failed)
		}
		for _, statement := range again.statements {
			if misfit := again.misfits[statement]; misfit != nil {
				m.Logf("table %s: column %q gets another type, because row %q has %s in it", t.name, misfit.Column, misfit.Row, misfit.Value)
			}
		}
	}
	return err
}

// write is follow with an open table.
func (m *Mirror) write(ctx context.Context, t *table, once bool, tries *tries) error {
	f := &feed{m: m}
	t.hasOld = !once // the end of the connection does the same
	ctx, cancel := context.WithCancel(ctx)
	defer f.asking.Wait()
	defer cancel()
	f.ask(ctx, t.at, m.AsOf.Position) // without waiting: the first transaction shows that the table can be written
	if !once {
		f.wait = changesWait
	}
	for {
		changes, err := f.next(ctx)
		if err != nil {
			return err
		}
		isCompared := changes.Compare != ""
		var lost []string
		if isCompared {
			lost, err = m.compare(ctx, t, &changes, tries)
		} else {
			err = t.apply(ctx, f, changes)
		}
		if err == nil && (isCompared || t.hasStopped || m.statusPending || m.status.State != StateComplete && m.status.State != StateIncomplete) {
			err = m.updateStatus(ctx, t.at, lost)
		}
		if err == nil && m.isExact() && (isCompared || m.Removed) {
			err = m.dropEmpty(ctx, t)
		}
		if t.hasOld = t.hasOld || isCompared || len(t.ended) > 0; err == nil && t.hasOld {
			err = t.dropOld(ctx)
		}
		if err != nil {
			return err
		}
		tries.succeeded()
		if once { // each transaction has at least what there was when it began
			return nil
		}
		if isCompared {
			f.ask(ctx, t.at, 0)
		}
	}
}

// dropEmpty drops columns without values: a new definition may lack the member, and names may come from data that was removed.
// Those that the definition writes stay, because queries for rows without a value need them.
func (m *Mirror) dropEmpty(ctx context.Context, t *table) error {
	p, err := m.Client.Projection(ctx, m.Projection)
	if err != nil {
		return err
	}
	definition := strings.NewReplacer(`\"`, "'", `"`, "'").Replace(string(p.Definition))
	return t.dropEmpty(ctx, func(name string) bool { return strings.Contains(definition, "'"+name+"'") })
}

// feed asks for changes. While the last ones are written, it asks for the next ones.
type feed struct {
	m       *Mirror
	wait    time.Duration
	asking  sync.WaitGroup
	arrived chan struct{} // closed when changes and err are set
	changes client.RowChanges
	err     error
}

// ask asks for the changes after a checkpoint and up to a position; 0 = the newest.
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

// next returns the changes that were asked for.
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

// apply writes changes in one transaction, with all that belong to the same position.
func (t *table) apply(ctx context.Context, f *feed, changes client.RowChanges) error {
	t.ended, t.hasStopped = nil, false
	return t.move(ctx, func(tx *sql.Tx) (client.Checkpoint, error) {
		for {
			t.ended = append(t.ended, changes.Ended...)
			t.hasStopped = t.hasStopped || slices.ContainsFunc(changes.Rows, func(r client.Row) bool { return r.Failed != nil })
			rows, err := rowsOf(changes.Rows)
			if err == nil {
				err = t.remove(ctx, tx, changes.Ended)
			}
			if err == nil {
				err = t.write(ctx, tx, rows)
			}
			if err != nil || !changes.More {
				return changes.Checkpoint, err
			}
			if changes, err = f.next(ctx); changes.Compare != "" || client.IsLogChanged(err) { // meanwhile
				return client.Checkpoint{}, &rewriteError{}
			}
			if err != nil {
				return client.Checkpoint{}, err
			}
		}
	})
}
