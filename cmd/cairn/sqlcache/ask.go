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

// Question is a query, and what it is about.
type Question struct {
	Query   string
	Client  *client.Client
	Cluster client.Cluster // as the client has found it
	Token   string         // of the client
	Dir     string         // for the files; it is created for its owner alone

	// At and AtPosition say as of when the tables are; without them as of now. Set at most one.
	At         time.Time
	AtPosition uint64
	// Events says which events the table of events has, by Category, FromTime and ToTime.
	Events event.Filter

	// Warn is called with what a person should know about the answer.
	Warn func(format string, args ...any)
	// Explain returns a better text for an error of a projection.
	Explain func(projection string, err error) error
}

// Answer is the result of a query. It keeps the tables as they are, until it is closed.
type Answer struct {
	Columns []string
	Rows    *sql.Rows
	file    *file
	conn    *sql.Conn

	warn      func(format string, args ...any)
	isRounded bool // a person knows that numbers are
}

// digits is how many a number with a fraction has in an answer. More would show that it is binary: 0.1 + 0.2 is 0.3.
const digits = 15

// Values returns the values of the row at which Rows stands. Whole numbers are exact. The others are rounded, and the first that
// this changes causes a warning.
func (a *Answer) Values() ([]any, error) {
	values, places := make([]any, len(a.Columns)), make([]any, len(a.Columns))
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
		isHuge := math.Abs(exact) >= 1<<53 // it may have lost digits before
		if (err != nil || back != exact || isHuge) && !a.isRounded {
			a.isRounded = true
			a.warn("numbers are rounded to %d digits, such as %s in column %q", digits, shown, a.Columns[i])
		}
	}
	return values, nil
}

// Rounded is a number with a fraction or an exponent, as JSON has it.
type Rounded string

// Close ends the answer.
func (a *Answer) Close() error { return errors.Join(a.Rows.Close(), a.conn.Close(), a.file.close()) }

// Ask answers a question.
func Ask(ctx context.Context, q Question) (*Answer, error) {
	if q.Events.Category != "" {
		if err := q.checkName("category", q.Events.Category); err != nil {
			return nil, &QueryError{err.Error()}
		}
	}
	if err := os.MkdirAll(q.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w; the tables need a cache directory that you can write to: on Linux, XDG_CACHE_HOME names another", err)
	}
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
	if err := os.Chtimes(lockOf(path), now, now); err != nil { // for sweep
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
	statements := []string{"BEGIN", "SELECT count(*) FROM sqlite_schema"} // from here on it reads what there is now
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
	rows, columns, err := t.run(ctx, conn)
	if spelling, ok := errors.AsType[*sqlplan.SpellingError](err); ok {
		return nil, &QueryError{spelling.Advice}
	}
	if codeOf(err) == lib.SQLITE_ERROR { // only its rows show it, such as malformed JSON
		return nil, &QueryError{reasonOf(err)}
	}
	if err != nil {
		return nil, err
	}
	return &Answer{Columns: columns, Rows: rows, file: f, conn: conn, warn: q.Warn}, nil
}

// run warns of what can mislead in the answer, and begins to find its rows.
func (t *tables) run(ctx context.Context, conn *sql.Conn) (rows *sql.Rows, columns []string, err error) {
	var all []sqlplan.Table
	for name := range t.named {
		all = append(all, sqlplan.Table{Name: name, IsField: func(column string) bool { return column != "key" }})
	}
	if t.events != "" {
		all = append(all, sqlplan.Table{Name: eventsTable, IsField: func(column string) bool { return column == "data" || column == "meta" }, CheckText: t.checkName, TimeColumn: "time"})
	} else if t.Events.Category != "" || t.Events.FromTime > 0 {
		t.Warn("--category and --since change nothing here: they only choose the rows of the table events, and the query doesn't name it")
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

// onlyReads has a connection refuse all that is not reading.
func onlyReads(conn any) error {
	c, ok := conn.(driver.AuthorizerRegisterer)
	if !ok {
		return errors.New("this SQLite can't keep a query from writing")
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

// QueryError says what is wrong with a query.
type QueryError struct{ Reason string }

func (e *QueryError) Error() string { return e.Reason }

// reasonOf returns the text of an error as SQLite has it.
func reasonOf(err error) string {
	text := strings.TrimPrefix(err.Error(), "SQL logic error: ")
	if i := strings.LastIndex(text, " ("); i > 0 && strings.HasSuffix(text, ")") {
		text = text[:i]
	}
	return text
}
