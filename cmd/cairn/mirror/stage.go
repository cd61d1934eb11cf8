package mirror

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/words"
)

// stage is the temporary staging table of a full comparison. In Postgres, one transaction creates, fills and merges it, because
// behind a pooler the next transaction's session may lack the table or have another mirror's. That transaction does not lock the
// target table until the merge.
const stage = "cairn_stage"

// keepColumn is a column of the staging table. It is true for rows whose existing values must be kept.
const keepColumn = "cairn_kept"

func (t *table) stageColumns() []column {
	return append(slices.Clone(t.columns), column{name: keepColumn, typ: t.db.dialect.typeOf(boolean), kind: boolean})
}

func (t *table) createStage() string {
	var columns []string
	for _, c := range t.stageColumns() {
		columns = append(columns, quote(c.name)+" "+c.typ)
	}
	create := "CREATE TEMPORARY TABLE " + stage + " (" + strings.Join(columns, ", ") + ")"
	if t.db.dialect.stagesAtOnce() {
		create += " ON COMMIT DROP"
	}
	return create
}

// openStage creates an empty staging table with the target table's columns.
func (t *table) openStage(ctx context.Context) (err error) {
	defer t.warnSlow()()
	t.dropStage(ctx)
	if t.db.dialect.stagesAtOnce() {
		if t.staging, err = t.begin(ctx); err != nil {
			return err
		}
	}
	t.staged = true
	return execute(ctx, t.onStage(), t.createStage())
}

// onStage returns the transaction or connection that owns the staging table.
func (t *table) onStage() querier {
	if t.staging != nil {
		return t.staging
	}
	return t.conn
}

func (t *table) dropStage(ctx context.Context) {
	switch {
	case t.staging != nil:
		_ = t.staging.Rollback() // if this fails, closing the connection drops the table
	case t.staged:
		_ = execute(ctx, t.conn, "DROP TABLE IF EXISTS "+stage)
	}
	t.staging, t.staged = nil, false
}

// writeStage inserts rows into the staging table. fitted is the result of fit for those rows.
func (t *table) writeStage(ctx context.Context, rows, fitted []row) error {
	if len(rows) == 0 {
		return nil
	}
	defer t.warnSlow()()
	tx := t.staging
	if tx == nil {
		var err error
		if tx, err = t.begin(ctx); err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // does nothing after Commit
	}

	err := t.warnLostDigits(ctx, tx, rows)
	if err == nil {
		err = t.db.dialect.put(ctx, tx, stage, t.stageColumns(), fitted)
	}
	if err == nil && t.staging == nil {
		err = tx.Commit()
	}
	if isOfValues(err) {
		return &refusedError{rows: rows, err: err, staged: true}
	}
	return err
}

// applyStage merges the staging table into the target table. Merging instead of replacing preserves unchanged rows, indexes,
// permissions and views.
func (t *table) applyStage(ctx context.Context, to client.Checkpoint) error {
	defer t.warnSlow()()
	if err := execute(ctx, t.onStage(), t.db.dialect.stageIndex(), "ANALYZE "+stage); err != nil {
		return err
	}

	tx := t.staging
	if tx == nil {
		var err error
		if tx, err = t.begin(ctx); err != nil {
			return err
		}
	}

	err := t.moveIn(ctx, tx, func(tx *sql.Tx) (client.Checkpoint, error) {
		return to, t.mergeStage(ctx, tx)
	})
	return ofRows(err, nil)
}

// losses describes the columns in which the merge would remove existing values.
func (t *table) losses(ctx context.Context) (texts []string, err error) {
	defer t.warnSlow()()
	columns := t.columns[1:]
	if len(columns) == 0 {
		return nil, nil
	}

	// One query counts, for each column, the values that would become NULL and the values that the rows would have afterwards.
	counts := make([]struct{ lost, left int }, len(columns))
	into := make([]any, 0, 2*len(columns))
	selected := make([]string, len(columns))
	for i, c := range columns {
		into = append(into, &counts[i].lost, &counts[i].left)
		name := quote(c.name)
		selected[i] = fmt.Sprintf("count(*) FILTER (WHERE t.%s IS NOT NULL AND s.%s IS NULL), count(s.%s)", name, name, name)
	}
	compared := "SELECT " + strings.Join(selected, ", ") + " FROM " + quote(t.name) + " AS t JOIN " + stage + ` AS s ON t."key" = s."key" WHERE s.` + keepColumn + " IS NULL"
	if err := t.onStage().QueryRowContext(ctx, compared).Scan(into...); err != nil {
		return nil, err
	}

	for i, c := range columns {
		lost := counts[i].lost
		switch {
		case lost > 0 && counts[i].left == 0:
			texts = append(texts, fmt.Sprintf("column %q is empty since the projection or a schema has changed; %s a value", c.name, words.Plural(uint64(lost), "row had", "rows had")))
		case lost > 0:
			texts = append(texts, fmt.Sprintf("column %q has lost its value in %s since the projection or a schema has changed", c.name, words.Plural(uint64(lost), "row", "rows")))
		}
	}
	return texts, nil
}

// mergeStage deletes the rows that are not staged, updates those that differ, and inserts the new ones.
func (t *table) mergeStage(ctx context.Context, tx *sql.Tx) error {
	name := quote(t.name)
	fromRemovedRows := " FROM " + name + " AS t WHERE NOT EXISTS (SELECT 1 FROM " + stage + ` AS s WHERE s."key" = t."key")`
	statements := []string{"SAVEPOINT cairn_take", "DELETE" + fromRemovedRows}

	var set, differs []string
	for _, c := range t.columns[1:] {
		column := quote(c.name)
		cast := ""
		if c.typ == "json" {
			cast = "::text" // json has no equality operator
		}
		set = append(set, column+" = s."+column)
		differs = append(differs, "t."+column+cast+" IS DISTINCT FROM s."+column+cast)
	}
	if len(set) > 0 {
		statements = append(statements, "UPDATE "+name+" AS t SET "+strings.Join(set, ", ")+" FROM "+stage+` AS s WHERE t."key" = s."key" AND s.`+keepColumn+` IS NULL AND (`+strings.Join(differs, " OR ")+")")
	}
	statements = append(statements, "INSERT INTO "+name+" ("+names(t.columns, "")+") SELECT "+names(t.columns, "s.")+" FROM "+stage+
		" AS s WHERE NOT EXISTS (SELECT 1 FROM "+name+` AS t WHERE t."key" = s."key")`)

	err := execute(ctx, tx, statements...)
	if !isOfValues(err) {
		return err
	}

	// The database refused a value. Undo the merge to list the rows that it removes, which try needs to find that value.
	if err := execute(ctx, tx, "ROLLBACK TO SAVEPOINT cairn_take"); err != nil {
		return err
	}
	var queryErr error
	t.ended, queryErr = QueryTexts(ctx, tx, `SELECT t."key"`+fromRemovedRows)
	if queryErr != nil {
		return queryErr
	}
	return err
}
