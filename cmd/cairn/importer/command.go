package importer

import (
	"slices"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
)

func NewImport(a *cli.App) *cobra.Command {
	var f Options
	cmd := &cobra.Command{
		Use:   "import [FILE...]",
		Short: "Import events from NDJSON, JSON, CSV or Excel files",
		Long: `Append the events in a file or stdin in order, each as a separate append. The usual format
is one event per line: {"stream":…,"type":…,"data":…,"id":…}. The input can also be a JSON
array, or a CSV or .xlsx table with a header. In a table, the columns stream, type and id set
those fields, and all other columns become the data.

--map builds events from arbitrary tables and JSON objects. Fields in braces, such as
{Order No} or {customer.name}, fill in the stream, type, ID, time, tags and data. Unless you
map 'data' or 'data.NAME', all fields become the data. 'tag?=…' omits its tag where a field is empty.

--from reads the events of Message DB, Marten, Emmett or KurrentDB in their own layout,
oldest first. When repeated, it sends only the missing events, and reports those that the
source has changed or removed. Marten and KurrentDB input is read to its end first.
--format reads the text format of Postgres COPY or of MySQL INTO OUTFILE.

Titles above the header and totals below the rows are skipped. The separator, decimal mark
and date order are detected from the file. If a value is ambiguous, the import stops and
names the flag that resolves it. Run with --dry-run first: it shows the detected format and
the first events, and counts the events that are new, already in the log, or would be rejected.

You can rerun an import after an interruption or after the file has grown. Events are
deduplicated if they have an ID, come from 'cairn export' of this log, or were built by --map
from the same row of a file. If the ID is a natural key, such as an order number, the log
rejects a changed row instead of treating it as new.

Without such an ID, two identical rows in one file become two events, and a changed row is a
new event. For values that can recur, such as an earlier price, include a date in the ID.
Piped input requires IDs. Empty cells are omitted. Spreadsheet formulas must have cached
results: if they do not, open the file in Excel and save it.

A later export may format the same rows differently. Rows without an ID are therefore also
compared with previously imported events in their streams, if the token can read them. A row
is skipped if it produces the same event and --map omits none of its non-empty columns.
Other rows that resemble an earlier event are appended with a warning.
--alike skip or --alike append applies one choice to all of them. A row with different text
values is never skipped, even if its date and numbers match.

Add --history if the events record the past, as in a migration. Reads and projections see
them, but workflows do not, nor do consumer groups that have not asked for history. Without
it, workers act on the events as if they had just happened. --dry-run names those groups.

An import cannot be rolled back. If you tag its events, 'cairn erase --tag' can erase their
data. Use the same tag on every run. --erased-anew then appends the rows again, with new IDs.

An import skips events that the log has deleted. --removed-anew appends both erased and deleted
events again, such as the export of a tenant after 'cairn offboard'. It gives them new IDs, and
updates the causation, correlation and compensation references to them. You can rerun it.
It refuses if a row still counts a deleted original, or if a stream still has events that followed
one. Both flags refuse to move an erased event behind later ones if that order changes a row.

Both flags list the erasures that they undo, which may include that of a person. Find their IDs
with --dry-run, and pass --undo-erasure for the intended ones. All others then remain.

--data instead creates the data directory of a new node whose log starts with these events.
They keep their original times, from {"time":…} or --map 'time={Date}', so point-in-time
queries work. The order of a file wins: an event whose time steps back gets the time of its
predecessor, and keeps its own in meta.original_time. Multiple files are merged by time, and
ties go to the earlier file. Use --print to convert tables that need different flags
into such files.

The import stops at the first line that fails. With --continue-on-error it reports such
lines and continues. The exit code is 1 if any line failed. A dry run only warns of lines that
today's schemas, guards or streams would reject, unless you add --exit-code.`,
		Example: `  cairn import events.ndjson
  cairn import last-year.ndjson --history
  zcat events.ndjson.gz | cairn import
  cairn import orders.csv --type OrderPlaced --map 'stream=order-{Order No}' \
    --map 'id=placed-{Order No}' --map tag=import:orders --number Total --dry-run
  cairn import orders.csv --type OrderPlaced --map 'stream=order-{Order No}' --map 'time={Date}' \
    --zone Europe/Berlin --data /var/lib/cairn/node-1
  cairn import lines.xlsx --type LineAdded --map 'stream=order-{Order No}' --map 'time={Date}' \
    --fill-down 'Order No' --zone Europe/Berlin --print > lines.ndjson
  cairn import --data /var/lib/cairn/node-1 orders.ndjson lines.ndjson
  cairn import prices.csv --type PriceSet --stream prices --number price
  cairn import --stream account-42 --continue-on-error history.ndjson
  cairn export --node 10.0.0.1:7070 | cairn import --history --node 10.0.1.1:7070`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = []string{"-"}
			}
			if slices.Contains(args, "") {
				return cli.Usagef(cmd, "the name of a file is empty")
			}
			if f.Window < 0 || f.Window == 0 && cmd.Flags().Changed("window") {
				return cli.Usagef(cmd, "--window must be 1 or more")
			}
			err := importFiles(cmd.Context(), a, args, &f)
			if cli.Is[usageError](err) {
				return cli.Usagef(cmd, "%s", err)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.ContinueOnError, "continue-on-error", false, "report lines that fail and continue")
	flags.StringVar(&f.Stream, "stream", "", "stream for events without one")
	tableFlags(cmd, &f.Table)
	flags.StringVar(&f.Encoding, "encoding", "", "encoding of the file if it is not Unicode, such as windows-1252")
	flags.StringVar(&f.Data, "data", "", "create the data directory of a new node whose log starts with these events")
	flags.StringVar(&f.NodeID, "id", "", "with --data: name of the new node (default: generated)")
	flags.BoolVar(&f.DryRun, "dry-run", false, "only check the file against the log, schemas and guards, and name the groups that would act")
	flags.BoolVar(&f.ExitCode, "exit-code", false, "with --dry-run, exit with 1 if the cluster's rules would reject a line")
	flags.BoolVar(&f.History, "history", false, "mark the events as history, so that consumer groups, webhooks and workflows take no action")
	flags.BoolVar(&f.Print, "print", false, "print the events as NDJSON for 'cairn import' instead of appending them")
	flags.BoolVar(&f.ErasedAnew, "erased-anew", false, "reimport events whose data was erased, with new IDs")
	flags.BoolVar(&f.RemovedAnew, "removed-anew", false, "reimport events that were erased or deleted, with new IDs, and update the references to them")
	flags.StringSliceVar(&f.UndoErasures, "undo-erasure", nil, "undo only the erasure with this ID, and omit the events of others; repeatable")
	flags.BoolVar(&f.WorkflowsPaused, "workflows-paused", false, "skip the check that the groups of imported workflows are paused or absent")
	flags.StringVar(&f.Alike, "alike", "", "how to handle rows that may duplicate an earlier import: skip or append")
	flags.IntVar(&f.From, "from-line", 1, "start at this line")
	flags.IntVar(&f.Window, "window", 0, "before cluster version 3: number of events to send concurrently;\norder is preserved only within each stream")
	cli.MarkSettings(flags, "encoding", "decimal", "date-order", "zone")
	return cmd
}

