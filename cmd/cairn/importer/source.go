package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"cairn/feature/offline"
)

// survey is the result of a first pass over the records of a store in which later records can hide earlier ones.
type survey struct {
	counts             // the store defines the keys
	now      time.Time // all passes expire events at the same instant
	earliest int64     // time of the oldest event
	notes    lineNotes
}

// surveyed imports a file after a survey. It copies a pipe to a temporary file.
func (im *importer) surveyed(ctx context.Context, in io.Reader, regular *os.File) (err error) {
	if regular == nil {
		im.bar.Printf("reading the input to its end, because later records can remove or replace earlier ones. To follow a live store, repeat the import instead of keeping the pipe open")
		if regular, err = os.CreateTemp("", "cairn-import-"); err != nil {
			return err
		}
		if os.Remove(regular.Name()) != nil { // unlink it now, so that a crash leaves no payloads; Windows refuses that
			defer os.Remove(regular.Name())
		}
		defer regular.Close()
		if im.size, err = io.Copy(regular, in); err != nil {
			return fmt.Errorf("buffer the input: %w; pass a file, or set TMPDIR to a larger disk", err)
		}
	}
	s := &survey{now: im.begin, earliest: im.begin.UnixNano()}
	defer func() { _ = s.close() }() // a failure only leaves temporary files behind
	if err := im.survey(ctx, s, regular); err != nil {
		return err
	}
	s.notes.print(im.flags)
	im.flags.survey = s
	return im.one(ctx, io.NewSectionReader(regular, 0, im.size), regular, false)
}

// survey reads the whole file, regardless of --from-line and --to-line, and rewinds it.
func (im *importer) survey(ctx context.Context, s *survey, regular *os.File) error {
	f := im.flags
	last := f.Table.Last
	f.quiet, f.Table.Last = true, 0
	defer func() { f.quiet, f.Table.Last = false, last }()
	file, err := openImport(io.NewSectionReader(regular, 0, im.size), regular, f)
	if err != nil {
		return err
	}
	for p := file.next(); !p.fatal && ctx.Err() == nil; p = file.next() { // the next pass reports errors
		if p.record != nil {
			f.store().survey(s, &p)
		}
		if p.time > 0 {
			s.earliest = min(s.earliest, p.time)
		}
		im.bar.Stage(offline.Progress{Stage: "checking", Done: uint64(p.line), Unit: "lines"})
	}
	_, err = regular.Seek(0, io.SeekStart)
	return cmp.Or(ctx.Err(), s.err, err)
}

// versionedID returns the ID of an event whose own ID belongs to an earlier event of its stream.
func (p *parsed) versionedID() string { return p.event.ID + "@" + strconv.Itoa(p.version) }

// admit relates the event of another store to the rest of its stream. It returns the error that replaces p.err: a hidden
// event is skipped even if its payload is unreadable.
func (i *importFile) admit(p *parsed) error {
	e := &p.event
	seen := &i.ids.counts
	source := i.flags.store()
	p.followsGap = seen.add(keyOf("rows", e.Stream), 1) < p.version-source.firstVersion

	// Versions are stored plus one, because an unknown key reads as zero.
	id := keyOf("id", e.Stream, e.ID)
	versionOfID := seen.get(id) - 1 // the version that had the ID first
	if versionOfID < 0 {
		seen.set(id, p.version+1)
	} else if versionOfID != p.version {
		e.ID = p.versionedID()
		p.note("%s with the ID of an earlier event in the stream, imported as ID@VERSION: %s")
	}
	if s := i.flags.survey; s != nil {
		if why := source.hides(s, p); why != "" || s.err != nil {
			return cmp.Or(s.err, error(why))
		}
		if p.isSnapshot { // the time of the compaction would displace the times of all later events in a new log
			p.time = max(s.earliest, i.lastTime)
		}
	}

	lastVersion := seen.get(keyOf(e.Stream)) - 1
	switch {
	case p.version < lastVersion:
		return fmt.Errorf("event %d of stream %s follows event %d; %s", p.version, e.Stream, lastVersion, source.order)
	case p.version == lastVersion && versionOfID != p.version:
		p.note("warning: %s with the same version as the previous event of the stream: %s. Both are imported; remove the line if the source ignores it")
	}
	seen.set(keyOf(e.Stream), p.version+1)
	i.hasTags = i.hasTags || textOf(p.record, "tags") != ""
	return cmp.Or(seen.err, p.err)
}

// skips counts a record that is skipped, and reports whether p is one.
func (i *importFile) skips(p *parsed) bool {
	why, ok := errors.AsType[skipped](p.err)
	if ok {
		i.notes.add(string(why), p.line)
	}
	return ok
}
