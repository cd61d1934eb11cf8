package importer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
)

// An export lists a workflow's start event before its history. If a worker receives the imported start event first, it runs
// the recorded steps again. Unless the events are marked as history, the workflow's consumer group must therefore deliver nothing
// until the import is complete. It then finds that the workflow has ended, and acknowledges its events.

// workflowCheck finds the histories in the input that would reach the cluster too late. It is not safe for concurrent use.
type workflowCheck struct {
	existing *existingEvents // only byIDOrDeleted is called

	active  []*consumer // workflow definitions whose consumer groups deliver events
	isBlind bool        // the token may not list all groups, so there may be more

	woken     counts          // events so far that a workflow may receive: by tag, and by tag and history stream
	workflows map[string]bool // the names of the definitions whose streams are histories
	safe      map[string]bool // those whose groups are paused or absent
	refused   map[string]bool // those with a late history; false if the token may not see the group
}

// newWorkflowCheck returns nil if no workflow can receive an imported event, if --workflows-paused says so, or if --map builds the events.
func (im *importer) newWorkflowCheck() *workflowCheck {
	if im.flags.History || im.flags.WorkflowsPaused || im.flags.Table.mapping != nil {
		return nil
	}
	w := &workflowCheck{existing: &im.existing, isBlind: im.effects.isBlind, workflows: map[string]bool{}, safe: map[string]bool{}, refused: map[string]bool{}}
	for _, c := range im.effects.consumers {
		if c.runsWorkflows() {
			w.active = append(w.active, c)
			w.workflows[c.Group] = true
		}
	}
	if len(w.active) == 0 && !w.isBlind {
		return nil
	}
	return w
}

// mayWake reports whether the cluster may deliver e to a workflow as soon as it is appended.
func (w *workflowCheck) mayWake(e *event.Event) bool {
	receives := func(c *consumer) bool { return c.definition.Delivers(e) && len(c.workflow.Tags(e)) > 0 }
	return !e.History && len(e.Tags) > 0 && (w.isBlind || slices.ContainsFunc(w.active, receives))
}

// isNew reports whether the import would append p.
func (w *workflowCheck) isNew(ctx context.Context, p *parsed) (bool, error) {
	if p.newID {
		return true, nil
	}
	stored, isDeleted, err := w.existing.byIDOrDeleted(ctx, &p.event)
	if cli.IsForbidden(err) {
		return true, nil
	}
	return stored == nil && !isDeleted, err
}

// add checks the next valid line. isSkipped is true for a line that precedes --from-line.
func (w *workflowCheck) add(ctx context.Context, p *parsed, isSkipped bool) error {
	e := &p.event
	name := event.Category(e.Stream)
	if isWorkflowEvent(e, process.TypeBegun) || isWorkflowEvent(e, process.TypeEnded) {
		w.workflows[name] = true
	}

	isLate := false
	mayWake := w.mayWake(e)
	for _, tag := range e.Tags {
		_, id, _ := strings.Cut(tag, ":")
		isHistory := w.workflows[name] && e.Stream == name+"-"+id
		if isHistory { // a step's event may wake another workflow with the same tag, but does not precede its own history
			isLate = isLate || w.woken.get(keyOf(tag)) > w.woken.get(keyOf(tag, e.Stream))
		}
		if mayWake {
			w.woken.add(keyOf(tag), 1)
		}
		if mayWake && isHistory {
			w.woken.add(keyOf(tag, e.Stream), 1)
		}
	}
	_, isRefused := w.refused[name]
	if !isLate || isSkipped || isRefused || w.safe[name] || w.woken.err != nil {
		return w.woken.err
	}
	if isNew, err := w.isNew(ctx, p); err != nil || !isNew {
		return err
	}
	return w.checkGroup(ctx, name)
}

// checkGroup decides whether the cluster can take a late history of the named workflow definition.
func (w *workflowCheck) checkGroup(ctx context.Context, name string) error {
	g, err := w.existing.c.Group(ctx, name)
	switch {
	case event.CheckName(name) != nil || client.IsNotFound(err):
		w.safe[name] = true
		return nil
	case cli.IsForbidden(err):
		w.refused[name] = false
		return nil
	case err != nil:
		return err
	}
	c, err := newConsumer(&g)
	if err != nil || !c.runsWorkflows() {
		w.safe[name] = true
	} else {
		w.refused[name] = true
	}
	return err
}

// refusal returns an error with the next step if the lines so far include a late history.
func (w *workflowCheck) refusal() error {
	if len(w.refused) == 0 {
		return nil
	}
	return &lateHistoryError{refused: maps.Clone(w.refused)}
}

// lateHistoryError stops an import whose input has histories that workers would not find in time.
type lateHistoryError struct {
	refused  map[string]bool // as in workflowCheck
	hasWoken bool            // the import has already appended events that a workflow may have received
}

