package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// importFlags are the flags of `cairn import`.
type importFlags struct {
	table           tableFlags
	stream          string
	from            int
	continueOnError bool
	dryRun          bool
	print           bool
	erasedAnew      bool
	alike           string // "skip", "append", or "" = as the rows show
	encoding        string
	window          int

	data   string // data directory of a new node; "" = append to a cluster
	nodeID string
	quiet  bool // the file is read once more

	printf func(format string, args ...any) // reports to the user
}

// check checks the flags.
func (f *importFlags) check(cmd *cobra.Command, stdin bool) error {
	switch {
	case f.window < 0 || f.window == 0 && cmd.Flags().Changed("window"):
		return usagef(cmd, "--window must be 1 or more")
	case !slices.Contains([]string{"", "skip", "append"}, f.alike):
		return usagef(cmd, "--alike must be skip or append")
	case f.from < 1:
		return usagef(cmd, "--from-line must be 1 or more")
	}
	if err := f.table.parse(cmd); err != nil {
		return err
	}
	f.table.LeftOut = func(line int, why string) {
		if !f.quiet {
			f.printf("line %d was left out: %s", line, why)
		}
	}
	f.table.Note = func(text string) {
		if !f.quiet {
			f.printf("%s", text)
		}
	}
	f.table.Values.Note, f.table.Tell = f.table.Note, f.dryRun
	m := f.table.mapping
	if m != nil && stdin && m.id == nil && f.data == "" && !f.print {
		return usagef(cmd, "--map: add id=…, because a line from a pipe can't be told from a repetition of it")
	}
	switch {
	case f.print && (f.data != "" || f.dryRun || f.erasedAnew):
		return usagef(cmd, "--print only writes events, without --data, --dry-run and --erased-anew")
	case m != nil && m.time != nil && f.data == "" && !f.print:
		return usagef(cmd, "--map: the log gives each event the time of its append; keep the file's in the data, such as data.at={Date}, or begin a new log with --data")
	case f.alike != "" && (m == nil || m.id != nil || f.data != "" || f.print):
		return usagef(cmd, "--alike compares rows without an id with a log, so give it --map, and no id=…, --data or --print")
	case f.erasedAnew && (stdin || f.data != ""):
		return usagef(cmd, "--erased-anew compares a file with a log first, so give it a file, and no --data")
	case f.data != "" && (f.continueOnError || f.from > 1 || cmd.Flags().Changed("window")):
		return usagef(cmd, "--data makes a new log of the whole file, without --continue-on-error, --from-line and --window")
	case f.data == "" && f.nodeID != "":
		return usagef(cmd, "--id names the node that --data makes")
	}
	return nil
}

// hasRowIDs reports whether the ids of the events are made of their rows.
func (f *importFlags) hasRowIDs() bool { return f.table.mapping != nil && f.table.mapping.id == nil }

func (a *app) newImport() *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use:   "import [FILE...]",
		Short: "Append the events of a file: NDJSON, JSON or a table",
		Long: `Append the events of a file or of stdin in order, each as a separate append. Usually
each line is an event, {"stream":…,"type":…,"data":…,"id":…}. The events can also be in
an array, or be the rows of a table with a header, CSV or .xlsx: the columns stream, type
and id set those fields, all other columns are the data.

--map makes events of other tables and JSON objects: fields in braces, such as {Order No}
or {customer.name}, become their stream, type, id, time, tags and data. Without 'data'
and 'data.NAME' all fields are the data.

Titles above the header and totals below the rows are left out. The separator, decimal
commas and the order of dates are those with which the lines of the file agree. Where a
value can mean two things, the import stops and names the flag that decides. Try a file
with --dry-run first: it says how it reads the file, shows the first events, and counts
which are new, which the log has, and which it would refuse.

An import that was interrupted, or whose file has grown, can be repeated: events are not
appended again if they have an id, come from 'cairn export' of this log, or were made by
--map of the same row of a file. With an id of the row's own, such as its number, the log
refuses a row that has changed instead of taking it for a new one.

Without such an id, two equal rows of one file become two events, and a changed row is a
new event. So for what can happen again, such as an old price, make ids with a date. Lines
from a pipe need an id. Empty cells are left out. A spreadsheet's formulas need results: if
they have none, open the file in Excel and save it.

The next export may spell the same rows in another way. So rows without an id are also
compared with the events that earlier imports have put into their streams, if the token
may read these. A row is skipped if it makes the same event. If it also has columns that
--map leaves out, the event must have a date for that. Other rows that are like an earlier
event are appended with a warning. --alike skip or --alike append decides for all of them.
But a row with other texts is never skipped, even if its date and numbers are the same.

Appended events stay. A tag lets 'cairn erase --tag' take back the data of an import. Use
the same tag each time. --erased-anew then appends the rows again, with new ids.

--data makes the data directory of a new node instead, whose log begins with the file. The
events keep its times, {"time":…} or --map 'time={Date}', so that the past can be asked
about. They must be sorted by time. Several files become one history, in the order of
their times; at equal times the first file leads. --print makes such files of tables, each
with flags of its own.

The import stops at the first line that fails. With --continue-on-error it reports such
lines and continues. It exits with 1 if any line failed.`,
		Example: `  cairn import events.ndjson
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
  cairn export --node 10.0.0.1:7070 | cairn import --node 10.0.1.1:7070`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = []string{"-"}
			}
			if slices.Contains(args, "") {
				return usagef(cmd, "the name of a file is empty")
			}
			return a.runImport(cmd, args, &f)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.continueOnError, "continue-on-error", false, "report lines that fail and continue")
	flags.StringVar(&f.stream, "stream", "", "stream for events without one")
	f.table.register(cmd)
	flags.StringVar(&f.encoding, "encoding", "", "encoding of the file if it is not Unicode, such as windows-1252")
	flags.StringVar(&f.data, "data", "", "make the data directory of a new node, whose log begins with the file")
	flags.StringVar(&f.nodeID, "id", "", "with --data: name of the new node (default: a new one)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only check the file, print its first events, and count which ones the log has")
	flags.BoolVar(&f.print, "print", false, "write the events as lines for 'cairn import' instead of appending them")
	flags.BoolVar(&f.erasedAnew, "erased-anew", false, "append events again whose data were erased, with new ids")
	flags.StringVar(&f.alike, "alike", "", "what to do with rows that may be those of an earlier import: skip or append")
	flags.IntVar(&f.from, "from-line", 1, "start at this line")
	flags.IntVar(&f.window, "window", 0, "before cluster version 3: send so many events at once.\nOnly the order within each stream is kept")
	settings(flags, "encoding", "decimal", "date-order", "zone")
	return cmd
}
