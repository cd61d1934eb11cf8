package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client"
)

// columnsTable records which columns mirrors write, and for which projection. made is 1 if a mirror created the column.
// The key column always has a row, in which made is 1 once the user has been warned about truncated timestamps.
const columnsTable = "cairn_columns"

// TableError reports that a table cannot be used for a projection's rows.
type TableError struct{ Table, Reason string }

func (e *TableError) Error() string { return "table " + e.Table + " " + e.Reason }

// TableName returns the table name for a projection, chosen so that it rarely needs quoting.
func TableName(projection string) string {
	name := strings.NewReplacer("-", "_", ".", "_").Replace(projection)
	return name[:min(len(name), maxName)]
}

// ownTables lists the table names reserved for the mirror's bookkeeping.
var ownTables = []string{stage, columnsTable, statusTable, "cairn_checkpoints"}

// CheckTables returns an error if two projections map to the same table name, or one maps to a reserved name.
func CheckTables(projections []string) error {
	projectionOf := make(map[string]string)
	for _, projection := range projections {
		name := TableName(projection)
		if slices.Contains(ownTables, name) {
			return fmt.Errorf("projection %s can't be mirrored: 'cairn mirror' needs the table %s for itself", projection, name)
		}
		if other, taken := projectionOf[name]; taken {
			return fmt.Errorf("%s and %s would both be in table %s: leave one of them out", other, projection, name)
		}
		projectionOf[name] = projection
	}
	return nil
}

// openTable opens the table of a projection, and creates it if there is none.
func openTable(ctx context.Context, db *Database, projection string, logf func(format string, args ...any)) (*table, error) {
	t := &table{name: TableName(projection), projection: projection, db: db, logf: logf}
	t.store = client.SQLCheckpoint{DB: db.DB, Name: "mirror " + t.name}
	t.last = client.SQLCheckpoint{DB: db.DB, Name: "mirror " + t.name + " before"} // this cannot collide, because table names contain no spaces
	var err error
	if t.file, err = db.file(); err != nil {
		return nil, err
	}
	if t.at, err = t.store.Load(ctx); err != nil {
		return nil, err
	}
	if t.before, err = t.last.Load(ctx); err != nil {
		return nil, err
	}
	if t.conn, err = db.Conn(ctx); err != nil {
		return nil, err
	}
	known, err := db.dialect.columns(ctx, t.conn, columnsTable)
	if err == nil && known == nil {
		err = execute(ctx, t.conn, "CREATE TABLE "+columnsTable+" (of_table VARCHAR(63) NOT NULL, name VARCHAR(63) NOT NULL, made INTEGER NOT NULL, projection VARCHAR(64) NOT NULL, PRIMARY KEY (of_table, name))")
	}
	if err == nil {
		err = t.load(ctx)
	}
	if _, isSQLite := db.dialect.(sqlite); err == nil && isSQLite && t.at != (client.Checkpoint{}) {
		err = t.renewNumbers(ctx)
	}
	if err != nil && !errors.As(err, new(*TableError)) {
		err = fmt.Errorf("table %s: %w", t.name, err)
	}
	if err != nil {
		return nil, errors.Join(err, t.close())
	}
	return t, nil
}

func (t *table) close() error { return t.conn.Close() }

// renewNumbers forces a full comparison if the table was written only by releases that predate cairn_tables, because
// they stored long numbers as text.
func (t *table) renewNumbers(ctx context.Context) error {
	known, err := t.db.dialect.columns(ctx, t.conn, statusTable)
	if err == nil && known != nil {
		var states []string
		if states, err = QueryTexts(ctx, t.conn, "SELECT state FROM "+statusTable+" WHERE name = "+literal(t.name)); len(states) > 0 {
			return err
		}
	}
	if err != nil {
		return err
	}
	return t.restart(ctx, client.Checkpoint{})
}

