package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// shownEvents is how many events --dry-run prints.
const shownEvents = 10

// dryRun holds the state and counters of an import with --dry-run.
type dryRun struct {
	*importer
	file       *importFile
	comparison *comparison
	c          *client.Client // nil until connected, or if no node responds
	askErr     error          // error that prevented the comparison with the log
	rehearsal  *rehearsal     // nil until an event is new
	rulesErr   error          // error that ended the rehearsal
	seen       counts         // see hasLine

	events    int // valid events read
	last      int // line of the last valid event
	conflicts int // events whose ID another event has
	rejected  int // new events that the cluster would reject
	withoutID int // events whose ID the importer generated
}

// try performs a dry run: it prints the first events and validates the rest. From stdin, which may be endless, it reads
// only the events that it prints. If a node responds, it also counts the events that are already in the log.
func (im *importer) try(ctx context.Context, in io.Reader, regular *os.File, stdin bool) error {
	t := &dryRun{importer: im}
	t.comparison = im.newComparison(t.conflict, t.rehearse)
	defer func() {
		_ = t.comparison.ids.close() // a failure only leaves temporary files behind
		_ = t.seen.close()
		if t.c != nil {
			t.c.Close()
		}
	}()
	if (im.flags.hasRowIDs() || im.flags.store() != nil) && im.flags.Data == "" {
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
	if t.failed > 0 && !file.flags.ContinueOnError {
		return linesFailed(t.failed)
	}

	if file.flags.Data == "" {
		t.ask(ctx)
	}
	t.present.examine(ctx)
	t.summary()
	if t.c != nil && t.askErr == nil {
		if err := t.refusal(ctx, regular); err != nil {
			return err
		}
	}
	if t.flags.ExitCode {
		return linesFailed(t.failed + t.conflicts + t.rejected)
	}
	if t.rejected > 0 { // a script may apply definitions, or import another file, before this one
		t.flags.printf("warning: the cluster would now reject %s. With --exit-code, that fails the dry run", words.Counted(t.rejected, "line"))
	}
	return linesFailed(t.failed + t.conflicts)
}

// refusal returns the error with which the import would stop before its first append.
func (t *dryRun) refusal(ctx context.Context, regular *os.File) error {
	if err := t.checkHistoryVersion(); err != nil || regular == nil {
		return err
	}
	ids, err := t.chooseNewIDs(ctx, regular)
	if err != nil {
		return err
	}
	return errors.Join(t.checkWorkflows(ctx, regular, ids), ids.close())
}

// rehearse reports the new events of a batch that the cluster would reject, and counts the effects of the others.
func (t *dryRun) rehearse(ctx context.Context, batch []*comparedEvent) error {
	news := slices.DeleteFunc(slices.Clone(batch), func(r *comparedEvent) bool { return !r.isNew })
	if len(news) > 0 && t.rulesErr == nil {
		t.rulesErr = t.prepareRehearsal(ctx, news)
	}
	for _, r := range batch {
		isPresent := !r.deleted
		if r.isNew {
			isPresent = t.accepts(ctx, r)
		}
		switch {
		case !r.isNew:
			t.overtaken.addExisting(&r.event)
		case !t.comparison.emptyStreams[r.event.Stream]:
			t.overtaken.addNew(r.line, &r.event, 0)
		}
		if isPresent {
			t.seen.set(keyOf("event", r.event.Stream, r.event.ID), 1)
		}
	}
	return cmp.Or(ctx.Err(), t.overtaken.examine(ctx, t.c), t.seen.err)
}

// accepts reports whether the cluster would append a new event, and counts its effects or its rejection.
func (t *dryRun) accepts(ctx context.Context, r *comparedEvent) bool {
	e := r.event
	e.ID = nextID(e.ID, r.attempt)
	err := t.existing.checkNotRunning(ctx, &e)
	if err == nil {
		err = t.checkCompensated(ctx, &e)
	}
	if err == nil && t.rulesErr == nil {
		err = t.rehearsal.try(ctx, e)
	}
	if !cli.Is[rejection](err) {
		t.rulesErr = cmp.Or(t.rulesErr, err)
		t.effects.add(&e)
		return true
	}
	t.rejected++
	if t.rejected <= maxNamed {
		t.flags.printf("line %d: %s", r.line, words.OneLine(err.Error()))
	}
	return false
}

// hasLine reports whether a line so far has an ID, and the log has or would have its event.
func (t *dryRun) hasLine(stream, id string) bool { return t.seen.get(keyOf("event", stream, id)) > 0 }

// checkCompensated returns a rejection if e compensates an event that its stream would lack.
func (t *dryRun) checkCompensated(ctx context.Context, e *event.Event) error {
	if e.Compensates == "" || t.hasLine(e.Stream, e.Compensates) {
		return nil
	}
	target, isDeleted, err := t.existing.byIDOrDeleted(ctx, &event.Event{Stream: e.Stream, ID: e.Compensates})
	mayHaveCopy := isDeleted && t.flags.RemovedAnew // from a line before --from-line
	if err != nil || target != nil || mayHaveCopy {
		return err
	}
	return rejection{fmt.Errorf("it compensates %q, but stream %q would have no event with that id", e.Compensates, e.Stream)}
}

func (t *dryRun) prepareRehearsal(ctx context.Context, batch []*comparedEvent) (err error) {
	if t.rehearsal == nil {
		if t.rehearsal, err = newRehearsal(ctx, &t.existing); err != nil {
			return err
		}
	}
	events := make([]event.Event, len(batch))
	for i, r := range batch {
		events[i] = r.event
		events[i].Position, events[i].Version = 0, 0 // an exported line has those of another log
	}
	if slices.ContainsFunc(events, func(e event.Event) bool { return e.History }) {
		t.present.begin(ctx, t.rehearsal, t.effects, t.rehearsal.start)
	}
	return t.rehearsal.prefetch(ctx, events)
}

func (t *dryRun) read(ctx context.Context, stdin bool) error {
	for p := range t.file.events(t.reject) {
		t.last = p.line
		if p.newID {
			t.withoutID++
		}
		t.events++
		if t.events <= shownEvents {
			if err := writeEvent(t.app.Stdout, p); err != nil {
				return err
			}
		}
		if t.flags.Data == "" {
			if (p.former != nil || p.isDangling) && t.connect(ctx) {
				_, t.askErr = t.lookUp(ctx, p)
			}
			t.comparison.add(p)
			if t.comparison.full() {
				t.ask(ctx)
			}
		}
		if stdin && t.events == shownEvents {
			break
		}
	}
	return nil
}

// conflict reports an event that would be refused.
func (t *dryRun) conflict(line int, err error) {
	t.conflicts++
	if t.conflicts <= maxNamed {
		t.file.flags.printf("line %d: %s", line, words.OneLine(err.Error()))
	}
}

// connect connects on first use and reports whether the cluster is usable.
func (t *dryRun) connect(ctx context.Context) bool {
	if t.c == nil && t.askErr == nil {
		t.c, t.existing.cluster, t.askErr = t.app.Connect(ctx)
		t.existing.c = t.c
		if t.askErr == nil {
			t.effects, t.askErr = listEffects(ctx, t.c)
		}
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
	compared := t.comparison
	say := t.file.flags.printf
	if t.conflicts > maxNamed {
		say("%s more would be rejected in the same way", words.Counted(t.conflicts-maxNamed, "line"))
	}
	t.alike.say(say)
	if t.withoutID > 0 && t.file.flags.Data == "" {
		say("warning: %s no id. Such events count as new, and each import appends them again. With --map, rows are recognized",
			words.Plural(t.withoutID, "event has", "events have"))
	}

	extent := fmt.Sprintf("%s up to line %d", words.Counted(t.events, "event"), max(t.last, t.lastFailed))
	switch {
	case t.file.flags.Data != "":
		say("%s; nothing was appended", extent)
	case t.askErr != nil:
		say("%s; nothing was appended. They could not be compared with the log: %s", extent, explain(t.askErr))
	default:
		parts := []string{words.Thousands(compared.news-t.rejected) + " new", words.Thousands(compared.known) + " in the log already"}
		if compared.erased > 0 {
			parts = append(parts, words.Thousands(compared.erased)+" erased ("+anewFlagFor(compared.deleted)+" appends them again)")
		}
		if compared.deleted > 0 {
			parts = append(parts, words.Thousands(compared.deleted)+" deleted (--removed-anew appends them again)")
		}
		if compared.kept > 0 {
			parts = append(parts, words.Thousands(compared.kept)+" kept erased by --undo-erasure")
		}
		if t.conflicts > 0 {
			parts = append(parts, words.Thousands(t.conflicts)+" rejected, because another event has the id")
		}
		if t.rejected > 0 {
			parts = append(parts, words.Thousands(t.rejected)+" rejected by the cluster's rules")
		}
		say("%s: %s; nothing was appended", extent, strings.Join(parts, ", "))
		if t.rulesErr != nil {
			say("warning: not all events were checked against the schemas and guards: %s", explain(t.rulesErr))
		}
		t.effects.print(t.flags)
		t.overtaken.warn(t.flags)
		t.present.warn(t.flags)
		if compared.renamed > 0 && t.flags.RemovedAnew {
			say("%s, because the log has erased or deleted the originals", words.Plural(compared.renamed, "event gets a new id", "events get new ids"))
		}
		if compared.uncertain > 0 {
			say("warning: %s the id of a deleted event, which a dry run cannot compare. The import fails at such a line if that event was different or part of a larger append",
				words.Plural(compared.uncertain, "line has", "lines have"))
		}
		allAreNew := compared.news == t.events && compared.news > 0
		if m := t.file.flags.Table.mapping; m != nil && m.commonTag() == "" && allAreNew {
			say("with a tag for all events, such as --map tag=import:orders, 'cairn erase --tag' can later erase the imported data")
		}
	}
}
