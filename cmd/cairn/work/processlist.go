package work

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
)

func newProcessList(a *cli.App) *cobra.Command {
	onlyParked := false
	recorded := ""
	var finished finishedFlags
	cmd := &cobra.Command{
		Use:   "list [NAME]",
		Short: "List active workflows and what they are waiting for",
		Long: `List the workflows that have not finished, with the time of their last state change, their latest
steps and what they are waiting for. Parked workflows come first, with the reason. A cancelled
workflow is marked as such until it finishes. 'cairn read' shows the full history of a workflow, even
after it has finished: for the fulfil workflow of order:71, run 'cairn read fulfil-71'.

Without a name, list the workflows that require manual intervention, across all definitions. A
note names each definition whose workflows are being retried, or have had no worker for a minute.
With --finished, --outcome, --since or --until, list finished workflows instead.

Before or after a rollback, --recorded finds the workflows that the old code will not match:
name a marker, step, wait or compensation that only the new code has.`,
		Example: `  cairn workflow list
  cairn workflow list fulfil
  cairn workflow list fulfil --parked
  cairn workflow list fulfil --recorded bonus
  cairn workflow list fulfil --outcome failed --since 2026-01-31
  cairn workflow list fulfil --output json | jq -r 'select(.waiting.until < "2026-02") | .process'`,
		Args: cli.RangeArgs(0, 1, "at most one workflow name"),
	}
	cmd.Flags().BoolVar(&onlyParked, "parked", false, "only workflows that require manual intervention")
	cmd.Flags().StringVar(&recorded, "recorded", "", "only workflows that have recorded this marker, step, wait or compensation")
	cli.RequireValues(cmd.Flags(), "recorded")
	finished.register(cmd)
	a.FullFlag(cmd)
	cmd.RunE = a.Connected(func(ctx context.Context, c *client.Client, args []string) error {
		if recorded != "" && (len(args) == 0 || finished != (finishedFlags{})) {
			return cli.Usagef(cmd, "--recorded requires a workflow name, and applies only to unfinished workflows")
		}
		if finished != (finishedFlags{}) {
			if onlyParked || len(args) == 0 {
				return cli.Usagef(cmd, "to list finished workflows, give a workflow name and omit --parked")
			}
			return finished.list(ctx, a, cmd, c, args[0])
		}

		l, err := newProcessLister(ctx, c)
		if err != nil {
			return err
		}
		l.onlyStuck = onlyParked || len(args) == 0
		defer func() {
			if a.Text() && !onlyParked {
				cli.PrintEach(a.Stderr, "delayed, but not parked:", l.backlogs, func(note string) string { return note })
			}
		}()
		if len(args) == 0 {
			t := a.NewTable(namedProcessTitles()...)
			return cli.AddAll(t, l.needingPerson(ctx), func(f *processForm) { addNamedProcess(t, f) })
		}
		all, err := l.named(ctx, args[0])
		if err != nil {
			return err
		}
		if recorded != "" {
			all = withRecorded(ctx, c, all, recorded)
		}
		t := a.NewTable(namedProcessTitles()[1:]...)
		return cli.AddAll(t, all, func(f *processForm) { t.Add(f, f.cells()...) })
	})
	return cmd
}

// named returns the instances of one workflow definition, even if its consumer group was deleted.
func (l *processLister) named(ctx context.Context, name string) (iter.Seq2[*processForm, error], error) {
	p, err := processesOf(ctx, l.client, name)
	if err == nil {
		// A workflow has no row until a worker has begun it, so the list alone can be empty while start events wait.
		if reason := p.whyUndelivered(); reason != "" {
			l.backlogs = append(l.backlogs, words.Printable(name)+": "+reason)
		}
		if !l.onlyStuck {
			err = p.readArrivals(ctx)
		}
		return l.all(ctx, p), err
	}

	// An instance without a group shows that the workflow exists, so look at the first one only.
	for _, listErr := range l.withoutGroup(ctx, name) {
		return l.withoutGroup(ctx, name), listErr
	}
	return nil, err
}

// processLister lists workflow instances, combining their projection rows with consumer group and timer state.
// An instance is one run of a workflow, identified by a tag such as order:71. It is parked if its consumer group has
// set one of its events aside until an operator retries it.
type processLister struct {
	client    *client.Client
	onlyStuck bool            // list only instances that require manual intervention
	now       time.Time       // current time on the cluster's clock
	erasure   time.Time       // time of the latest erasure; zero if there is none or the token cannot read it
	timers    map[string]bool // pending timers by ID, false if their events were erased; nil until loaded
	backlogs  []string        // notes on what delays the definitions that everywhere or named has visited
}

func newProcessLister(ctx context.Context, c *client.Client) (*processLister, error) {
	s, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	l := &processLister{client: c, now: cmp.Or(s.Time, time.Now())} // older nodes do not report their time
	e, err := lastOfStream(ctx, c, event.StreamErasures)
	if e != nil {
		l.erasure = time.Unix(0, e.Time)
	}
	return l, unlessForbidden(err)
}