func (e *lateHistoryError) Error() string {
	names := slices.Sorted(maps.Keys(e.refused))
	var pause, resume, list []string
	token := ""
	for _, name := range names {
		pause = append(pause, "'cairn group pause "+name+"'")
		resume = append(resume, "'cairn group resume "+name+"'")
		list = append(list, "'cairn read --category "+name+"'")
		if !e.refused[name] {
			token = " with --workflows-paused or with a token that may read all streams, because this one cannot see whether a group is paused"
		}
	}
	if e.hasWoken {
		return fmt.Sprintf("the input has histories of the workflow %s, but earlier lines were already imported, so workers may have run recorded steps again: "+
			"run %s now, look for repeated steps with %s and correct their effects, repeat the import%s, and run %s only when it is complete",
			strings.Join(names, " and "), strings.Join(pause, " and "), strings.Join(list, " and "), token, strings.Join(resume, " and "))
	}
	return fmt.Sprintf("the input has histories of the workflow %s, whose workers would run the recorded steps again: add --history. "+
		"Before cluster version 12, run %s, repeat the import%s, and run %s only when it is complete",
		strings.Join(names, " and "), strings.Join(pause, " and "), token, strings.Join(resume, " and "))
}

// checkWorkflows reads a file from its beginning, and returns an error if importing it could run workflow steps again.
// ids is the result of comparing the file with the log, or nil.
func (im *importer) checkWorkflows(ctx context.Context, regular *os.File, ids *newIDs) error {
	w := im.newWorkflowCheck()
	if w == nil {
		return nil
	}
	defer func() { _ = w.woken.close() }() // a failure only leaves temporary files behind
	if _, err := regular.Seek(0, io.SeekStart); err != nil {
		return err
	}
	from := im.flags.From
	err := im.preview(ctx, regular, func(p *parsed) (err error) {
		if p.err != nil { // the final pass reports it
			return nil
		}
		// --erased-anew alone repeats no step, because the erased history is still in the workflow's stream.
		if im.flags.RemovedAnew {
			if p.event.ID, err = ids.idOf(&p.event); err != nil {
				return err
			}
		}
		return w.add(ctx, p, p.line < from)
	})
	im.bar.Clear()
	return cmp.Or(err, w.refusal())
}

// isWorkflowEvent reports whether e is in a workflow's history, and has an internal type such as process.TypeBegun.
func isWorkflowEvent(e *event.Event, typ string) bool {
	name, hasSuffix := strings.CutSuffix(e.Type, "."+typ)
	return hasSuffix && strings.HasPrefix(e.Stream, name+"-")
}

// isWorkflowSignal reports whether e is in the stream that all workflows of a definition share.
func isWorkflowSignal(e *event.Event) bool {
	return e.Type == e.Stream+"."+process.TypeWoken || e.Type == e.Stream+"."+process.TypeIgnored
}

// checkNotRunning returns a rejection if e begins the history of a past workflow in the stream of one that is running in this
// log. The imported events would end that workflow without its remaining steps.
func (s *existingEvents) checkNotRunning(ctx context.Context, e *event.Event) error {
	if !e.History || !isWorkflowEvent(e, process.TypeBegun) {
		return nil
	}
	page, err := s.c.ReadStream(ctx, e.Stream, client.ReadOptions{Descending: true, Limit: 1, Raw: true})
	if client.IsNotFound(err) || cli.IsForbidden(err) {
		return nil
	}
	if err != nil || len(page.Events) == 0 {
		return err
	}
	if last := &page.Events[0]; last.History || isWorkflowEvent(last, process.TypeEnded) {
		return nil
	}
	stored, isDeleted, err := s.byIDOrDeleted(ctx, e)
	if err != nil || stored != nil || isDeleted {
		return err
	}
	return rejection{fmt.Errorf("stream %q belongs to a running workflow, which the imported history would replace: leave that stream out, or let the workflow finish", e.Stream)}
}

// unfinishedWorkflows holds the streams of the workflows that have begun in the input, and have not ended there.
type unfinishedWorkflows map[string]bool

func (u *unfinishedWorkflows) add(e *event.Event) {
	switch {
	case isWorkflowEvent(e, process.TypeEnded):
		delete(*u, e.Stream)
	case !isWorkflowEvent(e, process.TypeBegun):
	case *u == nil:
		*u = unfinishedWorkflows{e.Stream: true}
	default:
		(*u)[e.Stream] = true
	}
}

func (u unfinishedWorkflows) print(f *Options) {
	if len(u) == 0 || f.Print {
		return
	}
	example := slices.Min(slices.Collect(maps.Keys(u)))
	f.Table.Note(fmt.Sprintf("warning: the input has %s, such as %s. A workflow cannot continue in another log: finish it in the source, and end its copy with 'cairn workflow end'",
		words.Counted(len(u), "unfinished workflow"), words.Printable(example)))
}
