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

// Database is where the tables are.
type Database struct {
	*sql.DB
	dialect dialect
	limits  limits
	path    string // of the SQLite file; "" = it is Postgres
}

// limits are for a database that is slow, locked or out of reach.
type limits struct {
	notice time.Duration // a longer transaction is reported
	lock   time.Duration // for which a change of a table may wait for its readers, because others wait behind it
	idle   time.Duration // after which Postgres ends a transaction of a mirror that is gone, with its locks
	retry  time.Duration // after which a table that has stopped is tried again
}

// dialect is what databases do in different ways.
type dialect interface {
	// begin returns the first statement of a transaction, "" if there is none.
	begin(l *limits) string
	// alter returns the statement that precedes changes of a table, "" if there is none.
	alter(l *limits) string
	// columns returns the columns of a table into which values can be written, none if there is no such table.
	columns(ctx context.Context, q querier, table string) ([]column, error)
	// reserved returns names in lower case that no new column can have.
	reserved() []string
	// typeOf returns the type of a new column.
	typeOf(k kind) string
	// widen returns the statement after which a column takes values of a wider kind.
	widen(table string, c *column, to kind) string
	// put inserts rows, in place of those with the same keys unless the table is the stage. It stores each
	// value exactly or returns an error.
	put(ctx context.Context, q querier, table string, columns []column, rows []row) error
	// remove deletes the rows with these keys.
	remove(ctx context.Context, q querier, table string, key column, keys []string) error
	// stageIndex returns the statement that creates the unique index of the stage.
	stageIndex() string
	// stagesAtOnce reports whether one transaction fills the stage and takes it. Otherwise the stage belongs to
	// the connection.
	stagesAtOnce() bool
}

// querier is a connection or a transaction.
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// column is a column of a table. The column for a member of the rows' states has its name.
type column struct {
	name string
	typ  string // in the database
	kind kind   // of the values that it takes
	made bool   // by a mirror, which may change its type
	// valueKind is number or text if the type allows both, and the table has such a value.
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
		return nil, fmt.Errorf("%s is no database: give postgres://USER@HOST/DATABASE, or a file that ends with %s", target, strings.Join(fileEndings, ", "))
	default:
		d.path = target
		if _, err := d.file(); err != nil {
			return nil, Explain(err, d.path)
		}
		file := url.URL{Scheme: "file", Opaque: (&url.URL{Path: target}).EscapedPath(), RawQuery: "_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=secure_delete(1)&_txlock=immediate"}
		d.dialect = sqlite{}
		open = func() (*sql.DB, error) { return sql.Open("sqlite", file.String()) }
	}
	var err error
	if d.DB, err = open(); err == nil {
		// A connection may keep what was true when it began: a server that others read only, an address, a right. So
		// each one ends with its work.
		d.SetMaxIdleConns(0)
		if err = d.PingContext(ctx); err != nil {
			err = errors.Join(err, d.Close())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open the database: %w", Explain(err, d.path))
	}
	return d, nil
}

// file returns which file SQLite uses, nil for Postgres. A new one belongs to its owner alone, as all data of Cairn does.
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

// isSameFile returns an error if another file has taken the place of the one that a connection uses, or none has. What
// the connection writes would be lost.
func (d *Database) isSameFile(file os.FileInfo) error {
	if file == nil {
		return nil
	}
	now, err := os.Stat(d.path)
	if err == nil && !os.SameFile(file, now) {
		err = fmt.Errorf("%s is another file than before", d.path)
	}
	return err
}

// quote returns the name of a table or column as SQL has it.
func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// execute executes statements in their order. "" is none.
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

// eachRow scans the rows of a result, one after the other, into some variables, and calls visit after each. err is that of the
// query.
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

// statementError is the error of a statement.
type statementError struct {
	statement string
	err       error
}

func (e *statementError) Error() string { return e.err.Error() + ", by " + e.statement }
func (e *statementError) Unwrap() error { return e.err }

// codesOf returns the code of an error of Postgres, or that of SQLite; "" and 0 = it has another origin.
func codesOf(err error) (postgres string, sqlite int) {
	if p, ok := errors.AsType[*pgconn.PgError](err); ok {
		postgres = p.Code
	}
	if s, ok := errors.AsType[*driver.Error](err); ok {
		sqlite = s.Code()
	}
	return postgres, sqlite
}

// isLocked reports whether a lock of another session lasted too long.
func isLocked(err error) bool {
	postgres, sqlite := codesOf(err)
	return postgres == "55P03" || sqlite&0xff == lib.SQLITE_BUSY
}

// isOfValues reports whether a database refuses a value: it is too large, also for an index, or a constraint
// forbids it.
func isOfValues(err error) bool {
	postgres, sqlite := codesOf(err)
	return isOfClass(postgres, "22", "23", "54") || slices.Contains([]int{lib.SQLITE_TOOBIG, lib.SQLITE_CONSTRAINT, lib.SQLITE_MISMATCH}, sqlite&0xff)
}

// isRefusal reports whether a database refuses a statement: something depends on a table, it lacks an index, or
// somebody lacks a right.
func isRefusal(err error) bool {
	postgres, sqlite := codesOf(err)
	return isOfClass(postgres, "0A", "2B", "42") || sqlite == lib.SQLITE_ERROR
}

// isOfClass reports whether a code of Postgres belongs to one of some classes, which are its first two characters.
func isOfClass(code string, classes ...string) bool {
	return code != "" && slices.Contains(classes, code[:2])
}
