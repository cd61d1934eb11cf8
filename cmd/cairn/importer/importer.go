// Package importer does the work of 'cairn import'. It reads events from NDJSON, JSON or a table. Then it appends
// them to a cluster, begins a new log with them, or prints them.
//
// An import can be repeated: an event that has an id, or that was made of a row, is not appended twice. An import is
// not atomic: what was appended before a failure stays.
//
// Package main has the command and its flags, and calls Run. Calls with different Options may run concurrently.
package importer

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
)

// Command is what an import needs of the command that runs it.
type Command struct {
	Stdin          io.Reader // nil = it is a terminal
	Stdout, Stderr io.Writer
	Progress       Progress

	// Connect returns a client for a cluster that responds. The import closes it.
	Connect func(context.Context) (*client.Client, client.Cluster, error)
	// Explain returns the text of an error for people.
	Explain func(error) string
	// PrintDone prints the result: as JSON, or as the given text.
	PrintDone func(result any, format string, args ...any) error
	// OwnerOf returns a function that gives new files to the owner of a data directory; nil = they have the right owner.
	OwnerOf func(dir string) func(path string) error
}

// Progress shows how far an import has come. Several goroutines call it.
type Progress interface {
	// Report shows the present state. size is that of the file in bytes; 0 = unknown.
	Report(now offline.Progress, bytesRead, size uint64)
	// Printf writes a message above the progress.
	Printf(format string, args ...any)
	// Clear removes the progress from the screen.
	Clear()
}

// importer is the state of one import.
type importer struct {
	command    Command
	flags      *Options
	begin      time.Time
	bar        Progress
	size       int64          // bytes of the file; 0 = unknown
	read       atomic.Int64   // bytes read so far
	withoutIDs atomic.Bool    // some line had no id
	erased     atomic.Int64   // number of erased events that were skipped
	existing   existingEvents // used only by the goroutine of appends, except byID
	alike      alikeNotes

	askedForStreams, newStreams bool // of hasNewStreams; used like existing

	mu                  sync.Mutex
	appended, duplicate int      // under mu, like all fields below
	equalRows           int      // duplicates whose ids were made from their rows
	erasedSince         lineList // duplicates whose data were erased since
	deletedSince        lineList // duplicates whose events were deleted since
	newIDs              int      // appended events that had no id
	lastNewID           int      // the line of the last of them
	failed              int
	lastFailed          int          // the line that failed last
	overran             bool         // lines below a refused one may have been appended
	last                int          // all lines up to this one are done
	origin              logPosition  // of the last line that is done
	pending             []importLine // lines that are not done, in order
	broken              parsed       // the error that ended the input early
}

// Run imports one file or more; "-" is stdin. Beside other errors it returns UsageError, *ReportedError and *PartialError.
func Run(ctx context.Context, command Command, names []string, o *Options) error {
	if err := o.check(names[0] == "-"); err != nil {
		return err
	}
	o.printf = command.Progress.Printf
	o.explain = func(err error) string { return words.OneLine(command.Explain(err)) }
	im := &importer{command: command, flags: o, begin: time.Now(), bar: command.Progress}
	if len(names) > 1 {
		return im.several(ctx, names)
	}
	if names[0] == "-" {
		if command.Stdin == nil {
			return usagef("give a file, or events on stdin, one JSON object per line")
		}
		return im.one(ctx, command.Stdin, nil, true)
	}
	file, err := os.Open(names[0])
	if err != nil {
		return err
	}
	defer file.Close()
	var regular *os.File
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		im.size, regular = info.Size(), file
	}
	return im.one(ctx, file, regular, false)
}

// one imports a single file. regular is the same file, or nil if it can be read only once.
func (im *importer) one(ctx context.Context, in io.Reader, regular *os.File, stdin bool) error {
	f := im.flags
	switch {
	case f.DryRun:
		return im.try(ctx, in, regular, stdin)
	case f.Data != "":
		return im.beginLog(ctx, pastFile{in: in, regular: regular})
	case f.Print:
		file, err := openImport(in, regular, f)
		if err != nil {
			return err
		}
		return errors.Join(im.printEvents(ctx, file), file.close())
	case regular == nil && (f.ErasedAnew || f.Alike != ""):
		return usagef("--erased-anew and --alike need a regular file, because it is read twice")
	}
	c, cluster, err := im.command.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	im.existing = existingEvents{c: c, cluster: cluster}
	var anew map[eventKey]string
	if f.ErasedAnew {
		if anew, err = im.idsAnew(ctx, regular); err != nil {
			return err
		}
	}
	file, err := im.open(ctx, c, in, regular)
	if err != nil {
		return err
	}
	file.anew = anew
	return im.end(im.run(ctx, c, file))
}

// several begins a new log with several files.
func (im *importer) several(ctx context.Context, names []string) error {
	f := im.flags
	hasFlagsForOneFile := f.Table.Type != "" || f.Table.mapping != nil || f.Stream != "" || f.Table.Last > 0
	switch {
	case f.Data == "" || f.DryRun || f.Print:
		return usagef("only --data takes several files, without --dry-run and --print")
	case hasFlagsForOneFile:
		return usagef("each file needs flags of its own: write the events of each with --print first, and give --data what that wrote")
	}
	files, closeAll, err := openPast(names)
	if err != nil {
		return err
	}
	defer closeAll()
	return im.beginLog(ctx, files...)
}