func unlessForbidden(err error) error {
	if cli.IsForbidden(err) {
		return nil
	}
	return err
}

// needingPerson yields the instances of all definitions, including those without a consumer group. The caller sets
// onlyStuck to restrict them to those that require manual intervention.
func (l *processLister) needingPerson(ctx context.Context) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		var errs []error
		withGroup := l.everywhere(ctx, func(*client.Group) bool { return true })
		for _, instances := range []iter.Seq2[*processForm, error]{withGroup, l.withoutGroup(ctx, "")} {
			for instance, err := range instances {
				if err != nil {
					errs = append(errs, err)
				} else if !yield(instance, nil) {
					return
				}
			}
		}
		if len(errs) > 0 {
			yield(nil, errors.Join(errs...))
		}
	}
}

// everywhere yields the instances of every definition whose consumer group satisfies wanted. Errors are yielded last,
// so that one failing definition does not hide the others.
func (l *processLister) everywhere(ctx context.Context, wanted func(*client.Group) bool) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		var errs []error
		for g, err := range l.client.Groups(ctx) {
			if err != nil {
				errs = append(errs, err)
				continue
			}
			if !isOfProcesses(&g) || !wanted(&g) {
				continue
			}

			p, err := readProcesses(ctx, l.client, &g)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			if note := p.backlog(); note != "" {
				l.backlogs = append(l.backlogs, note)
			}
			for instance, err := range l.all(ctx, p) {
				if err != nil {
					errs = append(errs, err)
					break
				}
				if !yield(instance, nil) {
					return
				}
			}
		}
		if len(errs) > 0 {
			yield(nil, errors.Join(errs...))
		}
	}
}

// all yields the unfinished instances of a definition, parked ones first.
func (l *processLister) all(ctx context.Context, p *processes) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		if err := p.readCancellations(ctx); err != nil {
			yield(nil, err)
			return
		}

		rowless := map[string]bool{} // tags of instances not listed yet, which may have no projection row
		for tag := range p.delays {
			rowless[tag] = true
		}
		for tag := range p.cancelled {
			rowless[tag] = true
		}

		for _, tag := range slices.Sorted(maps.Keys(p.parked)) {
			instance := &processForm{Name: p.name, Parked: new(p.parked[tag])}
			var err error
			if tag != "" { // a parked event without a tag belongs to no instance
				instance, err = p.find(ctx, tag)
			}
			if !yield(instance, err) {
				return
			}
			delete(rowless, tag)
		}
		if l.onlyStuck && l.erasure.IsZero() { // without an erasure, no instance can have lost its timer
			return
		}

		mayWaitForRows := !l.onlyStuck && p.mayWaitForRows(ctx)
		for row, err := range p.Rows(ctx, p.name, client.RowsOptions{}) {
			switch {
			case client.IsNotFound(err) && l.onlyStuck: // workflows can run without the projection that lists them
				return
			case client.IsNotFound(err):
				yield(nil, errNoList(p.name))
				return
			case err != nil:
				yield(nil, cli.ExplainProjection(p.name, err))
				return
			}

			tag := p.key + strings.TrimPrefix(row.Key, p.name+"-")
			if _, listed := p.parked[tag]; listed {
				continue
			}
			instance, err := p.form(tag, &row)
			if err == nil && instance.Waiting != nil {
				instance.Received = p.received(instance, row.Position)
				err = l.addTime(ctx, instance)
			}
			if err == nil && mayWaitForRows && instance.Waiting != nil && len(instance.Waiting.For) == 0 {
				err = p.addRow(ctx, instance)
			}
			isShown := err != nil || !l.onlyStuck || instance.LostTimer
			if isShown && !yield(instance, err) {
				return
			}
			delete(rowless, tag)
		}
		if l.onlyStuck {
			return
		}

		delete(rowless, "") // a delayed event without a tag belongs to no instance
		for _, tag := range slices.Sorted(maps.Keys(rowless)) {
			last, err := lastOfStream(ctx, p.Client, p.stream(tag))
			if last != nil && last.Type == p.name+".Ended" {
				continue
			}
			instance, _ := p.form(tag, nil) // an instance has no row before its first step
			if !yield(instance, err) {
				return
			}
		}
	}
}

// readCancellations loads the cancelled instances. It loads none if the node predates the route or the token lacks
// permission.
func (p *processes) readCancellations(ctx context.Context) error {
	all, err := p.ProcessCancellations(ctx, p.name)
	if client.IsNotFound(err) {
		return nil
	}
	p.cancelled = map[string]*api.ProcessCancellation{}
	for i := range all {
		p.cancelled[all[i].Process] = &all[i]
	}
	return unlessForbidden(err)
}

// addTime sets f.Overdue if the wait's deadline has passed, and f.LostTimer if its timer was erased and will never
// fire.
func (l *processLister) addTime(ctx context.Context, f *processForm) (err error) {
	if until := f.Waiting.Until; until != nil {
		f.Overdue = until.Before(l.now)
		if !f.Since.After(l.erasure) {
			f.LostTimer, err = l.isErased(ctx, f.Waiting.timer())
		}
	}
	return unlessForbidden(err)
}

