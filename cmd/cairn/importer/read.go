package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/cmd/cairn/textfile"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/backup"
	"cairn/feature/offline"
)

// importFile reads and completes the events of an import.
type importFile struct {
	flags   *Options
	next    eventFile
	ids     rowIDs
	anew    *newIDs         // nil unless removed events are imported again
	earlier *earlierImports // nil if rows are deduplicated by ID only
	catchUp *catchUp        // nil unless the records of another store go to a cluster

	lastTime    int64    // time of the previous event of a new log
	steppedBack lineList // events whose time was raised to lastTime
	largestStep time.Duration
	notes       lineNotes
	unfinished  unfinishedWorkflows
	hasTags     bool // a record of another store had tags
	hasFailed   bool // a line was invalid
	timesNoted  bool // the user was told that a running cluster assigns new times
}

// close removes the temporary files.
func (i *importFile) close() error {
	err := errors.Join(i.ids.close(), i.anew.close())
	if i.earlier != nil {
		err = errors.Join(err, i.earlier.counts.close())
	}
	if i.catchUp != nil {
		err = errors.Join(err, i.catchUp.index.close())
	}
	return err
}

// openImport reads file as a spreadsheet if it is one, and otherwise reads r as text.
func openImport(r io.Reader, file *os.File, f *Options) (*importFile, error) {
	f.Table.Values.Begin()
	if file != nil {
		if info, err := file.Stat(); err == nil && sheet.IsXLSX(file, info.Size()) {
			return &importFile{flags: f, next: openSpreadsheet(file, info.Size(), &f.Table)}, nil
		}
	}
	text, err := textfile.Decode(r, f.Encoding)
	if err != nil {
		return nil, err
	}
	if file != nil { // a file does not block like a pipe, so fill the buffer for better format detection
		_, _ = text.Peek(text.Size()) // a later read reports any error
	}
	return &importFile{flags: f, next: openEvents(text, &f.Table)}, nil
}

// open opens the file for the final pass. If IDs are derived from rows and c is not nil, it first compares the rows
// with the log.
func (im *importer) open(ctx context.Context, c *client.Client, in io.Reader, regular *os.File) (*importFile, error) {
	if c != nil && im.flags.store() != nil {
		return im.openCatchUp(ctx, c, in, regular)
	}
	var earlier *earlierImports
	if c != nil && im.flags.hasRowIDs() && regular != nil {
		earlier = &earlierImports{flags: im.flags, notes: &im.alike, counts: counts{most: maxEarlierKeys}}
		if err := earlier.read(ctx, c, im, regular); err != nil {
			return nil, errors.Join(fmt.Errorf("compare the rows with earlier imports: %w", err), earlier.counts.close())
		}
	}

	file, err := openImport(&countedReader{Reader: in, n: &im.read}, regular, im.flags)
	if err != nil {
		if earlier != nil {
			err = errors.Join(err, earlier.counts.close())
		}
		return nil, err
	}
	file.earlier = earlier
	return file, nil
}

func (im *importer) openCatchUp(ctx context.Context, c *client.Client, in io.Reader, regular *os.File) (*importFile, error) {
	u := &catchUp{ctx: ctx, c: c, flags: im.flags, index: counts{most: maxEarlierKeys}}
	err := u.load()
	if err == nil && im.flags.survey != nil && (u.hasEvents || u.byStream) {
		err = im.preview(ctx, regular, u.preview)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("compare the records with the log: %w", err), u.index.close())
	}

	file, err := im.open(ctx, nil, in, regular)
	if err != nil {
		return nil, errors.Join(err, u.index.close())
	}
	file.catchUp = u
	return file, nil
}

// preview reads the whole file without printing notes, then rewinds it. visit also receives errors and the final
// io.EOF.
func (im *importer) preview(ctx context.Context, regular *os.File, visit func(p *parsed) error) error {
	from := im.flags.From
	im.flags.quiet = true // the final pass prints the notes
	im.flags.From = 1
	defer func() {
		im.flags.quiet = false
		im.flags.From = from
	}()

	file, err := openImport(regular, regular, im.flags)
	if err != nil {
		return err
	}

	for {
		p := file.read()
		err = cmp.Or(ctx.Err(), visit(&p))
		im.bar.Stage(offline.Progress{Stage: "comparing", Done: uint64(p.line), Unit: "lines"})
		if err != nil || p.fatal {
			break
		}
	}

	_, seekErr := regular.Seek(0, io.SeekStart)
	return errors.Join(err, seekErr, file.close())
}

// countedReader adds the number of bytes read to n.
type countedReader struct {
	io.Reader
	n *atomic.Int64
}

func (r *countedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.n.Add(int64(n))
	return n, err
}

