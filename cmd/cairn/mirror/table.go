package mirror

import (
	"context"
	"database/sql"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client"
)

const (
	keyColumn  = "key"
	moreColumn = "more" // JSON object holding the fields that have no column of their own
	// maxColumns is the maximum number of fields that get their own column.
	maxColumns = 100
	maxName    = 63 // maximum identifier length in Postgres, in bytes
)

// table is a projection's mirrored table. Columns that no mirror writes belong to the user and are left alone.
type table struct {
	name       string
	projection string
	db         *Database
	conn       *sql.Conn
	file       os.FileInfo // the SQLite file that conn has open; nil for Postgres
	store      client.SQLCheckpoint
	at         client.Checkpoint // log position that the table's rows reflect
	last       client.SQLCheckpoint
	before     client.Checkpoint // value of at before it was last reset to force a full comparison
	columns    []column          // columns that the mirror writes; the first is the key
	others     map[string]column // user-owned columns, by lower-case name
	staging    *sql.Tx           // transaction that owns the staging table; nil if there is none or conn owns it
	staged     bool              // the staging table exists
	ended      []string          // keys of the rows that the last transaction removed, for try
	hasStopped bool              // the last transaction included stopped rows
	hasOld     bool              // the database may still have data of removed rows
	mixed      map[string]bool   // shared with Mirror.mixed
	logf       func(format string, args ...any)
}

// begin starts a transaction. Its settings are transaction-local, because a connection pooler may reassign sessions
// between transactions.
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

// change runs DDL statements with a short lock timeout, because new readers queue behind a waiting statement.
func (t *table) change(ctx context.Context, q querier, statements []string) error {
	if len(statements) == 0 {
		return nil
	}
	return execute(ctx, q, append([]string{t.db.dialect.alter(&t.db.limits)}, statements...)...)
}

// dropOld checkpoints and truncates SQLite's write-ahead log, which still contains the data of removed rows. If a
// reader holds an older snapshot, it leaves that to the next call.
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

// warnSlow logs a warning unless the returned function is called within the notice limit.
func (t *table) warnSlow() (done func() bool) {
	return time.AfterFunc(t.db.limits.notice, func() {
		t.logf("table %s: the database has worked on one transaction for %s; if this persists, see whether the table is locked", t.name, t.db.limits.notice)
	}).Stop
}

// move calls write in a transaction and advances the checkpoint to the one that write returns. The checkpoint is locked
// for the whole transaction.
func (t *table) move(ctx context.Context, write func(tx *sql.Tx) (client.Checkpoint, error)) error {
	defer t.warnSlow()()
	tx, err := t.begin(ctx)
	if err != nil {
		return err
	}
	return t.moveIn(ctx, tx, write)
}

// moveIn is like move, but uses tx, which it commits or rolls back.
func (t *table) moveIn(ctx context.Context, tx *sql.Tx, write func(tx *sql.Tx) (client.Checkpoint, error)) error {
	defer func() { _ = tx.Rollback() }() // does nothing after Commit

	// Moving the checkpoint onto itself locks it, and fails if another mirror has moved it.
	if err := t.store.Move(ctx, tx, t.at, t.at); err != nil {
		return err
	}
	to, err := write(tx)
	if err != nil {
		return err
	}
	if err := t.store.Move(ctx, tx, t.at, to); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	t.at = to
	return nil
}

// warnLostDigits warns, once per table, about a timestamp that is more precise than Postgres can store.
// The made flag of the key column records that the warning was given.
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

func (t *table) remove(ctx context.Context, q querier, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return t.db.dialect.remove(ctx, q, t.name, t.columns[0], keys)
}

// write upserts rows by key, adding columns as needed.
func (t *table) write(ctx context.Context, q querier, rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	fitted, needed, err := t.fit(rows)
	if err != nil {
		return err
	}
	if len(needed.rewrite) > 0 {
		return &rewriteError{statements: needed.all(), misfits: needed.misfits}
	}
	if err := t.change(ctx, q, needed.columns); err != nil {
		return err
	}
	if err := t.warnLostDigits(ctx, q, rows); err != nil {
		return err
	}
	return ofRows(t.db.dialect.put(ctx, q, t.name, t.columns, fitted), rows)
}

