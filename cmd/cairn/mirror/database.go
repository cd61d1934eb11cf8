package mirror

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"
)

// Database is a Postgres or SQLite database that holds mirrored tables.
type Database struct {
	*sql.DB
	dialect dialect
	limits  limits
	path    string // path of the SQLite file; empty for Postgres
}

// limits holds the timeouts for a slow, locked or unreachable database.
type limits struct {
	notice time.Duration // transactions that take longer cause a warning
	lock   time.Duration // lock timeout for DDL; short because new readers queue behind it
	idle   time.Duration // Postgres aborts a transaction idle for this long, releasing a dead mirror's locks
	retry  time.Duration // delay before a stopped table is retried
}

// dialect abstracts the differences between Postgres and SQLite.
type dialect interface {
	// begin returns the first statement of a transaction, "" if there is none.
	begin(l *limits) string
	// alter returns the statement to run before DDL, or "" if there is none.
	alter(l *limits) string
	// columns returns a table's writable columns, or nil if the table does not exist.
	columns(ctx context.Context, q querier, table string) ([]column, error)
	// reserved returns names in lower case that no new column can have.
	reserved() []string
	// typeOf returns the type of a new column.
	typeOf(k kind) string
	// widen returns the statement that changes a column's type to a wider kind.
	widen(table string, c *column, to kind) string
	// put upserts rows by key, or only inserts them if table is the staging table. It stores each value exactly or
	// returns an error.
	put(ctx context.Context, q querier, table string, columns []column, rows []row) error
	// remove deletes the rows with these keys.
	remove(ctx context.Context, q querier, table string, key column, keys []string) error
	// stageIndex returns the statement that creates the staging table's unique index.
	stageIndex() string
	// stagesAtOnce reports whether the staging table is filled and merged in a single transaction. Otherwise it lives
	// as long as the connection.
	stagesAtOnce() bool
}

// querier is a connection or a transaction.
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// column is a column of a mirrored table. It is named after the row field that it stores.
type column struct {
	name string
	typ  string // SQL type in the database
	kind kind   // kind of JSON value that the column accepts
	made bool   // a mirror created the column and may change its type
	// valueKind records whether an untyped column already contains numbers or text.
	valueKind kind
}

var fileEndings = []string{".sqlite", ".sqlite3", ".db"}

// Open opens a database: the URL of a Postgres database, or the name of an SQLite file, which is created if
// it does not exist.
func Open(ctx context.Context, target string) (*Database, error) {
	d := &Database{dialect: postgres{}, limits: limits{notice: 10 * time.Second, lock: 2 * time.Second, idle: time.Minute, retry: maxPause}}
	open := func() (*sql.DB, error) { return openPostgres(ctx, target) }
	switch {
	case strings.HasPrefix(target, "postgres://") || strings.HasPrefix(target, "postgresql://"):
	case strings.Contains(target, "://") || !slices.Contains(fileEndings, filepath.Ext(target)):
		return nil, fmt.Errorf("%s is not a database: specify postgres://USER@HOST/DATABASE, or a file that ends with %s", target, strings.Join(fileEndings, ", "))
	default:
		d.path = target
		if _, err := d.file(); err != nil {
			return nil, Explain(err, d.path)
		}
		file := url.URL{
			Scheme:   "file",
			Opaque:   (&url.URL{Path: target}).EscapedPath(),
			RawQuery: "_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=secure_delete(1)&_txlock=immediate",
		}
		d.dialect = sqlite{}
		open = func() (*sql.DB, error) { return sql.Open("sqlite", file.String()) }
	}
	var err error
	d.DB, err = open()
	if err != nil {
		return nil, fmt.Errorf("open the database: %w", Explain(err, d.path))
	}

	// Do not pool idle connections, because they can keep stale state, such as a read-only server, an old address
	// or old permissions.
	d.SetMaxIdleConns(0)
	if err := d.PingContext(ctx); err != nil {
		err = errors.Join(err, d.Close())
		return nil, fmt.Errorf("open the database: %w", Explain(err, d.path))
	}
	return d, nil
}

