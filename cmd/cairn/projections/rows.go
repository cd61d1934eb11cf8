package projections

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"iter"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/mirror"
	"cairn/cmd/cairn/words"
)

type rowsFlags struct {
	prefix, after, where string
	index                string
	descending, count    bool
	limit                int
	moment               asOfFlags
}

func newProjectionRows(a *cli.App) *cobra.Command {
	var f rowsFlags
	cmd := &cobra.Command{
		Use:   "rows NAME",
		Short: "Read the rows of a projection, now or at an earlier time",
		Long: `Read the rows of a projection in key order, as a consistent snapshot: now, or as of the given
time or position.

With --index, read the current rows in the order of one of the projection's indexes. --match
gives values for its leading fields, and --range limits the next field with gt, gte, lt, lte
or prefix. A row whose indexed fields change meanwhile may be missed or repeated.

--count prints only the number of selected rows. It stops at 10,000 rows or after a second,
and then adds a '+'. In --where, nocase(text) ignores case, also beyond ASCII.

Dates are in your local time zone. Historical rows are computed with the current definition,
and omit streams that have since been deleted. Removed rows are not listed, but 'cairn why'
still shows their history.`,
		Example: `  cairn projection rows account
  cairn projection rows account --prefix account-4 --limit 10
  cairn projection rows account --where 'state.balance < 0'
  cairn projection rows account --where 'nocase(state.owner).contains("ørn")' --count
  cairn projection rows account --index by_balance --range '{"balance":{"gte":100}}' --desc
  cairn projection rows account --at 2025-12-31 --output json`,
		Args: oneProjection,
		RunE: func(cmd *cobra.Command, args []string) error { return projectionRows(a, cmd, args[0], &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.prefix, "prefix", "", "only rows whose keys have this prefix")
	flags.StringVar(&f.after, "after", "", "start after this key, or after this cursor of --index")
	flags.StringVar(&f.where, "where", "", "only rows for which this expression over key and state is true")
	flags.String("params", "", "JSON object that --where can read as params")
	flags.StringVar(&f.index, "index", "", "sort by this index of the projection")
	flags.String("match", "", "JSON object with values for leading fields of --index")
	flags.String("range", "", "JSON object with gt, gte, lt, lte or prefix for the next field of --index")
	flags.BoolVar(&f.descending, "desc", false, "read --index in descending order")
	flags.BoolVar(&f.count, "count", false, "print the number of selected rows instead of the rows")
	cli.LimitFlag(cmd, &f.limit)
	f.moment.register(cmd, false)
	a.FullFlag(cmd)
	return cmd
}

func projectionRows(a *cli.App, cmd *cobra.Command, name string, f *rowsFlags) error {
	var failed client.FailedRows
	var deleted client.DeletedRows
	options := client.RowsOptions{Prefix: f.prefix, After: f.after, Limit: f.limit, Where: f.where, Failed: &failed, Deleted: &deleted}
	options.HasStoppedRows = new(false)
	options.Index = f.index
	options.Descending = f.descending

	var match map[string]any
	var bounds map[string]client.Range
	err := cmp.Or(
		objectFlag(cmd, "match", `{"status":"open"}`, &match),
		objectFlag(cmd, "range", `{"total":{"gte":10,"lt":20}}`, &bounds),
		objectFlag(cmd, "params", `{"least":10}`, &options.Params),
	)
	if err != nil {
		return err
	}
	options.Match = match
	options.Range = bounds
	if options.StateOptions, err = f.moment.options(cmd); err != nil {
		return err
	}

	c, _, err := a.Connect(cmd.Context())
	if err != nil {
		return err
	}
	defer c.Close()

	show := printRows
	if f.count {
		show = printCount
	}
	err = show(cmd.Context(), a, c, name, options)
	if *options.HasStoppedRows {
		fmt.Fprintf(a.Stderr, "cairn: warning: the projection has stopped rows, so this result may be outdated or incomplete; see 'cairn projection status %s'\n", words.Printable(name))
	}
	if failed.Rows > 0 {
		fmt.Fprintf(a.Stderr, "cairn: --where fails for %s, such as %s: %s\n", words.Counted(failed.Rows, "row"), words.Printable(failed.Key), words.Printable(failed.Reason))
	}
	if deleted.Streams > 0 {
		fmt.Fprintf(a.Stderr, "cairn: %s\n", words.Printable(mirror.MissingRows(deleted)))
	}
	return cli.ExplainProjection(name, err)
}

func printRows(ctx context.Context, a *cli.App, c *client.Client, name string, o client.RowsOptions) error {
	t := newRowsTable(a)
	rows := c.Rows(ctx, name, o)
	next := "" // cursor of the rows beyond the limit
	if o.Index != "" && o.Limit > 0 {
		rows = rowsWithCursor(ctx, c, name, o, &next)
	}
	err := cli.AddAll(t, rows, func(row client.Row) { addRow(t, &row) })
	if err == nil && next != "" {
		fmt.Fprintf(a.Stderr, "cairn: continue with --after=%s\n", words.Printable(next))
	}
	return err
}

func printCount(ctx context.Context, a *cli.App, c *client.Client, name string, o client.RowsOptions) error {
	o.Count = true
	o.Limit = 1
	page, err := c.RowsPage(ctx, name, o)
	if err != nil {
		return err
	}
	more := ""
	if page.CountCapped {
		more = "+"
	}
	return a.Print(struct {
		Count   int  `json:"count"`
		Capped  bool `json:"count_capped"`
		Stopped bool `json:"has_stopped_rows,omitzero"`
	}{page.Count, page.CountCapped, page.HasStoppedRows}, "%d%s\n", page.Count, more)
}

// objectFlag decodes the JSON object in a flag, if the flag is set. Values stay encoded, so numbers keep their digits.
// An empty flag is an error, because an unset shell variable would otherwise select all rows.
func objectFlag(cmd *cobra.Command, name, example string, into any) error {
	flag := cmd.Flag(name)
	if !flag.Changed {
		return nil
	}
	verbatim := json.WithUnmarshalers(json.UnmarshalFunc(func(text []byte, v *any) error {
		*v = jsontext.Value(text).Clone()
		return nil
	}))
	text := jsontext.Value(flag.Value.String())
	if text.Kind() != '{' || json.Unmarshal(text, into, verbatim, json.RejectUnknownMembers(true)) != nil {
		return cli.Usagef(cmd, "--%s must be a %s, such as '%s'", name, flag.Usage, example)
	}
	return nil
}

// rowsWithCursor iterates over o.Limit rows, and stores the cursor of the remaining ones in next.
func rowsWithCursor(ctx context.Context, c *client.Client, name string, o client.RowsOptions, next *string) iter.Seq2[client.Row, error] {
	const pageSize = 500
	return func(yield func(client.Row, error) bool) {
		for left := o.Limit; left > 0; {
			o.Limit = min(left, pageSize)
			page, err := c.RowsPage(ctx, name, o)
			if err != nil {
				yield(client.Row{}, err)
				return
			}
			for _, row := range page.Rows {
				if !yield(row, nil) {
					return
				}
			}
			o.After = page.Next
			*next = page.Next
			if page.Next == "" {
				return
			}
			left -= len(page.Rows)
		}
	}
}

func newRowsTable(a *cli.App) *cli.Table {
	return a.NewTable("ROW", "EVENTS", "POSITION", "STATE")
}

func addRow(t *cli.Table, row *client.Row) {
	state := cli.Styled(string(row.State), cli.Plain)
	if row.Failed != nil {
		state = cli.Styled(fmt.Sprintf("stopped at %d (%s): %s", row.Failed.Position, row.Failed.Reason, row.State), cli.Red)
	}
	t.Add(formOf(row), cli.Styled(row.Key, cli.Cyan), row.Events, cli.Styled(row.Position, cli.Dim), state)
}

// rowForm is the JSON output for a projection row. Replayed and Final are omitted in listings.
type rowForm struct {
	Key        string             `json:"key"`
	State      jsontext.Value     `json:"state"`
	Events     uint64             `json:"events"`
	Position   uint64             `json:"position"`
	Failed     *client.RowFailure `json:"failed,omitzero"`
	AsOf       uint64             `json:"as_of"`
	Generation uint64             `json:"generation,omitzero"` // zero for rows from 'cairn projection try'
	Replayed   *uint64            `json:"replayed,omitzero"`
	Final      *bool              `json:"final,omitzero"`
}

func formOf(r *client.Row) rowForm {
	return rowForm{Key: r.Key, State: r.State, Events: r.Events, Position: r.Position, Failed: r.Failed, AsOf: r.AsOf, Generation: r.Generation}
}
