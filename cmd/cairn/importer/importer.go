// Package importer implements 'cairn import'. It reads events from NDJSON, JSON, CSV or .xlsx files, and appends them
// to a cluster, creates a new log from them, or prints them.
//
// An import is idempotent for events that have an ID or whose ID is derived from their row. It is not atomic: events
// appended before a failure remain.
//
// Each run has its own state, so several may run concurrently.
package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

type importer struct {
	app        *cli.App
	flags      *Options
	begin      time.Time
	bar        *cli.Progress
	size       int64          // file size in bytes; zero if unknown
	read       atomic.Int64   // bytes read so far
	withoutIDs atomic.Bool    // some line had no id
	erased     atomic.Int64   // number of erased events that were skipped
	existing   existingEvents // owned by the goroutine that runs appends; only its lookups by ID may be called elsewhere
	erasures   erasureIndex   // used only before the first append
	overtaken  overtakenCheck // guarded by mu, except in a dry run
	present    presentCheck   // owned by the goroutine that handles outcomes
	alike      alikeNotes
	effects    *effects       // nil until connected; the goroutine that handles outcomes owns its counts
	pipeCheck  *workflowCheck // nil unless piped events may reach a workflow; owned by the goroutine that runs parse

	askedForStreams, newStreams bool // cached result of hasNewStreams; same owner as existing

	mu                  sync.Mutex
	appended, duplicate int      // guarded by mu, like all fields below
	equalRows           int      // number of duplicates whose IDs were derived from their rows
	erasedSince         lineList // duplicates whose data has since been erased
	deletedSince        lineList // duplicates whose events have since been deleted
	newIDs              int      // appended events that had no id
	lastNewID           int      // line number of the last appended event that had no ID
	failed              int
	lastFailed          int          // the line that failed last
	overran             bool         // lines after a rejected one may have been appended
	last                int          // all lines up to this one are done
	origin              cli.Position // source log position of the last completed line
	pending             []importLine // lines awaiting an outcome, in file order
	broken              parsed       // the error that ended the input early
}

// importFiles imports one or more files; "-" is stdin.
func importFiles(ctx context.Context, a *cli.App, names []string, o *Options) error {
	if err := o.check(names[0] == "-"); err != nil {
		return err
	}
	im := &importer{app: a, flags: o, begin: time.Now(), bar: cli.NewProgress(a.Stderr)}
	o.printf = im.bar.Printf
	defer func() { _ = im.overtaken.seen.close() }() // a failure only leaves temporary files behind
	if len(names) > 1 {
		return im.several(ctx, names)
	}
	if names[0] == "-" {
		if cli.IsTerminal(a.Stdin) {
			return usagef("specify a file, or pass events on stdin, one JSON object per line")
		}
		return im.one(ctx, a.Stdin, nil, true /* stdin */)
	}

	file, err := os.Open(names[0])
	if err != nil {
		return err
	}
	defer file.Close()
	var regular *os.File
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		im.size = info.Size()
		regular = file
	}
	return im.one(ctx, file, regular, false /* stdin */)
}

// one imports a single file from in. regular is the same file if it is seekable, and nil otherwise.
func (im *importer) one(ctx context.Context, in io.Reader, regular *os.File, stdin bool) error {
	f := im.flags
	switch {
	case f.store() != nil && f.store().survey != nil && f.survey == nil:
		return im.surveyed(ctx, in, regular)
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
		return usagef("--erased-anew, --removed-anew and --alike need a regular file, because it is read twice")
	}

	c, cluster, err := im.app.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	im.existing = existingEvents{c: c, cluster: cluster}
	if err := im.checkHistoryVersion(); err != nil {
		return err
	}
	if im.effects, err = listEffects(ctx, c); err != nil {
		return err
	}
	anew, err := im.chooseNewIDs(ctx, regular)
	if err != nil {
		return err
	}
	if regular != nil {
		err = im.checkWorkflows(ctx, regular, anew)
	} else {
		im.pipeCheck = im.newWorkflowCheck()
	}
	if err != nil {
		return errors.Join(err, anew.close())
	}

	file, err := im.open(ctx, c, in, regular)
	if err != nil {
		return errors.Join(err, anew.close())
	}
	file.anew = anew
	err = im.run(ctx, c, file)
	im.examineOvertaken(ctx)
	im.followAppended(ctx)
	im.present.examine(ctx)
	return im.end(err)
}

// checkHistoryVersion returns an error if the cluster cannot store the mark of --history.
func (im *importer) checkHistoryVersion() error {
	version := im.existing.cluster.ClusterVersion
	if im.flags.History && version < event.ClusterVersionHistory {
		return fmt.Errorf("--history needs cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'", event.ClusterVersionHistory, version)
	}
	return nil
}

// several creates a new log from several files.
func (im *importer) several(ctx context.Context, names []string) error {
	f := im.flags
	hasFlagsForOneFile := f.Table.Type != "" || f.Table.mapping != nil || f.Stream != "" || f.Table.Last > 0
	switch {
	case f.Data == "" || f.DryRun || f.Print:
		return usagef("importing several files requires --data, without --dry-run or --print")
	case f.store() != nil: // separate conversions would miss the deletions in later files
		return usagef("--from reads one file. Join the parts of a dump with cat, oldest first. To merge different stores, convert each with --print, and import the results with --data")
	case hasFlagsForOneFile:
		return usagef("each file needs flags of its own: convert each with --print first, and import the results with --data")
	}

	var files []pastFile
	for _, name := range names {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file, which is required because multiple files are read twice", name)
		}
		files = append(files, pastFile{name + " ", file, file})
	}
	return im.beginLog(ctx, files...)
}
