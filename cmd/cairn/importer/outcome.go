package importer

import (
	"context"
	"fmt"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/feature/offline"
)

// handleOutcome counts or reports the outcome of the oldest pending line. Outcomes arrive in the order of the file.
func (im *importer) handleOutcome(ctx context.Context, out client.LineOutcome) error {
	im.mu.Lock()
	line := im.pending[0]
	im.mu.Unlock()
	if client.IsIDReused(out.Err) { // the event may have been appended together with others
		stored, isDeleted, err := im.existing.byIDOrDeleted(ctx, &line.event)
		if err != nil && !cli.IsForbidden(err) { // without permission to read the stream, report the original rejection
			return err
		}
		switch {
		case isDeleted && line.origin.Position > 0: // an exported line is that event, and not a new one that reuses its ID
			out = client.LineOutcome{Result: client.Result{Duplicate: true, Deleted: true}}
		case isDeleted:
			out.Err = fmt.Errorf("conflict: the event with this id in stream %q was deleted, and was different or part of a larger append: --removed-anew appends this one",
				line.event.Stream)
		case err != nil || stored == nil:
		case isStoredAs(stored, &line.event):
			out = client.LineOutcome{Result: client.Result{Duplicate: true, Erased: stored.Erased}}
		default:
			out.Err = conflict(stored, &line.event, line.rowID)
		}
	}

	im.mu.Lock()
	im.last = line.number
	im.origin = line.origin
	im.pending = im.pending[1:]
	switch {
	case out.Err != nil:
	case out.Result.Duplicate:
		im.duplicateLocked(&line, out.Result)
	default:
		im.appended++
		im.effects.add(&line.event)
		im.overtaken.addNew(line.number, &line.event, out.Result.Version)
		im.present.addAppended(line.event, &out.Result)
		if line.newID {
			im.newIDs++
			im.lastNewID = line.number
		}
	}
	im.countExistingLocked()
	mustExamine := len(im.overtaken.unexamined) >= maxUnexamined
	im.mu.Unlock()

	if mustExamine {
		im.examineOvertaken(ctx)
	}
	if im.present.isFull() {
		im.followAppended(ctx)
	}
	if out.Err != nil {
		im.report(line.number, out.Err)
		if !im.flags.ContinueOnError {
			return errStopped
		}
	}
	return nil
}

// countExistingLocked counts lines at the front that are in the log already and need no response.
func (im *importer) countExistingLocked() {
	for len(im.pending) > 0 && im.pending[0].found.Duplicate {
		line := im.pending[0]
		im.last = line.number
		im.origin = line.origin
		im.pending = im.pending[1:]
		im.duplicateLocked(&line, line.found)
	}
	im.bar.Report(cli.ProgressState{
		Progress: offline.Progress{Done: uint64(im.last), Unit: "lines"},
		Fraction: cli.FractionOf(uint64(im.read.Load()), uint64(im.size)),
	})
}

// duplicateLocked counts a line whose event was appended before.
func (im *importer) duplicateLocked(line *importLine, r client.Result) {
	im.duplicate++
	im.overtaken.addExisting(&line.event)
	switch {
	case r.Deleted:
		im.deletedSince.add(line.number)
	case r.Erased && !line.event.Erased:
		im.erasedSince.add(line.number)
	case line.rowID:
		im.equalRows++
	}
}

// reject reports a line that is not a valid event, and returns whether the import continues.
func (im *importer) reject(p *parsed) bool {
	im.report(p.line, p.err)
	return im.flags.ContinueOnError
}

// report prints which line failed, and why.
func (im *importer) report(line int, err error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.failed++
	im.lastFailed = line
	im.bar.Printf("line %d: %s", line, explain(err))
}
