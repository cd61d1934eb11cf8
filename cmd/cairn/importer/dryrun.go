package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/words"
)

// shownEvents is how many events --dry-run prints.
const shownEvents = 10

// dryRun holds the state and counters of an import with --dry-run.
type dryRun struct {
	*importer
	file       *importFile
	comparison comparison
	c          *client.Client // nil until connected, or if no node responds
	askErr     error          // error that prevented the comparison with the log

	events, last, faults, conflicts, withoutID int
}

// try performs a dry run: it prints the first events and validates the rest. From stdin, which may be endless, it reads
// only the events that it prints. If a node responds, it also counts the events that are already in the log.
func (im *importer) try(ctx context.Context, in io.Reader, regular *os.File, stdin bool) error {
	t := &dryRun{importer: im}
	t.comparison = comparison{anew: im.flags.ErasedAnew, failed: t.conflict}
	defer func() {
		if t.c != nil {
			t.c.Close()
		}
	}()
	if im.flags.hasRowIDs() && im.flags.Data == "" {
		t.connect(ctx)
	}
	file, err := im.open(ctx, t.c, in, regular)
	if err != nil {
		return err
	}
	defer func() { _ = file.close() }() // close only removes temporary files
	t.file = file
	if err := t.read(ctx, stdin); err != nil {
		return err
	}
	if t.faults > 0 && !file.flags.ContinueOnError {
		return &ReportedError{errors.New(words.Counted(t.faults, "line") + " failed")}
	}
	if file.flags.Data == "" {
		t.ask(ctx)
	}
	t.summary()
	if t.c != nil && t.askErr == nil {
		t.comparison.unseen.warn(ctx, t.c, t.flags)
	}
	if failed := t.faults + t.conflicts; failed > 0 {
		return &ReportedError{errors.New(words.Counted(failed, "line") + " failed")}
	}
	return nil
}

func (t *dryRun) read(ctx context.Context, stdin bool) error {
	f, at, now := t.file.flags, int64(0), time.Now()
	for !stdin || t.events < shownEvents {
		p := t.file.read()
		if p.err == io.EOF {
			break
		}
		t.last = p.line
		if p.err == nil && f.Data != "" {
			p.err = checkTime(&p, at, now)
			at = max(at, p.time)
		}
		if p.err != nil {
			t.faults++
			f.printf("line %d: %s", p.line, f.explain(p.err))
			if p.fatal || !f.ContinueOnError {
				break
			}
			continue
		}
		if p.newID {
			t.withoutID++
		}
		if t.events++; t.events <= shownEvents {
			if err := t.show(&p); err != nil {
				return err
			}
		}
		if f.Data == "" {
			if p.former != nil && t.connect(ctx) {
				t.askErr = t.findFormer(ctx, t.c, &p)
			}
			if t.comparison.add(&p); t.comparison.full() {
				t.ask(ctx)
			}
		}
	}
	return nil
}

func (t *dryRun) show(p *parsed) error {
	text, err := encodePast(p)
	if err == nil {
		_, err = t.command.Stdout.Write(text)
	}
	return err
}

// conflict reports an event that would be refused.
func (t *dryRun) conflict(line int, err error) {
	if t.conflicts++; t.conflicts <= maxNamed {
		t.file.flags.printf("line %d: %s", line, words.OneLine(err.Error()))
	}
}

// connect connects on first use and reports whether the cluster is usable.
func (t *dryRun) connect(ctx context.Context) bool {
	if t.c == nil && t.askErr == nil {
		t.c, _, t.askErr = t.command.Connect(ctx)
	}
	return t.askErr == nil
}

// ask compares the buffered events with the log, or discards them if no node responds.
func (t *dryRun) ask(ctx context.Context) {
	if t.connect(ctx) {
		t.askErr = t.comparison.finish(ctx, t.c)
	}
	if t.askErr != nil {
		t.comparison.forget()
	}
}

func (t *dryRun) summary() {
	s, say := &t.comparison, t.file.flags.printf
	if t.conflicts > maxNamed {
		say("%s more would be refused in the same way", words.Counted(t.conflicts-maxNamed, "line"))
	}
	t.alike.say(say)
	if t.withoutID > 0 && t.file.flags.Data == "" {
		say("warning: %s no id. Such events count as new, and each import appends them again. With --map, rows are recognized",
			words.Plural(t.withoutID, "event has", "events have"))
	}
	what := fmt.Sprintf("%s up to line %d", words.Counted(t.events, "event"), t.last)
	switch {
	case t.file.flags.Data != "":
		say("%s; nothing was appended", what)
	case t.askErr != nil:
		say("%s; nothing was appended. They could not be compared with the log: %s", what, t.flags.explain(t.askErr))
	default:
		parts := []string{words.Thousands(s.news) + " new", words.Thousands(s.known) + " in the log already"}
		if s.erased > 0 {
			parts = append(parts, words.Thousands(s.erased)+" erased (--erased-anew appends them again)")
		}
		if t.conflicts > 0 {
			parts = append(parts, words.Thousands(t.conflicts)+" refused, because another event has the id")
		}
		say("%s: %s; nothing was appended", what, strings.Join(parts, ", "))
		allAreNew := s.news == t.events && s.news > 0
		if m := t.file.flags.Table.mapping; m != nil && m.commonTag() == "" && allAreNew {
			say("with a tag for all events, such as --map tag=import:orders, 'cairn erase --tag' can later erase the imported data")
		}
	}
}
