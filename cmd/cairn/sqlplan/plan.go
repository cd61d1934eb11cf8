package sqlplan

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"modernc.org/sqlite"
)

// Table is a table that a query names.
type Table struct {
	Name string
	// IsField reports whether a column has a field of rows, or the data of events.
	IsField func(column string) bool
	// CheckText returns why a column never has a text, or nil if it can have it. It may be nil.
	CheckText func(column, text string) error
	// TimeColumn optionally names a column of UTC times with nine fractional digits, which saves scanning it.
	TimeColumn string
}

// Plan says how to answer a query.
type Plan struct {
	Query    string   // to be run in place of the person's
	Columns  []string // names of the result columns in the original query
	Warnings []string
}

// SpellingError says that a valid query must be written in another way.
type SpellingError struct{ Advice string }

func (e *SpellingError) Error() string { return e.Advice }

// Make returns the plan for a valid query. It reads the tables through conn, so that must see what the query will see. Each
// column without a type that the query compares or calculates with may be read once more for that.
func Make(ctx context.Context, conn *sql.Conn, query string, tables []Table) (Plan, error) {
	empty, err := sql.Open("sqlite", ":memory:?_dqs=0&_pragma=automatic_index(0)")
	if err != nil {
		return Plan{}, err
	}
	defer empty.Close()
	empty.SetMaxOpenConns(1) // each connection would have a database of its own
	copies := make(map[int]*table)
	for _, t := range tables {
		page, c, err := copyTable(ctx, conn, empty, t)
		if err != nil {
			return Plan{}, fmt.Errorf("read the columns of %s: %w", t.Name, err)
		}
		copies[page] = c
	}
	d := divisionsOf(query)
	p, err := d.compile(ctx, empty, copies)
	if err != nil {
		return Plan{}, err
	}
	plan, err := d.decide(p)
	if err != nil {
		return Plan{}, err
	}
	c := checker{program: p, conn: conn, plan: &plan, examples: make(map[string]sql.NullString)}
	for _, in := range p.all {
		if err := c.check(ctx, in); err != nil {
			return Plan{}, err
		}
	}
	times := collator{conn: conn, empty: empty, tables: copies, scanned: make(map[string]times)}
	if err := times.collate(ctx, &plan); err != nil {
		return Plan{}, err
	}
	plan.Columns, err = columnNames(conn, query)
	return plan, err
}

// columnNames returns the names of a query's result columns without running it.
func columnNames(conn *sql.Conn, query string) (names []string, err error) {
	err = conn.Raw(func(raw any) error {
		c, ok := raw.(interface {
			ColumnInfo(string) ([]sqlite.ColumnInfo, error)
		})
		if !ok {
			return errors.New("the SQLite driver cannot describe a query's columns")
		}
		columns, err := c.ColumnInfo(query)
		for _, column := range columns {
			names = append(names, column.Name)
		}
		return err
	})
	return names, err
}

func (p *Plan) warn(warning string) {
	if !slices.Contains(p.Warnings, warning) {
		p.Warnings = append(p.Warnings, warning)
	}
}

type table struct {
	Table
	columns []column
}

type column struct {
	table     *table
	name, typ string
}

// copyTable creates a table without rows and indexes, so that a program reads each value from its column and compares it
// itself. It returns the number by which programs know the table.
func copyTable(ctx context.Context, from *sql.Conn, to *sql.DB, of Table) (page int, t *table, err error) {
	rows, err := from.QueryContext(ctx, "SELECT name, type FROM pragma_table_info(?)", of.Name)
	if err != nil {
		return 0, nil, err
	}
	defer rows.Close()
	t = &table{Table: of}
	var definitions []string
	for rows.Next() {
		c := column{table: t}
		if err := rows.Scan(&c.name, &c.typ); err != nil {
			return 0, nil, err
		}
		t.columns = append(t.columns, c)
		definitions = append(definitions, quote(c.name)+" "+c.typ)
	}
	if err := rows.Err(); err != nil {
		return 0, nil, err
	}
	if _, err := to.ExecContext(ctx, "CREATE TABLE "+quote(of.Name)+" ("+strings.Join(definitions, ", ")+")"); err != nil {
		return 0, nil, err
	}
	err = to.QueryRowContext(ctx, "SELECT rootpage FROM sqlite_schema WHERE name = ?", of.Name).Scan(&page)
	return page, t, err
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
