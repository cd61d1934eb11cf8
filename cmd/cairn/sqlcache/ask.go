package sqlcache

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"cairn/client"
	"cairn/cmd/cairn/mirror"
	"cairn/cmd/cairn/sqlplan"
	"cairn/event"
)

// Question is a SQL query with its data source and options.
type Question struct {
	Query   string
	Client  *client.Client
	Cluster client.Cluster // the cluster status, as fetched with Client
	Token   string         // the token that Client uses
	Dir     string         // the cache directory; created with mode 0700

	// At and AtPosition select a point in time. Set at most one; the default is the current state.
	At         time.Time
	AtPosition uint64
	// Events filters the events table by Category, FromTime and ToTime.
	Events event.Filter

	// Warn receives warnings about the result.
	Warn func(format string, args ...any)
	// Explain rewrites an error about a projection for the user.
	Explain func(projection string, err error) error
	// Progress, if not nil, receives reports on the goroutine that calls Ask.
	Progress func(Progress)
}

// Progress describes what Ask is doing.
type Progress struct {
	Stage    string
	Events   uint64  // events that the stage has loaded
	Fraction float64 // completed part of the stage, from 0 to 1; zero if unknown
}

func (q *Question) report(p Progress) {
	if q.Progress != nil {
		q.Progress(p)
	}
}

func updatingStage(table string) string { return "updating the table " + table }

// LargeLogsGuide is the section of the manual for queries that are too large for the cache.
const LargeLogsGuide = "docs/sql.md#query-large-logs-with-duckdb"

// Answer is the result of a query. It holds a snapshot of the tables until it is closed.
type Answer struct {
	Columns []string
	Rows    *sql.Rows
	file    *file
	conn    *sql.Conn

	warn      func(format string, args ...any)
	isRounded bool // the rounding warning has been issued
}

// digits is the number of significant digits of a floating-point result. More would expose binary rounding errors, as in 0.1 +
// 0.2.
const digits = 15

// Values returns the current row of Rows. Integers are exact. Other numbers are rounded, with a warning the first time that this
// loses precision.
func (a *Answer) Values() ([]any, error) {
	values := make([]any, len(a.Columns))
	places := make([]any, len(a.Columns))
	for i := range values {
		places[i] = &values[i]
	}
	if err := a.Rows.Scan(places...); err != nil {
		return nil, err
	}
	for i, v := range values {
		exact, ok := v.(float64)
		if !ok || math.IsInf(exact, 0) {
			continue
		}
		shown := strconv.FormatFloat(exact, 'g', digits, 64)
		values[i] = Rounded(shown)
		back, err := strconv.ParseFloat(shown, 64)
		isHuge := math.Abs(exact) >= 1<<53 // precision may already be lost
		if (err != nil || back != exact || isHuge) && !a.isRounded {
			a.isRounded = true
			a.warn("numbers are rounded to %d digits, such as %s in column %q", digits, shown, a.Columns[i])
		}
	}
	return values, nil
}

// Rounded is a rounded floating-point number in JSON syntax.
type Rounded string

// Close releases the result and its cache file.
func (a *Answer) Close() error { return errors.Join(a.Rows.Close(), a.conn.Close(), a.file.close()) }

// Ask updates the cached tables that a query uses, and runs it. The caller must close the result.
func Ask(ctx context.Context, q Question) (*Answer, error) {
	if q.Events.Category != "" {
		if err := q.checkName("category", q.Events.Category); err != nil {
			return nil, &QueryError{err.Error()}
		}
	}
	if err := os.MkdirAll(q.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w; the tables need a cache directory that you can write to: on Linux, XDG_CACHE_HOME names another", err)
	}

	// A query about the past gets a file of its own, which is used once, instead of the token's cache.
	once := !q.At.IsZero() || q.AtPosition > 0
	path := filepath.Join(q.Dir, fileName(q.Cluster.Log, q.Token))
	if once {
		path = filepath.Join(q.Dir, fmt.Sprintf("%s%d-%d%s", onceBegins, os.Getpid(), time.Now().UnixNano(), ending))
	}
	isEnded := func(_, log string) bool {
		return slices.ContainsFunc(q.Cluster.Ancestors, func(a event.Ancestor) bool { return a.Log == log })
	}
	if _, err := sweep(ctx, q.Dir, path, isEnded); err != nil {
		return nil, err
	}
	answer, err := q.ask(ctx, path, once)
	if isDamaged(err) && !once {
		if err = discard(ctx, path); err == nil {
			answer, err = q.ask(ctx, path, once)
		}
	}
	if isFull(err) && !once {
		err = errors.Join(err, discard(ctx, path))
	}
	return answer, err
}

