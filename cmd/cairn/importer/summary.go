package importer

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// end prints the summary and returns the import's final error.
func (im *importer) end(err error) error {
	im.bar.Clear()
	if sumErr := im.summary(); err == nil {
		err = sumErr
	}
	if n := im.erased.Load(); n > 0 {
		fmt.Fprintf(im.app.Stderr, "skipped, because their data were erased before the export, and the cluster version is below %d: %s\n",
			event.ClusterVersionErasedCopies, words.Counted(n, "event"))
	}
	switch {
	case err != nil && !errors.Is(err, errStopped):
		return im.ended(err)
	case im.failed > 0:
		im.warnOfRepeating()
	}
	return linesFailed(im.failed)
}

func (im *importer) summary() error {
	took := time.Since(im.begin)
	im.mu.Lock()
	defer im.mu.Unlock()
	done := im.appended + im.duplicate
	if im.equalRows > 0 && im.appended > 0 {
		im.bar.Printf("%s in the log already, from an earlier import. If these are new occurrences, assign unique ids with --map id=…",
			words.Plural(im.equalRows, "row is", "rows are"))
	}
	im.alike.say(im.bar.Printf)
	advice := ". " + anewFlagFor(im.deletedSince.n) + " appends them again, with new ids, if that did not happen yet"
	if len(im.flags.UndoErasures) > 0 {
		advice = ""
	}
	if l := im.erasedSince; l.n > 0 {
		im.bar.Printf("%s appended, because the data of these events were erased since: %s%s", words.Plural(l.n, "line was not", "lines were not"), l.names, advice)
	}
	if l := im.deletedSince; l.n > 0 {
		im.bar.Printf("%s appended, because these events were deleted since: %s%s", words.Plural(l.n, "line was not", "lines were not"), l.names, advice)
	}
	im.overtaken.warn(im.flags)
	im.present.warn(im.flags)
	im.effects.print(im.flags)
	undoHint := ""
	if tag := im.flags.Table.mapping.commonTag(); tag != "" && im.appended > 0 {
		undoHint = fmt.Sprintf("to erase the data of all events with this tag: cairn erase --tag '%s' --dry-run\n", words.Printable(strings.ReplaceAll(tag, "'", `'\''`)))
	}
	return im.app.PrintDone(struct {
		Appended         int         `json:"appended"`
		Duplicate        int         `json:"duplicate"`
		Erased           int         `json:"erased,omitzero"`  // included in Duplicate
		Deleted          int         `json:"deleted,omitzero"` // included in Duplicate
		Failed           int         `json:"failed"`
		LastLine         int         `json:"last_line"`
		Seconds          float64     `json:"seconds"`
		Groups           []*consumer `json:"groups,omitempty"`
		ChangedRows      []finding   `json:"changed_rows,omitempty"`
		WaitingWorkflows []finding   `json:"waiting_workflows,omitempty"`
	}{im.appended, im.duplicate, im.erasedSince.n, im.deletedSince.n, im.failed, im.last, math.Round(took.Seconds()*1000) / 1000, im.effects.affected(),
		im.present.changedRows, im.present.waiting},
		"%s in %.1f s (%s/s): %s appended, %s existed already, %s failed\n%s", words.Counted(done+im.failed, "line"),
		took.Seconds(), words.Thousands(int(float64(done)/took.Seconds())), words.Thousands(im.appended), words.Thousands(im.duplicate), words.Thousands(im.failed), undoHint)
}

// anewFlagFor returns the flag that imports all removed events of a file again, of which the given number are deleted.
func anewFlagFor(deleted int) string {
	if deleted > 0 {
		return "--removed-anew"
	}
	return "--erased-anew"
}

// warnOfRepeating explains how to continue after a failed line if rerunning the import would duplicate events.
func (im *importer) warnOfRepeating() {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.newIDs == 0 {
		return
	}
	next := "Check the newest events, and import only those that are missing"
	if im.flags.ContinueOnError {
		next = "Import only what has failed, and what was not read"
	} else if !im.overran && im.lastFailed > im.lastNewID { // events of an array can share a line
		next = fmt.Sprintf("Correct the line, and continue with --from-line %d", im.lastNewID+1)
	}
	im.bar.Printf("warning: repeating this import would duplicate %s without an id. %s", words.Counted(im.newIDs, "event"), next)
}

// ended wraps err with instructions for resuming the interrupted import.
func (im *importer) ended(err error) error {
	next := fmt.Sprintf("repeat the import, or continue with --from-line %d: events that exist are not appended again", im.last+1)
	if im.withoutIDs.Load() {
		next = fmt.Sprintf("continue with --from-line %d, but check the newest events first: some lines have no id, and would be appended a second time", im.last+1)
	}
	if im.size == 0 && im.origin.Log != "" {
		next += fmt.Sprintf("; an export of the rest begins with --after %s", im.origin)
	}
	return &cli.PartialError{Done: fmt.Sprintf("import ended after line %d", im.last), Err: err, Next: next}
}

// maxNamed is the maximum number of lines listed in a message.
const maxNamed = 10

// lineNotes collects the lines to which each note applies. A note is a format with one %s for the number of lines, and
// one for their list.
type lineNotes map[string]lineList

func (n *lineNotes) add(format string, line int) {
	if *n == nil {
		*n = make(lineNotes)
	}
	l := (*n)[format]
	l.add(line)
	(*n)[format] = l
}

func (n lineNotes) print(f *Options) {
	for _, format := range slices.Sorted(maps.Keys(n)) {
		f.Table.Note(fmt.Sprintf(format, words.Counted(n[format].n, "line"), n[format].names))
	}
}

// lineList counts lines and records the numbers of the first few.
type lineList struct {
	n     int
	names string
}

func (l *lineList) add(line int) {
	l.n++
	switch {
	case l.n == 1:
		l.names = strconv.Itoa(line)
	case l.n <= maxNamed:
		l.names += ", " + strconv.Itoa(line)
	case l.n == maxNamed+1:
		l.names += ", …"
	}
}
