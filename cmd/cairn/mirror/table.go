package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/client"
)

const (
	keyColumn  = "key"
	moreColumn = "more" // an object with the members that have no column
	// maxColumns is how many members get a column of their own.
	maxColumns = 100
	maxName    = 63 // bytes of a name in Postgres
)

// table is the table of a projection. Columns that no mirror writes belong to people, and are left alone.
type table struct {
	name       string
	projection string
	db         *Database
	conn       *sql.Conn
	file       os.FileInfo // that conn uses; nil = none
	store      client.SQLCheckpoint
	at         client.Checkpoint // as of which the table has the rows
	last       client.SQLCheckpoint
	before     client.Checkpoint // at before it was last removed, so that all rows were compared
	columns    []column          // that are written; the first is the key
	others     map[string]column // by name in lower case
	staging    *sql.Tx           // it has the stage; nil = the connection may have one
	staged     bool              // there is a stage
	ended      []string          // keys of the rows that the last transaction removed, for try
	hasStopped bool              // it had rows that have stopped
	hasOld     bool              // the database may still have data of removed rows
	mixed      map[string]bool   // as in Mirror
	logf       func(format string, args ...any)
}

// begin begins a transaction. What it sets ends with it: a pooler may give the next one another session, and this
// session to others.
func (t *table) begin(ctx context.Context) (*sql.Tx, error) {
	if err := t.db.isSameFile(t.file); err != nil {
		return nil, err
	}
	tx, err := t.conn.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := execute(ctx, tx, t.db.dialect.begin(&t.db.limits)); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	return tx, nil
}

// change executes statements that change the table. They wait for its readers only a short time, because other
// readers wait behind them.
func (t *table) change(ctx context.Context, q querier, statements []string) error {
	if len(statements) == 0 {
		return nil
	}
	return execute(ctx, q, append([]string{t.db.dialect.alter(&t.db.limits)}, statements...)...)
}

// dropOld removes the data of removed rows from the file of SQLite. Until a checkpoint its log has them. If somebody reads
// as of an earlier moment, that is left for the next time.
func (t *table) dropOld(ctx context.Context) error {
	if t.db.path == "" {
		t.hasOld = false
		return nil
	}
	const short, usual = "PRAGMA busy_timeout = 100", "PRAGMA busy_timeout = 10000"
	if err := execute(ctx, t.conn, short); err != nil {
		return err
	}
	var isBusy, pages, written int
	err := t.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&isBusy, &pages, &written)
	t.hasOld = err != nil || isBusy == 1
	if isLocked(err) {
		err = nil
	}
	return errors.Join(err, execute(ctx, t.conn, usual))
}

// warnSlow tells a person if the function that it returns is not called soon.
func (t *table) warnSlow() (done func() bool) {
	return time.AfterFunc(t.db.limits.notice, func() {
		t.logf("table %s: the database has worked on one transaction for %s; if that goes on, see whether the table is locked", t.name, t.db.limits.notice)
	}).Stop
}

// move calls write in a transaction, and moves the checkpoint to the one that write returns. Nobody else can
// move it meanwhile.
func (t *table) move(ctx context.Context, write func(tx *sql.Tx) (client.Checkpoint, error)) error {
	defer t.warnSlow()()
	tx, err := t.begin(ctx)
	if err != nil {
		return err
	}
	return t.moveIn(ctx, tx, write)
}

// moveIn is move in a transaction, which it ends.
func (t *table) moveIn(ctx context.Context, tx *sql.Tx, write func(tx *sql.Tx) (client.Checkpoint, error)) error {
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	if err := t.store.Move(ctx, tx, t.at, t.at); err != nil {
		return err
	}
	to, err := write(tx)
	if err == nil {
		err = t.store.Move(ctx, tx, t.at, to)
	}
	if err == nil {
		err = tx.Commit()
	}
	if err == nil {
		t.at = to
	}
	return err
}