func (q *Question) ask(ctx context.Context, path string, once bool) (answer *Answer, err error) {
	f, err := openFile(ctx, path, once)
	if err != nil {
		return nil, err
	}
	defer func() {
		if answer == nil {
			err = errors.Join(mirror.Explain(err, path), f.close())
		}
	}()
	now := time.Now()
	if err := os.Chtimes(lockOf(path), now, now); err != nil { // records the last use for sweep
		return nil, err
	}
	t := &tables{Question: q, file: f}
	if err := t.prepare(ctx); err != nil {
		return nil, err
	}
	conn, err := f.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if answer == nil {
			err = errors.Join(err, conn.Close())
		}
	}()
	statements := []string{"BEGIN", "SELECT count(*) FROM sqlite_schema"} // the first read establishes the snapshot
	if t.events != "" {
		statements = slices.Insert(statements, 0, "CREATE TEMP VIEW "+eventsTable+" AS SELECT * FROM "+t.events)
	}
	for _, s := range statements {
		if _, err := conn.ExecContext(ctx, s); err != nil {
			return nil, err
		}
	}
	if !once {
		f.unlock()
		f.unlock = func() {}
	}
	q.report(Progress{Stage: "running the query"})
	rows, columns, err := t.run(ctx, conn)
	if spelling, ok := errors.AsType[*sqlplan.SpellingError](err); ok {
		return nil, &QueryError{spelling.Advice}
	}
	if codeOf(err) == lib.SQLITE_ERROR { // a runtime error, such as malformed JSON
		return nil, &QueryError{reasonOf(err)}
	}
	if err != nil {
		return nil, err
	}
	return &Answer{Columns: columns, Rows: rows, file: f, conn: conn, warn: q.Warn}, nil
}

// run plans the query, issues the plan's warnings, and starts executing it.
func (t *tables) run(ctx context.Context, conn *sql.Conn) (rows *sql.Rows, columns []string, err error) {
	var all []sqlplan.Table
	for name := range t.named {
		all = append(all, sqlplan.Table{Name: name, IsField: func(column string) bool { return column != "key" }})
	}
	if t.events != "" {
		all = append(all, sqlplan.Table{
			Name: eventsTable, IsField: func(column string) bool { return column == "data" || column == "meta" },
			CheckText: t.checkText, TimeColumn: "time", TypeColumn: "type", Aliases: t.aliases(),
		})
	} else if t.Events.Category != "" || t.Events.FromTime > 0 {
		t.Warn("--category and --since have no effect: they filter only the events table, which the query does not use")
	}
	plan, err := sqlplan.Make(ctx, conn, t.Query, all)
	if err != nil {
		return nil, nil, err
	}
	for _, warning := range plan.Warnings {
		t.Warn("%s", warning)
	}
	if err := conn.Raw(onlyReads); err != nil {
		return nil, nil, err
	}
	rows, err = conn.QueryContext(ctx, plan.Query)
	return rows, plan.Columns, err
}

// onlyReads installs an authorizer that makes a connection read-only.
func onlyReads(conn any) error {
	c, ok := conn.(driver.AuthorizerRegisterer)
	if !ok {
		return errors.New("this SQLite build cannot enforce read-only queries")
	}
	return c.RegisterAuthorizer(func(action driver.AuthorizerActionCode, _, what, _, _ string) driver.AuthorizerReturnCode {
		switch action {
		case driver.AuthSelect, driver.AuthRead, driver.AuthRecursive:
			return driver.AuthorizerOK
		case driver.AuthFunction:
			if what != "load_extension" {
				return driver.AuthorizerOK
			}
		}
		return driver.AuthorizerDeny
	})
}

// QueryError reports an invalid query.
type QueryError struct{ Reason string }

func (e *QueryError) Error() string { return e.Reason }

// reasonOf returns SQLite's error message without the driver's prefix and error code.
func reasonOf(err error) string {
	text := strings.TrimPrefix(err.Error(), "SQL logic error: ")
	if i := strings.LastIndex(text, " ("); i > 0 && strings.HasSuffix(text, ")") {
		text = text[:i]
	}
	return text
}
