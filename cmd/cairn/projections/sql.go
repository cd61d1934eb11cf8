package projections

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/sqlcache"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/internal/day"
)

type sqlFlags struct {
	moment          asOfFlags
	category, since string
}

func NewSQL(a *cli.App) *cobra.Command {
	var f sqlFlags
	cmd := &cobra.Command{
		Use:   "sql QUERY",
		Short: "Query projections and events with SQL",
		Long: `Run a read-only query in SQLite's dialect; '-' reads it from stdin. Each projection is a table,
with '-' and '.' in its name replaced by '_'. Its columns are "key" and the row fields. The
table "events" contains all events, with the columns position, time, stream, category, type,
version, id, data, meta, tags, correlation_id, causation_id, compensates, content_type, erased,
by (the token name) and is_history.

All tables are consistent as of one position, and include every append acknowledged before
the query. They are cached to speed up later queries. With --at, they are built for this query
only. A slow query shows its progress on stderr. For large logs, DuckDB is faster; see
docs/sql.md#query-large-logs-with-duckdb.

Division keeps the fraction, unless both operands are integers that come from neither a row
field nor event data. So total/2 is 40.5 for a total of 81, but count(*)/2 is 3 for 7 rows, as
in Postgres. A warning on stderr reports truncating divisions, numbers rounded to 15 digits,
strings compared with or coerced to numbers, and event names that can never match.

ISO 8601 times compare and sort as instants, with a space or a T and with any offset. A warning
reports comparisons where that is not possible.

Times are in UTC, and 'localtime' converts them to the zone in TZ. Put reserved words in double
quotes: "order". With more than a million events, filter them with --category or --since. In
CSV output, a string that a spreadsheet would treat as a formula is prefixed with an apostrophe.

The cache is cairn/sql in your cache directory, and you can delete it at any time. Each query
first purges erased and deleted data, and the tables of tokens unused for a week. Events are
cached only if your token can read $erasures and $deletions.`,
		Example: `  cairn sql "select customer, sum(total) from orders group by 1 order by 2 desc limit 10"
  cairn sql --at 2026-11-30 "select count(*) from orders where status = 'open'"
  cairn sql "select type, count(*) from events group by 1" --category order --since 2026-01-01
  cairn sql "select * from orders" --output csv > orders.csv`,
		RunE: func(cmd *cobra.Command, args []string) error { return sql(a, cmd, args, &f) },
	}
	f.moment.register(cmd, false)
	cmd.Flags().StringVar(&f.category, "category", "", "restrict the events table to streams of this category")
	cmd.Flags().StringVar(&f.since, "since", "", "restrict the events table to events since this date, such as 2026-01-31, or time")
	cli.RequireValues(cmd.Flags(), "category", "since")
	a.FullFlag(cmd)
	return cmd
}

func sql(a *cli.App, cmd *cobra.Command, args []string, f *sqlFlags) error {
	if len(args) != 1 {
		return cli.Usagef(cmd, `sql takes one query: put it into quotes, such as cairn sql "select count(*) from events"`)
	}
	query := args[0]
	if query == "-" {
		text, err := io.ReadAll(a.Stdin)
		if err != nil {
			return err
		}
		query = string(text)
	}
	query = strings.TrimRight(query, "; \t\r\n")
	if query == "" {
		return cli.Usagef(cmd, "the query is empty")
	}
	bar := cli.NewProgress(a.Stderr)
	report, stopProgress := showSlowQuery(bar)
	defer stopProgress()
	q := sqlcache.Question{
		Query:    query,
		Events:   event.Filter{Category: f.category},
		Explain:  cli.ExplainProjection,
		Progress: report,
		Warn: func(format string, args ...any) {
			bar.Printf("%s", words.OneLine(fmt.Sprintf(format, args...)))
		},
	}
	if f.since != "" {
		since, err := cli.ParseTime(cmd, "since", f.since, day.Begin)
		if err != nil {
			return err
		}
		q.Events.FromTime = max(since.UnixNano(), 1)
	}
	asOf, err := f.moment.options(cmd)
	if err != nil {
		return err
	}
	q.At, q.AtPosition = asOf.AtTime, asOf.AtPosition
	ctx := cmd.Context()
	err = ask(ctx, a, &q, f.moment.position, func(answer *sqlcache.Answer) error {
		stopProgress()
		return printAnswer(ctx, a, answer)
	})
	if queryErr, ok := errors.AsType[*sqlcache.QueryError](err); ok {
		return cli.Usagef(cmd, "%s", queryErr)
	}
	return err
}

