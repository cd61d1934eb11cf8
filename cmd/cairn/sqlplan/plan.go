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
	// IsField reports whether a column holds a projection field or event data.
	IsField func(column string) bool
	// CheckText, if set, returns an error if the column can never contain text.
	CheckText func(column, text string) error
	// TimeColumn optionally names a column of UTC times with nine fractional digits, which saves scanning it.
	TimeColumn string
	// TypeColumn optionally names a column of event types. Aliases maps each name of a renamed type to its name in that column.
	TypeColumn string
	Aliases    map[string]string
}

// Plan is a rewritten query with its warnings.
type Plan struct {
	Query    string   // replaces the user's query
	Columns  []string // names of the result columns in the original query
	Warnings []string
}

// SpellingError reports a valid query that the user must rephrase before it can be analysed.
type SpellingError struct{ Advice string }

func (e *SpellingError) Error() string { return e.Advice }

// Make returns the plan for a valid query. It reads the tables through conn, which must see the same snapshot as the query. It
// may scan each untyped column that the query uses in a comparison or calculation.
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
	for _, t := range copies {
		if len(t.Aliases) == 0 {
			continue
		}
		names := aliaser{conn: conn, empty: empty, tables: copies, of: t}
		if err := names.resolve(ctx, &plan); err != nil {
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

// copyTable creates an empty copy of a table without indexes, so that the bytecode reads and compares each value explicitly. It
// returns the root page number, which identifies the table in bytecode.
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
