package mirror

import (
	"context"
	"fmt"
)

// postgres is the dialect of Postgres. Its columns have types.
type postgres struct{}

var postgresTypes = map[kind]string{
	boolean:   "boolean",
	number:    "numeric",
	timestamp: "timestamp with time zone",
	date:      "date",
	text:      "text",
	document:  "jsonb",
}

func (postgres) begin(l *limits) string {
	return fmt.Sprintf("SET LOCAL idle_in_transaction_session_timeout = %d", l.idle.Milliseconds())
}

func (postgres) alter(l *limits) string {
	return fmt.Sprintf("SET LOCAL lock_timeout = %d", l.lock.Milliseconds())
}

// reserved returns the names of Postgres's system columns.
func (postgres) reserved() []string {
	return []string{"tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"}
}

func (postgres) typeOf(k kind) string { return postgresTypes[k] }

func (postgres) columns(ctx context.Context, q querier, table string) ([]column, error) {
	var all []column
	var c column
	var category string
	rows, err := q.QueryContext(ctx, `SELECT a.attname::text, format_type(a.atttypid, a.atttypmod), t.typcategory::text
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		WHERE a.attrelid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '' ORDER BY a.attnum`, quote(table))
	err = eachRow(rows, err, func() {
		switch {
		case c.typ == "json" || c.typ == "jsonb":
			c.kind = document
		case c.typ == postgresTypes[timestamp]:
			c.kind = timestamp
		case c.typ == postgresTypes[date]:
			c.kind = date
		case category == "B":
			c.kind = boolean
		case category == "N":
			c.kind = number
		default:
			c.kind = text
		}
		all = append(all, c)
	}, &c.name, &c.typ, &category)
	return all, err
}

func (postgres) widen(table string, c *column, to kind) string {
	using := "to_jsonb(" + quote(c.name) + ")"
	if to == text {
		using = quote(c.name) + "::text"
	}
	return "ALTER TABLE " + quote(table) + " ALTER COLUMN " + quote(c.name) + " TYPE " + postgresTypes[to] + " USING " + using
}

func (postgres) stageIndex() string { return "CREATE UNIQUE INDEX ON " + stage + ` ("key")` }

func (postgres) stagesAtOnce() bool { return true }