// tableFlags registers the flags that control how tables are parsed.
func tableFlags(cmd *cobra.Command, f *TableOptions) {
	f.Values = new(sheet.Values)
	flags := cmd.Flags()
	flags.StringVar(&f.Type, "type", "", "type of all events, for tables and with --map")
	flags.StringArrayVar(&f.Maps, "map", nil, "build stream, type, id, time, tag, meta, data or data.NAME from fields, such as 'stream=order-{Order No}'; repeatable")
	flags.StringVar(&f.Store, "from", "", "event store that the records come from: message-db, marten, emmett or kurrentdb")
	flags.BoolVar(&f.TenantPrefix, "tenant-prefix", false, "with --from: name streams TENANT.STREAM, which permissions can select, instead of STREAM@TENANT")
	flags.StringVar(&f.Format, "format", "", "format of the table: csv, or postgres or mysql for text with backslash escapes")
	flags.StringSliceVar(&f.Columns, "columns", nil, "with --format postgres or mysql: comma-separated column names; repeatable")
	flags.StringArrayVar(&f.Numbers, "number", nil, "column of the table that contains numbers, not strings; repeatable")
	flags.StringArrayVar(&f.Dates, "date", nil, "column of the table that contains dates; repeatable")
	flags.StringArrayVar(&f.FillDown, "fill-down", nil, "column whose empty cells inherit the value above, like merged cells; repeatable")
	flags.StringVar(&f.SeparatorName, "separator", "", "CSV field separator, such as ';' or tab")
	flags.BoolVar(&f.PlainQuotes, "plain-quotes", false, "treat quotation marks as literal characters, not as field delimiters")
	flags.BoolVar(&f.KeepApostrophes, "keep-apostrophes", false, "keep an apostrophe before =, +, - or @ instead of treating it as a formula escape")
	flags.BoolVar(&f.QuotedEmpty, "quoted-empty", false, `treat a quoted empty cell ("") as an empty string, as in database exports`)
	flags.StringArrayVar(&f.Empty, "empty", nil, "text that represents a missing value, such as - or NULL; repeatable")
	flags.StringVar(&f.DecimalMark, "decimal", "", "decimal mark of numbers such as 1.234: '.' or ','")
	flags.StringVar(&f.Values.Order, "date-order", "", "order of dates such as 01/02/2024 or 01.02.24: dmy, mdy or ymd")
	flags.StringVar(&f.ZoneName, "zone", "", "time zone for times without an offset, such as Europe/Berlin")
	flags.IntVar(&f.Header, "header", 0, "line number of the table's header, if it is not detected")
	flags.StringVar(&f.Sheet, "sheet", "", "worksheet to read, if the spreadsheet has several")
	flags.BoolVar(&f.StoredResults, "stored-results", false, "trust the formula results stored in the spreadsheet")
	flags.IntVar(&f.Last, "to-line", 0, "stop after this line")
}
