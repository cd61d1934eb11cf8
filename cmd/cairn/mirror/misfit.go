package mirror

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/jackc/pgx/v5/pgconn"

	"cairn/cmd/cairn/words"
)

// MisfitError reports a value or row that a table cannot store unchanged.
type MisfitError struct {
	Row           string
	Column, Value string // empty if the whole row is rejected
	Reason        string // the cause and the remedy
}

func (e *MisfitError) Error() string {
	if e.Column == "" {
		return fmt.Sprintf("row %q %s", e.Row, e.Reason)
	}
	return fmt.Sprintf("row %q has %s in %q, %s", e.Row, e.Value, e.Column, e.Reason)
}

// misfitOf returns the error for a value that the column's type would alter or reject.
func misfitOf(row string, c *column, v jsontext.Value) *MisfitError {
	return &MisfitError{row, c.name, words.Clip(v, maxShownValue), fmt.Sprintf("and the column's type %s can't store that as it is: change the type, or drop the column so that the mirror recreates it", c.typ)}
}

// refusedError reports that the database rejected a value in one of rows. If rows is empty, any row may be the cause.
type refusedError struct {
	rows   []row
	err    error
	staged bool // the write was to the staging table
}

func (e *refusedError) Error() string { return e.err.Error() }

// ofRows wraps err in a *refusedError if the database rejected a value.
func ofRows(err error, rows []row) error {
	if isOfValues(err) {
		return &refusedError{rows: rows, err: err}
	}
	return err
}

// explain identifies the rejected row and field by retrying parts of the batch.
func (t *table) explain(ctx context.Context, e *refusedError) error {
	if !e.staged { // the rollback removed any columns that the transaction added
		if err := t.load(ctx); err != nil {
			return err
		}
	}
	var probeErr error
	refuses := func(rows ...row) error {
		refusal, err := t.try(ctx, rows, e.staged)
		probeErr = errors.Join(probeErr, err)
		return refusal
	}
	cause := e.err
	firstRejected := sort.Search(len(e.rows), func(i int) bool {
		err := refuses(e.rows[:i+1]...)
		if err != nil {
			cause = err
		}
		return err != nil
	})
	if probeErr != nil {
		return probeErr
	}
	if firstRejected == len(e.rows) {
		return t.refused(cause)
	}
	rejected := &e.rows[firstRejected]
	if !isSameRefusal(refuses(row{key: rejected.key}), cause) { // neither the key nor a missing value is the cause
		for _, name := range slices.Sorted(maps.Keys(rejected.members)) {
			v := rejected.members[name]
			if isSameRefusal(refuses(row{key: rejected.key, members: map[string]jsontext.Value{name: v}}), cause) {
				return t.misfit(rejected.key, name, v, cause)
			}
		}
	}
	if probeErr != nil {
		return probeErr
	}
	if lacksCharacter(cause) {
		return &MisfitError{Row: rejected.key, Reason: fmt.Sprintf("has a key that can't be stored: %v; %s", cause, withoutCharacter)}
	}
	return &MisfitError{Row: rejected.key, Reason: fmt.Sprintf("can't be stored: %s; change the table, or the projection", withDetail(cause))}
}

// misfit returns the error for a value that the database refuses.
func (t *table) misfit(row, member string, v jsontext.Value, cause error) error {
	i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == member })
	switch {
	case lacksCharacter(cause):
		return &MisfitError{row, member, words.Clip(v, maxShownValue), fmt.Sprintf("and the database cannot store one of its characters: %v; %s", cause, withoutCharacter)}
	case i > 0 && !t.columns[i].made && isOfType(cause):
		return misfitOf(row, &t.columns[i], v)
	}
	return &MisfitError{row, member, words.Clip(v, maxShownValue), fmt.Sprintf("which the database rejects: %v; change the table, or the projection", cause)}
}

// refused returns the error for a rejection that cannot be attributed to one row.
func (t *table) refused(err error) error {
	return &TableError{t.name, fmt.Sprintf("can't take a row: %s; change the table, or the projection", withDetail(err))}
}

// try writes rows in a transaction that it rolls back, and returns the database's rejection, if any. Like the failed transaction,
// it first deletes the ended rows, whose unique values may have been reused. If staged is set, it writes to a staging table
// instead.
func (t *table) try(ctx context.Context, rows []row, staged bool) (refusal, err error) {
	tx, err := t.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer func(columns []column) { // the rollback removes any new columns
		_ = tx.Rollback()
		t.columns = columns
	}(slices.Clip(t.columns))
	if staged {
		var fitted []row
		if fitted, _, err = t.fit(rows); err == nil {
			err = execute(ctx, tx, t.createStage())
		}
		if err == nil {
			err = ofRows(t.db.dialect.put(ctx, tx, stage, t.stageColumns(), fitted), rows)
		}
	} else if err = t.remove(ctx, tx, t.ended); err == nil {
		err = t.write(ctx, tx, rows)
	}
	if refused, ok := errors.AsType[*refusedError](err); ok {
		return refused.err, nil
	}
	return nil, err
}

// isSameRefusal reports whether part of a row is rejected for the same reason as the whole row. All type errors count as equal,
// because the part may create a column of another type, which changes the message.
func isSameRefusal(part, whole error) bool {
	return part != nil && (part.Error() == whole.Error() || isOfType(part) && isOfType(whole))
}

// isOfType reports whether Postgres can't convert a value to the type of its column.
func isOfType(err error) bool {
	postgres, _ := codesOf(err)
	return isOfClass(postgres, pgDataException)
}

// withoutCharacter is the remedy for errors that match lacksCharacter.
const withoutCharacter = `replace the character in the projection, as event.data.name.replace('\u0000', '') does`

// lacksCharacter reports whether Postgres refuses a text because of a character: \u0000, or one that the encoding of
// the database lacks.
func lacksCharacter(err error) bool {
	postgres, _ := codesOf(err)
	return postgres == "22021" || postgres == "22P05"
}

// withDetail returns an error's text followed by Postgres's DETAIL field, which names the offending values.
func withDetail(err error) string {
	if p, ok := errors.AsType[*pgconn.PgError](err); ok && p.Detail != "" {
		return err.Error() + ": " + p.Detail
	}
	return err.Error()
}