// read returns the next event at or after --from-line.
func (i *importFile) read() parsed {
	for {
		p := i.next()
		if last := i.flags.Table.Last; last > 0 && p.line > last {
			p = ended(p.line, io.EOF)
		}
		if p.sourceTime != "" {
			p.err = i.admit(&p)
		}
		switch {
		case p.err == io.EOF:
			i.noteChanges()
			if i.catchUp != nil {
				isWhole := !i.hasFailed && i.flags.Table.Last == 0
				p.err = cmp.Or(i.catchUp.report(isWhole), p.err)
			}
		case i.skips(&p):
			continue
		case p.version > 0 && i.flags.Data == "" && backup.IsSchema(&p.event):
			continue // a running cluster gets its schemas from 'cairn apply'
		}

		if i.flags.Data != "" && p.err == nil && p.origin.Position > 0 { // from 'cairn export --full' or 'cairn read --all'
			switch {
			case backup.IsSchema(&p.event):
				p.err = i.fitNewLog(&p)
				p.event.IDChosen = false
				return p
			case event.IsSystem(p.event.Stream):
				continue // the new log writes its own system events
			case p.event.Schema == 0:
				p.event.Schema = event.BeforeSchemas
			}
		}

		if p.err == nil {
			p.err = i.complete(&p)
		}
		if p.err == nil && i.earlier != nil { // include lines before --from-line, so that every run matches rows to the same events
			p.err = i.earlier.recognize(&p)
		}
		if p.err == nil && i.catchUp != nil {
			i.catchUp.recognize(&p)
			if i.skips(&p) {
				continue
			}
		}

		for _, note := range p.notes {
			i.notes.add(note, p.line)
		}
		if p.err == nil {
			i.unfinished.add(&p.event)
		}
		i.hasFailed = i.hasFailed || p.err != nil
		if p.line >= i.flags.From || p.fatal {
			return p
		}
	}
}

// noteChanges reports the records that were skipped or got another time, and the workflows that cannot continue.
func (i *importFile) noteChanges() {
	i.notes.print(i.flags)
	i.unfinished.print(i.flags)
	if i.flags.store() == marten && !i.hasTags {
		i.flags.Table.Note("no row has tags. If the database has mt_event_tag_* tables, add them to the query; see docs/migration.md")
	}
	if l := i.steppedBack; l.n > 0 {
		i.flags.Table.Note(fmt.Sprintf("warning: the time steps back by up to %s in %s: %s. These events keep their order and get the time of their predecessor; meta.%s has their own",
			i.largestStep, words.Counted(l.n, "line"), l.names, originalTime))
	}
}

// events yields the valid events, and passes the other lines to failed. It ends if failed returns false.
func (i *importFile) events(failed func(p *parsed) bool) iter.Seq[*parsed] {
	return func(yield func(*parsed) bool) {
		for more := true; more; {
			p := i.read()
			if p.err == nil {
				more = yield(&p)
			} else {
				more = p.err != io.EOF && failed(&p) && !p.fatal
			}
		}
	}
}

// complete fills in what a line may leave out, and validates the event as the server would.
func (i *importFile) complete(p *parsed) (err error) {
	e := &p.event
	if p.time > 0 && i.flags.goesToCluster() && i.flags.Table.Store == "" {
		if p.origin == (cli.Position{}) {
			return errTimeLost
		}
		if p.version > 0 && !i.timesNoted {
			i.timesNoted = true
			i.flags.Table.Note("a running cluster gives the events new times; --data keeps the exported ones")
		}
	}

	if e.Erased { // an event marked as erased has no payload, even if the file contains one
		e.Data, e.Meta = nil, nil
	}
	e.History = e.History || i.flags.History
	e.Stream = cmp.Or(e.Stream, i.flags.Stream)
	if e.Stream == "" {
		return errors.New(`it has no stream; add "stream" to it, or give --stream`)
	}

	switch {
	case e.ID != "" || e.IDChosen:
	case i.flags.Table.mapping != nil:
		if e.ID, err = i.ids.id(p.row); err != nil {
			return err
		}
		e.IDChosen = true
		p.rowID = true
	default:
		e.ID = event.NewID()
		p.newID = true
	}
	if former := p.former; former != nil {
		former.Stream = cmp.Or(former.Stream, i.flags.Stream)
		former.ID = cmp.Or(former.ID, e.ID)
		former.History = e.History
	}
	if i.anew != nil {
		if err := i.anew.apply(e); err != nil {
			return err
		}
	}

	err = i.checkVersion(p)
	if err == nil && i.flags.Data != "" {
		err = i.fitNewLog(p)
	}
	return cmp.Or(err, (&event.Append{Events: []event.Event{*e}}).Check())
}

// ReadEvents parses all events in text for a single append to stream. It rejects events that name another stream.
func ReadEvents(text io.Reader, stream string) ([]event.Event, error) {
	var events []event.Event
	next := openEvents(textfile.ToUTF8(text), &TableOptions{})
	for {
		p := next()
		if p.err == io.EOF {
			return events, nil
		}
		if p.err == nil && p.event.Stream != "" && p.event.Stream != stream {
			p.err = fmt.Errorf("it belongs to stream %q; use 'cairn import' for several streams", p.event.Stream)
		}
		if p.err != nil {
			return nil, fmt.Errorf("line %d: %w", p.line, p.err)
		}
		events = append(events, p.event)
	}
}