// load reads the table's columns. If the table is missing or a column was dropped, it resets the checkpoint so that all
// rows are rewritten.
func (t *table) load(ctx context.Context) error {
	// Read the column registry and the schema in one snapshot, because another mirror may be adding columns.
	tx, err := t.conn.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return err
	}
	var existing []column
	made, owner, err := t.mirrored(ctx, tx) // must come first, because SQLite's snapshot starts at the first table read
	if err == nil {
		existing, err = t.db.dialect.columns(ctx, tx, t.name)
	}
	if err = errors.Join(err, tx.Rollback()); err != nil {
		return err
	}
	if existing != nil && owner != "" && owner != t.projection {
		return &TableError{t.name, fmt.Sprintf("has the rows of projection %s: keep those of %s in another schema or database, or drop the table if it is no longer needed", owner, t.projection)}
	}
	var repairs []string
	if existing == nil {
		repairs = append(repairs, "CREATE TABLE "+quote(t.name)+` ("key" TEXT NOT NULL PRIMARY KEY)`)
	}

	t.columns = make([]column, 1) // the first is the key column
	t.others = make(map[string]column)
	for _, c := range existing {
		isMade, mirrored := made[c.name]
		c.made = isMade
		delete(made, c.name)
		switch {
		case c.name == keyColumn:
			t.columns[0] = c
		case mirrored:
			t.columns = append(t.columns, c)
		default:
			t.others[strings.ToLower(c.name)] = c
		}
	}
	if existing != nil && t.columns[0].name == "" {
		return &TableError{t.name, `has no column "key": rename the table, or add the column with a unique index`}
	}
	if existing != nil {
		if err := t.tryKey(ctx); err != nil {
			return err
		}
	}

	// The names that remain in made are registered, but the table no longer has these columns.
	for _, name := range slices.Sorted(maps.Keys(made)) {
		repairs = append(repairs, "DELETE FROM "+columnsTable+" WHERE of_table = "+literal(t.name)+" AND name = "+literal(name))
	}
	if existing == nil || owner == "" {
		repairs = append(repairs, t.registerColumn(keyColumn, 0))
	}
	if len(repairs) > 0 {
		if err := t.restart(ctx, client.Checkpoint{}, repairs...); err != nil {
			return err
		}
		return t.load(ctx)
	}
	return nil
}

// tryKey returns an error if the table does not support upserts by key. It writes nothing.
func (t *table) tryKey(ctx context.Context) error {
	defer t.warnSlow()()
	name := quote(t.name)
	err := execute(ctx, t.conn, "INSERT INTO "+name+` ("key") SELECT "key" FROM `+name+` WHERE 1 = 0 ON CONFLICT ("key") DO NOTHING`)
	if isRefusal(err) {
		return &TableError{t.name, fmt.Sprintf(`needs a unique key, such as by CREATE UNIQUE INDEX %s ON %s ("key"): %v`, quote(t.name+"_key"), name, err)}
	}
	return err
}

// mirrored returns the columns that the mirror writes, whether it created each one, and the table's projection.
func (t *table) mirrored(ctx context.Context, q querier) (made map[string]bool, projection string, err error) {
	var name string
	var n int
	made = make(map[string]bool)
	rows, err := q.QueryContext(ctx, "SELECT name, made, projection FROM "+columnsTable+" WHERE of_table = "+literal(t.name))
	err = eachRow(rows, err, func() { made[name] = n == 1 }, &name, &n, &projection)
	return made, projection, err
}

// dropEmpty drops the columns that are NULL in every row, except those for which keep returns true.
func (t *table) dropEmpty(ctx context.Context, keep func(name string) bool) error {
	var statements []string
	for _, c := range t.columns[1:] {
		if keep(c.name) {
			continue
		}
		found, err := QueryTexts(ctx, t.conn, "SELECT 1 FROM "+quote(t.name)+" WHERE "+quote(c.name)+" IS NOT NULL LIMIT 1")
		if err != nil {
			return err
		}
		if len(found) == 0 {
			statements = append(statements, "ALTER TABLE "+quote(t.name)+" DROP COLUMN "+quote(c.name),
				"DELETE FROM "+columnsTable+" WHERE of_table = "+literal(t.name)+" AND name = "+literal(c.name))
		}
	}
	if len(statements) == 0 {
		return nil
	}
	return t.restart(ctx, t.at, statements...)
}

// restart runs statements and sets the checkpoint in one transaction. A zero checkpoint forces a full comparison.
func (t *table) restart(ctx context.Context, to client.Checkpoint, statements ...string) error {
	before := t.before
	if to == (client.Checkpoint{}) && t.at != to {
		before = t.at
	}
	err := t.move(ctx, func(tx *sql.Tx) (client.Checkpoint, error) {
		if err := t.last.Move(ctx, tx, t.before, before); err != nil {
			return to, err
		}
		return to, t.change(ctx, tx, statements)
	})
	if err == nil {
		t.before = before
	}
	return err
}
