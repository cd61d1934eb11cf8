package importer

import (
	"slices"

	"cairn/cmd/cairn/importer/sheet"
)

// Options are the flags of 'cairn import', whose help describes them. They serve one call of Run.
type Options struct {
	Table           TableOptions
	Stream          string // for events without one
	From            int    // the first line, 1 or more
	ContinueOnError bool
	DryRun          bool
	Print           bool
	ErasedAnew      bool
	Alike           string // "skip", "append", or "" = as the rows show
	Encoding        string // "" = Unicode
	Window          int    // 0 = all events keep their order

	Data   string // data directory of a new node; "" = append to a cluster
	NodeID string // of that node; "" = a new one

	quiet   bool                             // the file is read once more
	printf  func(format string, args ...any) // reports to the user
	explain func(error) string               // returns an error as one line for the user
}

// check returns a UsageError for options that are wrong or don't go together, and prepares the others.
func (f *Options) check(stdin bool) error {
	switch {
	case !slices.Contains([]string{"", "skip", "append"}, f.Alike):
		return usagef("--alike must be skip or append")
	case f.From < 1:
		return usagef("--from-line must be 1 or more")
	}
	if f.Table.Values == nil {
		f.Table.Values = new(sheet.Values)
	}
	if err := f.Table.parse(); err != nil {
		return err
	}
	f.Table.LeftOut = func(line int, why string) {
		if !f.quiet {
			f.printf("line %d was left out: %s", line, why)
		}
	}
	f.Table.Note = func(text string) {
		if !f.quiet {
			f.printf("%s", text)
		}
	}
	f.Table.Values.Note, f.Table.Tell = f.Table.Note, f.DryRun
	m := f.Table.mapping
	if stdin && f.hasRowIDs() && f.goesToCluster() {
		return usagef("--map: add id=…, because a line from a pipe can't be told from a repetition of it")
	}
	switch {
	case f.Print && (f.Data != "" || f.DryRun || f.ErasedAnew):
		return usagef("--print only writes events, without --data, --dry-run and --erased-anew")
	case m != nil && m.time != nil && f.goesToCluster():
		return usagef("--map: the log gives each event the time of its append; keep the file's in the data, such as data.at={Date}, or begin a new log with --data")
	case f.Alike != "" && (!f.hasRowIDs() || !f.goesToCluster()):
		return usagef("--alike compares rows without an id with a log, so give it --map, and no id=…, --data or --print")
	case f.ErasedAnew && (stdin || f.Data != ""):
		return usagef("--erased-anew compares a file with a log first, so give it a file, and no --data")
	case f.Data != "" && (f.ContinueOnError || f.From > 1 || f.Window > 0):
		return usagef("--data makes a new log of the whole file, without --continue-on-error, --from-line and --window")
	case f.Data == "" && f.NodeID != "":
		return usagef("--id names the node that --data makes")
	}
	return nil
}

// goesToCluster reports whether the events are meant for a running cluster, and not for a new log or for printing.
func (f *Options) goesToCluster() bool { return f.Data == "" && !f.Print }

// hasRowIDs reports whether the ids of the events are made of their rows.
func (f *Options) hasRowIDs() bool { return f.Table.mapping != nil && f.Table.mapping.id == nil }
