package sqlcache

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/mirror"
	"cairn/event"
)

// removedTable has one row: the position through which erasures and deletions have been purged from the file.
const removedTable = "cairn_removed"

// removals are the events that were erased or deleted after a position.
type removals struct {
	erased, deleted []uint64
	newest          uint64 // position of the last erasure or deletion
}

// forget purges events erased or deleted since the last query from the event tables. Projection tables are purged when
// they are updated. It also deletes other tokens' files that may contain the data.
func (t *tables) forget(ctx context.Context) error {
	db := t.file.db
	if _, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS "+removedTable+" (through INTEGER); "+createEventsKept); err != nil {
		return err
	}
	var through uint64
	err := db.QueryRowContext(ctx, "SELECT through FROM "+removedTable).Scan(&through)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}

	t.forgotten = t.at.Position
	removed, err := t.removedSince(ctx, through)
	isUnknown := isForbidden(err) // the token may not read the removals, so any cached event may be affected
	if err != nil && !isUnknown {
		return err
	}
	t.removed = isUnknown || len(removed.erased)+len(removed.deleted) > 0

	if t.removed && !isUnknown {
		mayHave := func(path, log string) bool { return log == t.at.Log && forgotten(ctx, path) < removed.newest }
		skipped, err := sweep(ctx, t.Dir, t.file.path, mayHave)
		if err != nil {
			return err
		}
		if skipped { // a file was in use, so make the next query sweep again
			t.forgotten = removed.newest - 1
		}
	}

	tokenErased, err := t.erasedToken(ctx, removed.erased)
	if err != nil {
		return err
	}
	return t.purgeEventTables(ctx, &removed, isUnknown || tokenErased)
}

// purgeEventTables drops the event tables that have expired, and applies the removals to the others. With dropAll, it
// drops every table, so that the events are loaded again.
func (t *tables) purgeEventTables(ctx context.Context, removed *removals, dropAll bool) error {
	tx, err := t.file.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	usedSince := time.Now().Add(-unused).Unix()
	if dropAll {
		usedSince = math.MaxInt64
	}
	expired, err := namesOf(ctx, tx, "used < ?", usedSince)
	if err != nil {
		return err
	}
	for _, name := range expired {
		if _, err := tx.ExecContext(ctx, "DROP TABLE "+name+"; DELETE FROM "+eventsKept+" WHERE name = '"+name+"'"); err != nil {
			return err
		}
	}

	names, err := namesOf(ctx, tx, "used >= ?", usedSince)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := removed.from(ctx, tx, name); err != nil {
			return err
		}
	}

	// A new file has nothing to purge. Record its position now, in case this query fails after filling a table.
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s SELECT %d WHERE NOT EXISTS (SELECT 1 FROM %s)", removedTable, t.forgotten, removedTable)); err != nil {
		return err
	}
	return tx.Commit()
}

// erasedToken reports whether the erased events may include a token's creation event. The token's name must then be
// removed from the "by" column.
func (t *tables) erasedToken(ctx context.Context, erased []uint64) (bool, error) {
	if len(erased) == 0 {
		return false, nil
	}
	for e, err := range t.Client.AllOfStream(ctx, event.StreamAccess, client.ReadOptions{AtPosition: t.at.Position, Log: t.at.Log}) {
		switch {
		case client.IsNotFound(err):
			return false, nil
		case isForbidden(err):
			return true, nil
		case err != nil:
			return false, err
		case e.Erased && slices.Contains(erased, e.Position):
			return true, nil
		}
	}
	return false, nil
}

// forgotten returns the position through which erasures and deletions have been purged from a file, or 0 if unknown.
func forgotten(ctx context.Context, path string) (through uint64) {
	db, err := mirror.Open(ctx, path)
	if err != nil {
		return 0
	}
	defer db.Close()
	if err := db.QueryRowContext(ctx, "SELECT through FROM "+removedTable).Scan(&through); err != nil {
		return 0
	}
	return through
}

// from applies the deletions and erasures to the named table.
func (r *removals) from(ctx context.Context, tx *sql.Tx, name string) error {
	if err := execAt(ctx, tx, "DELETE FROM "+name, r.deleted); err != nil {
		return err
	}
	return execAt(ctx, tx, "UPDATE "+name+" SET data = NULL, meta = NULL, erased = 1", r.erased)
}

// execAt runs a statement for the events at the given positions, in batches that keep the statement short.
func execAt(ctx context.Context, tx *sql.Tx, statement string, positions []uint64) error {
	for part := range slices.Chunk(positions, 1000) {
		list := strings.Trim(strings.ReplaceAll(fmt.Sprint(part), " ", ", "), "[]")
		if _, err := tx.ExecContext(ctx, statement+" WHERE position IN ("+list+")"); err != nil {
			return err
		}
	}
	return nil
}

// noteForgotten records that all tables in the file have been purged through t.forgotten.
func (t *tables) noteForgotten(ctx context.Context) error {
	_, err := t.file.db.ExecContext(ctx, fmt.Sprintf("BEGIN; DELETE FROM %s; INSERT INTO %s VALUES (%d); COMMIT", removedTable, removedTable, t.forgotten))
	return err
}

// namesOf returns the cached event tables that satisfy an SQL condition.
func namesOf(ctx context.Context, tx *sql.Tx, condition string, args ...any) ([]string, error) {
	return mirror.QueryTexts(ctx, tx, "SELECT name FROM "+eventsKept+" WHERE "+condition, args...)
}

// removedSince returns the events erased or deleted between after and the query's position. For a new file, which has
// nothing to purge, it reads only the latest removals.
func (t *tables) removedSince(ctx context.Context, after uint64) (all removals, err error) {
	for _, stream := range []string{event.StreamErasures, event.StreamDeletions} {
		events := t.Client.AllOfStream(ctx, stream, client.ReadOptions{Descending: true, AtPosition: t.at.Position, Log: t.at.Log})
		for e, err := range events {
			if client.IsNotFound(err) {
				break
			}
			if err != nil {
				return all, err
			}
			if e.Position <= after {
				break
			}

			countBefore := len(all.erased) + len(all.deleted)
			if err := all.add(&e); err != nil {
				return all, err
			}
			if len(all.erased)+len(all.deleted) > countBefore {
				all.newest = max(all.newest, e.Position)
				if after == 0 {
					break
				}
			}
		}
	}
	return all, nil
}

func (r *removals) add(e *event.Event) error {
	switch {
	case event.IsErasure(e):
		erasure, err := event.DecodeErasure(e)
		if err != nil {
			return err
		}
		r.erased = append(r.erased, erasure.Positions...)
	case event.IsDeletion(e):
		deletion, err := event.DecodeDeletion(e)
		if err != nil {
			return err
		}
		for i := range deletion.Streams {
			positions, err := deletion.Streams[i].Events()
			if err != nil {
				return err
			}
			r.deleted = append(r.deleted, positions...)
		}
	}
	return nil
}

func isForbidden(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == client.CodeForbidden
}