// warnLostDigits tells a person of the first time that Postgres can't keep with all digits, once for each table.
func (t *table) warnLostDigits(ctx context.Context, q querier, rows []row) error {
	for i := 1; i < len(t.columns) && !t.columns[0].made; i++ {
		c := &t.columns[i]
		for j := 0; j < len(rows) && c.kind == timestamp; j++ {
			v := rows[j].members[c.name]
			if v.Kind() != '"' {
				continue
			}
			if _, lost := microseconds(plain(v)); lost == "" {
				continue
			}
			t.logf("table %s: Postgres keeps times to the microsecond, so %s in %q of row %q loses its last digits, as other times may; to keep them all, "+
				"add the time to the projection as a text without Z, such as 'time_text': string(event.time).replace('Z', '')", t.name, v, c.name, rows[j].key)
			t.columns[0].made = true
			return execute(ctx, q, "UPDATE "+columnsTable+" SET made = 1 WHERE of_table = "+literal(t.name)+" AND name = "+literal(keyColumn))
		}
	}
	return nil
}

// remove deletes rows.
func (t *table) remove(ctx context.Context, q querier, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return t.db.dialect.remove(ctx, q, t.name, t.columns[0], keys)
}

// write inserts rows, in place of those with the same keys.
func (t *table) write(ctx context.Context, q querier, rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	fitted, n, err := t.fit(rows)
	if err != nil {
		return err
	}
	if len(n.rewrite) > 0 {
		return &rewriteError{statements: n.all(), misfits: n.misfits}
	}
	if err := t.change(ctx, q, n.columns); err != nil {
		return err
	}
	if err := t.warnLostDigits(ctx, q, rows); err != nil {
		return err
	}
	return ofRows(t.db.dialect.put(ctx, q, t.name, t.columns, fitted), rows)
}

// literal returns a text as SQL has it.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// put sends each column as one array.
func (p postgres) put(ctx context.Context, q querier, table string, columns []column, rows []row) error {
	args := make([]any, len(columns))
	values, sources, arrays := make([]string, len(columns)), make([]string, len(columns)), make([]string, len(columns))
	for i, c := range columns {
		cells := make([]*string, len(rows))
		for j := range rows {
			cells[j] = cellOf(&c, &rows[j])
		}
		args[i] = cells
		sources[i] = fmt.Sprint("c", i)
		values[i] = sources[i] + "::" + c.typ
		arrays[i] = fmt.Sprintf("$%d::text[]", i+1)
		if err := p.check(ctx, q, &c, rows, cells); err != nil {
			return err
		}
	}
	_, err := q.ExecContext(ctx, "INSERT INTO "+quote(table)+" ("+names(columns, "")+") SELECT "+strings.Join(values, ", ")+
		" FROM unnest("+strings.Join(arrays, ", ")+") AS u("+strings.Join(sources, ", ")+")"+upsert(table, columns), args...)
	return err
}

func cellOf(c *column, r *row) *string {
	switch {
	case c.name == keyColumn:
		return &r.key
	case c.name == keepColumn && !r.keep:
		return nil
	case c.name == keepColumn:
		return new("true")
	}
	v, ok := r.members[c.name]
	if !ok || v.Kind() == 'n' {
		return nil
	}
	s := string(v)
	if c.kind != document {
		s = plain(v)
	}
	if c.kind == timestamp {
		s, _ = microseconds(s) // warnLostDigits has warned of that
	}
	return &s
}

// check returns an error for a value that the type of a column would change, such as one that rounds. The
// types that mirrors choose never do.
func (postgres) check(ctx context.Context, q querier, c *column, rows []row, cells []*string) error {
	if postgresTypes[c.kind] == c.typ || c.typ == "json" || c.typ == "character varying" {
		return nil
	}
	same := "v::" + c.typ + "::text = v"
	if c.kind == number {
		same = "v::" + c.typ + "::text::numeric = v::numeric"
	}
	var n int
	changed := "SELECT n FROM unnest($1::text[]) WITH ORDINALITY AS u(v, n) WHERE v IS NOT NULL AND (" + same + ") IS NOT TRUE LIMIT 1"
	if err := q.QueryRowContext(ctx, changed, cells).Scan(&n); err != nil {
		if errors.Is(err, sql.ErrNoRows) {
			err = nil
		}
		return err
	}
	r := &rows[n-1]
	if c.name == keyColumn {
		return misfitOf(r.key, c, jsontext.Value(strconv.Quote(r.key)))
	}
	return misfitOf(r.key, c, r.members[c.name])
}

