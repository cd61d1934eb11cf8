package importer

import (
	"fmt"
	"slices"

	"cairn/cmd/cairn/importer/sheet"
)

// Options holds the flags of 'cairn import', which its help describes. Use an Options value for only one import.
type Options struct {
	Table           TableOptions
	Stream          string // default stream for events that specify none
	From            int    // number of the first line to import, from 1
	ContinueOnError bool
	DryRun          bool
	ExitCode        bool // a dry run fails if the cluster's rules reject a line
	Print           bool
	History         bool
	ErasedAnew      bool
	RemovedAnew     bool     // check sets ErasedAnew too
	UndoErasures    []string // IDs of the erasures whose events are appended again; empty means all
	WorkflowsPaused bool     // the user states that no workflow receives events during the import
	Alike           string   // "skip", "append", or empty to decide per row
	Encoding        string   // empty means Unicode
	Window          int      // number of concurrent appends; zero preserves the total order

	Data   string // data directory of a new node; empty to append to a cluster
	NodeID string // ID of the new node; generated if empty

	survey *survey                          // nil unless the store needs one
	quiet  bool                             // suppress notes, because another pass over the file prints them
	printf func(format string, args ...any) // reports to the user
}

// check parses and validates the options. It returns a usageError if they are invalid or incompatible.
func (f *Options) check(stdin bool) error {
	switch {
	case !slices.Contains([]string{"", "skip", "append"}, f.Alike):
		return usagef("--alike must be skip or append")
	case f.From < 1:
		return usagef("--from-line must be 1 or more")
	case f.ExitCode && !f.DryRun:
		return usagef("--exit-code requires --dry-run")
	}

	if f.Table.Values == nil {
		f.Table.Values = new(sheet.Values)
	}
	if err := f.Table.parse(); err != nil {
		return err
	}
	f.Table.LeftOut = func(line int, why string) { f.Table.Note(fmt.Sprintf("line %d was left out: %s", line, why)) }
	f.Table.Note = func(text string) {
		if !f.quiet {
			f.printf("%s", text)
		}
	}
	f.Table.Values.Note = f.Table.Note
	f.Table.Tell = f.DryRun

	anewFlag := "--erased-anew"
	if f.RemovedAnew {
		f.ErasedAnew = true
		anewFlag = "--removed-anew"
	}

	m := f.Table.mapping
	if stdin && f.hasRowIDs() && f.goesToCluster() {
		return usagef("--map: add id=…, because piped lines cannot be deduplicated without an id")
	}
	switch {
	case len(f.UndoErasures) > 0 && !f.ErasedAnew:
		return usagef("--undo-erasure requires --erased-anew or --removed-anew")
	case f.Print && (f.Data != "" || f.DryRun || f.ErasedAnew):
		return usagef("--print cannot be combined with --data, --dry-run or %s", anewFlag)
	case m != nil && m.time != nil && m.store == nil && f.goesToCluster():
		return usagef("--map: a running cluster sets each event's time; store the original in the data, such as data.at={Date}, or create a new log with --data")
	case f.Alike != "" && (!f.hasRowIDs() || !f.goesToCluster()):
		return usagef("--alike compares rows without an id with a log, so it requires --map and cannot be used with id=…, --data or --print")
	case f.ErasedAnew && (stdin || f.Data != ""):
		return usagef("%s compares a file with a log first, so it requires a file and cannot be used with --data", anewFlag)
	case f.Data != "" && (f.ContinueOnError || f.From > 1 || f.Window > 0):
		return usagef("--data imports the whole file into a new log, so it cannot be combined with --continue-on-error, --from-line or --window")
	case f.Data == "" && f.NodeID != "":
		return usagef("--id requires --data, because it names the new node")
	}
	return nil
}

// goesToCluster reports whether the events are meant for a running cluster, and not for a new log or for printing.
func (f *Options) goesToCluster() bool { return f.Data == "" && !f.Print }

// store returns the store that --from names, or nil.
func (f *Options) store() *store { return stores[f.Table.Store] }

// hasRowIDs reports whether event IDs are derived from row contents.
func (f *Options) hasRowIDs() bool { return f.Table.mapping != nil && f.Table.mapping.id == nil }