// literal quotes s as a SQL string literal.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// put sends each column as one array.
func (p postgres) put(ctx context.Context, q querier, table string, columns []column, rows []row) error {
	args := make([]any, len(columns))
	values := make([]string, len(columns))
	sources := make([]string, len(columns))
	arrays := make([]string, len(columns))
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

// cellOf returns a row's value in a column as text for Postgres, or nil for NULL.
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
		s, _ = microseconds(s) // warnLostDigits has already warned about the truncation
	}
	return &s
}

// check returns an error if the column's type would alter a value, for example by rounding. The types that the mirror chooses never do.
func (postgres) check(ctx context.Context, q querier, c *column, rows []row, cells []*string) error {
	if postgresTypes[c.kind] == c.typ || c.typ == "json" || c.typ == "character varying" {
		return nil
	}
	same := "v::" + c.typ + "::text = v"
	if c.kind == number {
		same = "v::" + c.typ + "::text::numeric = v::numeric"
	}
	var rowNumber int // counted from 1
	changed := "SELECT n FROM unnest($1::text[]) WITH ORDINALITY AS u(v, n) WHERE v IS NOT NULL AND (" + same + ") IS NOT TRUE LIMIT 1"
	err := q.QueryRowContext(ctx, changed, cells).Scan(&rowNumber)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}

	r := &rows[rowNumber-1]
	if c.name == keyColumn {
		return misfitOf(r.key, c, jsontext.Value(strconv.Quote(r.key)))
	}
	return misfitOf(r.key, c, r.members[c.name])
}

func (postgres) remove(ctx context.Context, q querier, table string, key column, keys []string) error {
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return strings.Contains(key, "\x00") }) // Postgres text cannot contain NUL, so no such key is stored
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
			args[j] = sqliteValue(c.typ, v)
			if !storesExactly(c.typ, args[j]) {
				return errors.Join(misfitOf(rows[i].key, &c, v), insert.Close())
			}
		}
		_, err = insert.ExecContext(ctx, args...)
	}
	return errors.Join(err, insert.Close())
}

// exactFloatLimit is the magnitude below which a float64 represents every integer.
const exactFloatLimit = 1 << 53

// sqliteValue converts a JSON value for SQLite. An integer becomes an int64, even if written as 81.0. Other numbers are
// rounded to float64, because SQLite sorts text after all numbers. A TEXT column gets all digits.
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
			if math.Abs(f) < exactFloatLimit && f == math.Trunc(f) {
				return int64(f)
			}
			return f
		}
	}
	return plain(v)
}

// hasPart reports whether a type name contains any of parts. SQLite derives a column's affinity this way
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
	case string: // SQLite would convert a numeric string to a number
		_, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
		return err != nil
	case int64: // a REAL column would round a large integer
		return !hasPart(typ, "REAL", "FLOA", "DOUB") || math.Abs(float64(v)) < exactFloatLimit
	case float64: // an INTEGER column cannot hold values beyond the int64 range exactly
		return !hasPart(typ, "INT") || math.Abs(v) < 1<<63
	}
	return true
}

func (sqlite) remove(ctx context.Context, q querier, table string, _ column, keys []string) error {
	remove, err := q.PrepareContext(ctx, "DELETE FROM "+quote(table)+` WHERE "key" = ?`)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if _, err := remove.ExecContext(ctx, key); err != nil {
			return errors.Join(err, remove.Close())
		}
	}
	return remove.Close()
}

// upsert returns the ON CONFLICT clause for an insert. The staging table needs none, because it starts empty.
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
func names(columns []column, prefix string) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = prefix + quote(c.name)
	}
	return strings.Join(list, ", ")
}