func (postgres) remove(ctx context.Context, q querier, table string, key column, keys []string) error {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return strings.Contains(key, "\x00") }) // Postgres has no such texts
	_, err := q.ExecContext(ctx, "DELETE FROM "+quote(table)+` WHERE "key" = ANY($1::text[]::`+key.typ+"[])", keys)
	return err
}

func (sqlite) put(ctx context.Context, q querier, table string, columns []column, rows []row) error {
	insert, err := q.PrepareContext(ctx, "INSERT INTO "+quote(table)+" ("+names(columns, "")+") VALUES (?"+strings.Repeat(", ?", len(columns)-1)+")"+upsert(table, columns))
	if err != nil {
		return err
	}
	args := make([]any, len(columns))
	for i := 0; i < len(rows) && err == nil; i++ {
		for j, c := range columns {
			switch {
			case c.name == keyColumn:
				args[j] = rows[i].key
				continue
			case c.name == keepColumn && !rows[i].keep:
				args[j] = nil
				continue
			case c.name == keepColumn:
				args[j] = 1
				continue
			}
			v := rows[i].members[c.name]
			if args[j] = sqliteValue(c.typ, v); !storesExactly(c.typ, args[j]) {
				return errors.Join(misfitOf(rows[i].key, &c, v), insert.Close())
			}
		}
		_, err = insert.ExecContext(ctx, args...)
	}
	return errors.Join(err, insert.Close())
}

// sqliteValue returns a value as SQLite stores it. A whole number is an int64, also if a sender wrote it as 81.0. Another one
// is rounded to a float64, because a text would be greater than each number. A column for texts gets all digits.
func sqliteValue(typ string, v jsontext.Value) any {
	switch v.Kind() {
	case 0, 'n':
		return nil
	case 't':
		return int64(1)
	case 'f':
		return int64(0)
	case '0':
		if isForTexts(typ) {
			break
		}
		if n, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			return n
		}
		if f, err := strconv.ParseFloat(string(v), 64); err == nil {
			if math.Abs(f) < 1<<53 && f == math.Trunc(f) {
				return int64(f)
			}
			return f
		}
	}
	return plain(v)
}

// hasPart reports whether the name of a type has one of some parts. SQLite derives from that how it converts values
// (https://sqlite.org/datatype3.html#determination_of_column_affinity).
func hasPart(typ string, parts ...string) bool {
	typ = strings.ToUpper(typ)
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(typ, part) })
}

func isForTexts(typ string) bool { return !hasPart(typ, "INT") && hasPart(typ, "CHAR", "CLOB", "TEXT") }

// storesExactly reports whether a column of a declared type stores a value as it is.
func storesExactly(typ string, value any) bool {
	if typ == "" || isForTexts(typ) || !hasPart(typ, "INT") && hasPart(typ, "BLOB") {
		return true
	}
	switch v := value.(type) {
	case string: // it would become a number
		_, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
		return err != nil
	case int64: // it would become a floating-point number
		return !hasPart(typ, "REAL", "FLOA", "DOUB") || math.Abs(float64(v)) < 1<<53
	case float64: // somebody wants whole numbers
		return !hasPart(typ, "INT") || math.Abs(v) < 1<<63
	}
	return true
}

func (sqlite) remove(ctx context.Context, q querier, table string, _ column, keys []string) error {
	remove, err := q.PrepareContext(ctx, "DELETE FROM "+quote(table)+` WHERE "key" = ?`)
	for i := 0; i < len(keys) && err == nil; i++ {
		_, err = remove.ExecContext(ctx, keys[i])
	}
	if remove != nil {
		err = errors.Join(err, remove.Close())
	}
	return err
}

// upsert returns the end of a statement that inserts rows, for those that exist. The stage has none of them.
func upsert(table string, columns []column) string {
	if table == stage {
		return ""
	}
	var set []string
	for _, c := range columns[1:] {
		set = append(set, quote(c.name)+" = excluded."+quote(c.name))
	}
	if len(set) == 0 {
		return ` ON CONFLICT ("key") DO NOTHING`
	}
	return ` ON CONFLICT ("key") DO UPDATE SET ` + strings.Join(set, ", ")
}

// names returns the columns as a list.
func names(columns []column, of string) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = of + quote(c.name)
	}
	return strings.Join(list, ", ")
}