// ask connects to the cluster, runs the query q, and passes the result to use.
func ask(ctx context.Context, a *cli.App, q *sqlcache.Question, at cli.Position, use func(*sqlcache.Answer) error) (err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return fmt.Errorf("find the cache directory: %w", err)
	}
	q.Dir = filepath.Join(cache, "cairn", "sql")
	if q.Client, q.Cluster, err = a.Connect(ctx); err != nil {
		return err
	}
	defer q.Client.Close()
	if err := at.CheckWithin(&q.Cluster); err != nil {
		return err
	}
	if q.Token, err = lastingName(ctx, q.Client, a.Resolved.Token); err != nil {
		return err
	}
	answer, err := sqlcache.Ask(ctx, *q)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, answer.Close()) }()
	return use(answer)
}

// printAnswer prints a query's result rows as they are produced.
func printAnswer(ctx context.Context, a *cli.App, answer *sqlcache.Answer) error {
	t := a.NewTableVerbatim(answer.Columns)
	names := membersOf(answer.Columns)
	rows := 0
	for ; answer.Rows.Next() && t.Err == nil; rows++ {
		cells, err := answer.Values()
		if err != nil {
			return err
		}
		member := []byte("{")
		for i := range cells {
			value, text := resultValue(cells[i])
			if i > 0 {
				member = append(member, ',')
			}
			member = cli.AppendQuoted(member, names[i])
			member = append(member, ':')
			member = append(member, value...)
			cells[i] = text
		}
		t.Add(jsontext.Value(append(member, '}')), cells...)
	}
	if err := errors.Join(ctx.Err(), answer.Rows.Err(), t.Flush()); err != nil || rows > 0 || !a.Text() {
		return err
	}
	return a.PrintText("no rows")
}

// membersOf returns unique JSON keys for columns. A second column named a becomes a_2, or gets a higher suffix if that
// name is taken.
func membersOf(columns []string) []string {
	names := slices.Clone(columns)
	for i, name := range columns {
		for n := 2; slices.Contains(names[:i], names[i]) || n > 2 && slices.Contains(columns, names[i]); n++ {
			names[i] = name + "_" + strconv.Itoa(n)
		}
	}
	return names
}

// resultValue converts a SQLite value to JSON and to a table cell, which is a string or a number.
func resultValue(v any) (jsontext.Value, any) {
	switch v := v.(type) {
	case nil:
		return jsontext.Value("null"), ""
	case int64:
		return jsontext.Value(strconv.FormatInt(v, 10)), v
	case sqlcache.Rounded:
		return jsontext.Value(v), cli.Amount(v)
	case []byte:
		s := fmt.Sprintf("%x", v)
		return cli.AppendQuoted(nil, s), s
	}
	s := fmt.Sprint(v)
	return cli.AppendQuoted(nil, s), s
}

// lastingName returns an identifier that is stable while the caller and its permissions are unchanged: the token itself
// or, for a JWT, the user's number.
func lastingName(ctx context.Context, c *client.Client, token string) (string, error) {
	if !signin.IsJWT(token) {
		return token, nil
	}
	who, err := c.WhoAmI(ctx)
	return fmt.Sprintf("user %d", who.Number), err
}