// mayWaitForRows returns false if no instance has ever waited on a projection row, which saves one request per waiting
// instance.
func (p *processes) mayWaitForRows(ctx context.Context) bool {
	q := event.Query{Items: []event.QueryItem{{Types: []string{p.name + ".Waiting"}, Tags: []string{process.RowTag}}}}
	for range p.AllOfQuery(ctx, q, client.ReadOptions{Limit: 1}) {
		return true // also on an error, because the token may be restricted to the instances' streams
	}
	return false
}

// addRow sets the projection row that an instance is waiting on, if any. It is recorded only in the instance's last
// event.
func (p *processes) addRow(ctx context.Context, f *processForm) error {
	last, err := lastOfStream(ctx, p.Client, f.Stream)
	var meta struct {
		Row *api.ProcessRow `json:"row"`
	}
	if last != nil && last.Type == p.name+".Waiting" && json.Unmarshal(last.Meta, &meta) == nil {
		f.Waiting.Row = meta.Row
	}
	return unlessForbidden(err)
}

// isErased reports whether a timer was erased before it fired. It caches the list of pending timers to avoid one
// request per timer.
func (l *processLister) isErased(ctx context.Context, id string) (bool, error) {
	if l.timers == nil {
		l.timers = map[string]bool{}
		for t, err := range l.client.Timers(ctx) {
			if err != nil {
				l.erasure = time.Time{} // stop checking: a token that cannot list timers cannot see erased ones either
				return false, err
			}
			l.timers[t.ID] = len(t.Events) > 0
		}
	}

	if hasEvents, isPending := l.timers[id]; isPending {
		return !hasEvents, nil
	}
	t, err := l.client.Timer(ctx, id)
	if client.IsNotFound(err) {
		return false, nil
	}
	return t.State == api.TimerErased, err
}

// shownSteps is the number of recent steps shown in the table.
const shownSteps = 3

func namedProcessTitles() []string {
	return []string{"NAME", "WORKFLOW", "SINCE", "STEPS", "LAST STEPS", "NOW"}
}

// addNamedProcess adds a table row for an instance, starting with the name of its definition.
func addNamedProcess(t *cli.Table, f *processForm) { t.Add(f, append([]any{f.Name}, f.cells()...)...) }

// cells returns the table cells for an instance, except for the name of its definition.
func (f *processForm) cells() []any {
	since := "-"
	steps := 0
	lastSteps := "-"
	if s := f.processState; s != nil {
		since = s.Since.UTC().Format(time.RFC3339)
		steps = s.Steps
		if len(s.Did) > 0 {
			lastSteps = strings.Join(s.Did[max(0, len(s.Did)-shownSteps):], ", ")
		}
	}
	return []any{cli.Styled(cmp.Or(f.Process, "-"), cli.Cyan), cli.Styled(since, cli.Dim), steps, lastSteps, f.now()}
}

// now returns the table cell that describes an instance's current status, including any cancellation.
func (f *processForm) now() cli.Cell {
	if f.Cancelled == nil {
		return f.doing()
	}
	cancelled := "cancelled (" + words.OneLine(f.Cancelled.Reason) + "), and "
	if f.Parked == nil && f.Delayed == nil {
		return cli.Styled(cancelled+"a worker has yet to undo its steps", cli.Yellow)
	}
	now := f.doing()
	return cli.Styled(fmt.Sprint(cancelled, now.Value), now.Style)
}

func (f *processForm) doing() cli.Cell {
	state := f.processState
	switch {
	case f.NoGroup:
		return cli.Styled("needs intervention: no group delivers its events. Start a worker, or run 'cairn workflow define'", cli.Red)
	case f.Parked != nil:
		return cli.Styled("needs intervention: "+words.OneLine(parkedReason(f.Parked)), cli.Red)
	case f.Delayed != nil:
		return cli.Styled(fmt.Sprintf("next retry at %s: %s", f.Delayed.Until.UTC().Format(time.RFC3339), words.OneLine(cmp.Or(f.Delayed.Reason, "-"))), cli.Yellow)
	case f.Received != "":
		return cli.Styled("has received "+f.Received+", which no worker has handled yet", cli.Yellow)
	case state == nil || state.Waiting == nil:
		return cli.Styled("running", cli.Green)
	}

	text := "waits"
	if row := state.Waiting.Row; row != nil {
		text += fmt.Sprintf(" for %s of %s to have %s", row.Key, row.Projection, words.OneLine(row.Where))
	} else if len(state.Waiting.For) > 0 {
		text += " for " + strings.Join(state.Waiting.For, " or ")
	}
	if state.Waiting.Until != nil {
		text += " until " + state.Waiting.Until.UTC().Format(time.RFC3339)
	}
	switch {
	case f.LostTimer:
		return cli.Styled("needs intervention: it "+text+", and its timer was erased. 'cairn workflow wake' ends the wait", cli.Red)
	case f.Overdue:
		return cli.Styled(text+", which is past", cli.Yellow)
	}
	return cli.Styled(text, cli.Plain)
}