// file returns the SQLite file's info, or nil for Postgres. It creates a missing file with mode 0600, like all of
// Cairn's data.
func (d *Database) file() (os.FileInfo, error) {
	if d.path == "" {
		return nil, nil
	}
	f, err := os.OpenFile(d.path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	return info, errors.Join(err, f.Close())
}

// isSameFile returns an error if the SQLite file was replaced or deleted since a connection opened it, because that
// connection's writes would be lost.
func (d *Database) isSameFile(file os.FileInfo) error {
	if file == nil {
		return nil
	}
	now, err := os.Stat(d.path)
	if err == nil && !os.SameFile(file, now) {
		err = fmt.Errorf("%s has been replaced", d.path)
	}
	return err
}

// quote quotes a SQL identifier.
func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// execute runs statements in order, skipping empty ones.
func execute(ctx context.Context, q querier, statements ...string) error {
	for _, s := range statements {
		if s == "" {
			continue
		}
		if _, err := q.ExecContext(ctx, s); err != nil {
			return &statementError{s, err}
		}
	}
	return nil
}

// eachRow scans each result row into the given variables and calls visit. err is the error returned by the query.
func eachRow(rows *sql.Rows, err error, visit func(), into ...any) error {
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		visit()
	}
	return rows.Err()
}

// QueryTexts returns the only column of a query's result.
func QueryTexts(ctx context.Context, q querier, query string, args ...any) (all []string, err error) {
	var s string
	rows, err := q.QueryContext(ctx, query, args...)
	err = eachRow(rows, err, func() { all = append(all, s) }, &s)
	return all, err
}

type statementError struct {
	statement string
	err       error
}

func (e *statementError) Error() string { return e.err.Error() + ", by " + e.statement }
func (e *statementError) Unwrap() error { return e.err }

// These are Postgres SQLSTATE codes, and classes of them, which are their first two characters.
const (
	pgNotSupported        = "0A"
	pgDataException       = "22"
	pgConstraintViolation = "23"
	pgDependentObjects    = "2B"
	pgSyntaxOrAccess      = "42"
	pgLimitExceeded       = "54"
	pgLockNotAvailable    = "55P03"
)

// sqlitePrimaryCode masks the primary part of an extended SQLite result code.
const sqlitePrimaryCode = 0xff

// codesOf returns the Postgres SQLSTATE or the SQLite result code of err. Both are zero for other errors.
func codesOf(err error) (postgres string, sqlite int) {
	if p, ok := errors.AsType[*pgconn.PgError](err); ok {
		postgres = p.Code
	}
	if s, ok := errors.AsType[*driver.Error](err); ok {
		sqlite = s.Code()
	}
	return postgres, sqlite
}

// isLocked reports whether err is a timeout waiting for another session's lock.
func isLocked(err error) bool {
	postgres, sqlite := codesOf(err)
	return postgres == pgLockNotAvailable || sqlite&sqlitePrimaryCode == lib.SQLITE_BUSY
}

// isOfValues reports whether the database rejected a value because it is invalid, is too large for its column or an
// index, or violates a constraint.
func isOfValues(err error) bool {
	postgres, sqlite := codesOf(err)
	return isOfClass(postgres, pgDataException, pgConstraintViolation, pgLimitExceeded) ||
		slices.Contains([]int{lib.SQLITE_TOOBIG, lib.SQLITE_CONSTRAINT, lib.SQLITE_MISMATCH}, sqlite&sqlitePrimaryCode)
}

// isRefusal reports whether the database rejected a statement, for example because of a dependent object, a missing
// index or a missing permission.
func isRefusal(err error) bool {
	postgres, sqlite := codesOf(err)
	return isOfClass(postgres, pgNotSupported, pgDependentObjects, pgSyntaxOrAccess) || sqlite == lib.SQLITE_ERROR
}

// isOfClass reports whether a Postgres SQLSTATE is in one of the given two-character classes.
func isOfClass(code string, classes ...string) bool {
	return code != "" && slices.Contains(classes, code[:2])
}
