package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/fold"
	"cairn/internal/jsondiff"
)

// Projections apply history like any other event, so it can change the rows from which guards and waiting workflows decide now:
// an old LoanReturned marks a book as available that is lent today. That is intended for a total, so an import only warns.

const (
	maxUnfollowed      = 1024    // appended events that wait for followAppended
	maxUnfollowedBytes = 8 << 20 // their total size
	maxFindingExamples = 5
	// examinedWriters is the number of a row's newest events among which presentCheck looks for a live one.
	examinedWriters = 100
)

// presentCheck finds what a file's history does to the present. A dry run and a real import both apply the events to the rows of
// a rehearsal, so that they report the same, whatever else is appended meanwhile. It is not safe for concurrent use.
type presentCheck struct {
	rehearsal *rehearsal         // nil until an event is history
	position  uint64             // the position as of which waits was read
	waits     map[string]rowWait // the last wait for a row in each workflow's stream
	err       error              // why the findings are incomplete

	unfollowed      []event.Event // events of a real import that the rehearsal has not applied yet
	unfollowedBytes int
	isStopped       bool // the rehearsal of a real import has failed

	changedRows []finding // by projection, the rows with guards that live events wrote and that the history changes
	waiting     []finding // by workflow, the instances that wait for a row to which history applies
}

// rowWait is an event with which a workflow began to wait for a row.
type rowWait struct {
	row      rowName
	workflow string
	version  uint64
}

// finding counts the affected rows of a projection, or the affected instances of a workflow.
type finding struct {
	Name     string   `json:"name"`
	Count    int      `json:"count"`
	Examples []string `json:"examples"`
}

// addFinding counts an example under a name. Calls must be sorted by name.
func addFinding(all []finding, name, example string) []finding {
	if len(all) == 0 || all[len(all)-1].Name != name {
		all = append(all, finding{Name: name})
	}
	last := &all[len(all)-1]
	last.Count++
	if last.Count <= maxFindingExamples {
		last.Examples = append(last.Examples, example)
	}
	return all
}

// begin starts the check, unless it has begun. It makes r copy the rows for which workflows have waited up to a position.
func (k *presentCheck) begin(ctx context.Context, r *rehearsal, x *effects, position uint64) {
	if k.rehearsal != nil {
		return
	}
	k.rehearsal = r
	k.position = position
	k.waits = map[string]rowWait{}
	workflows := map[string]*process.Group{}
	for _, c := range x.consumers {
		if c.workflow != nil {
			workflows[c.Group] = c.workflow
		}
	}
	if len(workflows) == 0 {
		return
	}

	tagged := event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{process.RowTag}}}}}
	for e, err := range r.c.AllEvents(ctx, tagged, client.ReadOptions{AtPosition: position, Raw: true}) {
		if err != nil {
			k.err = fmt.Errorf("list the waiting workflows: %w", err)
			return
		}
		workflow := workflows[event.Category(e.Stream)]
		if workflow == nil {
			continue
		}
		row, _ := process.RowWait(workflow, &e)
		if row == nil || r.catalog.Newest(row.Projection) == nil {
			continue
		}
		name := rowName{r.catalog.Newest(row.Projection), row.Key}
		k.waits[e.Stream] = rowWait{row: name, workflow: workflow.Name, version: e.Version}
		r.await(name)
	}
}

// addAppended records an event that a real import has appended. Those before the first history are part of the present.
func (k *presentCheck) addAppended(e event.Event, r *client.Result) {
	hasHistory := e.History || k.rehearsal != nil || len(k.unfollowed) > 0
	if !hasHistory || k.isStopped {
		return
	}
	e.Position = r.First
	e.Version = r.Version
	setAsStored(&e, r.Time)
	k.unfollowed = append(k.unfollowed, e)
	k.unfollowedBytes += sizeOf(&e)
}

func (k *presentCheck) isFull() bool {
	return len(k.unfollowed) >= maxUnfollowed || k.unfollowedBytes >= maxUnfollowedBytes
}

// followAppended applies the recorded events to the rehearsal. A failure only ends the check, because it does not affect the appends.
func (im *importer) followAppended(ctx context.Context) {
	k := &im.present
	batch := k.unfollowed
	k.unfollowed = nil
	k.unfollowedBytes = 0
	if len(batch) == 0 {
		return
	}
	if err := im.follow(ctx, batch); err != nil {
		k.err = cmp.Or(k.err, err)
		k.isStopped = true
	}
}

func (im *importer) follow(ctx context.Context, batch []event.Event) (err error) {
	r := im.present.rehearsal
	if r == nil {
		if r, err = newRehearsal(ctx, &im.existing); err != nil {
			return err
		}
		im.present.begin(ctx, r, im.effects, batch[0].Position-1)
	}
	if len(r.folded()) == 0 {
		return nil
	}
	for i := range batch {
		if err := r.validate(&batch[i]); err != nil { // it selects the schema version
			return fmt.Errorf("the schemas have changed during the import: %w", err)
		}
	}
	if err := r.prefetch(ctx, batch); err != nil {
		return err
	}
	for i := range batch {
		if err := r.follow(ctx, &batch[i]); err != nil {
			return err
		}
	}
	return nil
}

// examine computes the findings after the last event.
func (k *presentCheck) examine(ctx context.Context) {
	if k.rehearsal != nil {
		k.err = cmp.Or(k.err, k.findChangedRows(ctx), k.findWaiting(ctx))
	}
}

func (k *presentCheck) findChangedRows(ctx context.Context) error {
	rows := k.rehearsal.rows
	var changed []rowName
	for name, row := range rows {
		if name.g.Guarding() && fold.Exists(&row.present) && row.change() != "" {
			changed = append(changed, name)
		}
	}
	slices.SortFunc(changed, func(a, b rowName) int { return cmp.Or(cmp.Compare(a.g.Name, b.g.Name), cmp.Compare(a.key, b.key)) })

	isLive := make([]bool, len(changed))
	err := concurrently(len(changed), func(i int) (err error) {
		isLive[i], err = k.hasLiveWriter(ctx, changed[i])
		return err
	})
	for i, name := range changed {
		if isLive[i] {
			k.changedRows = addFinding(k.changedRows, name.g.Name, fmt.Sprintf("row %q: %s", name.key, rows[name].change()))
		}
	}
	return err
}

// change describes how the file changes an existing row from its first history on, or returns "".
func (r *copiedRow) change() string {
	if !fold.Exists(&r.now) {
		return "deleted"
	}
	changes, err := jsondiff.OfValues(r.present.State, r.now.State)
	if err != nil {
		return "cannot be compared: " + err.Error()
	}
	return jsondiff.Excerpt(changes)
}

// hasLiveWriter reports whether a live event was applied to a row before the file's history. If all of the row's events are deleted,
// it assumes so.
func (k *presentCheck) hasLiveWriter(ctx context.Context, name rowName) (_ bool, err error) {
	r := k.rehearsal
	row := r.rows[name]
	if row.isLive {
		return true, nil
	}
	var page client.Page
	o := client.ReadOptions{AtPosition: row.present.Last, Descending: true, Limit: examinedWriters, Raw: true, Preview: 1}
	if name.g.ByStream() {
		page, err = r.c.ReadStream(ctx, name.key, o)
	} else {
		o.Projection, o.Row = name.g.Name, name.key
		page, err = r.c.Events(ctx, event.Filter{}, o)
	}
	if err != nil && !client.IsNotFound(err) && !client.IsDeleted(err) {
		return false, err
	}
	isLiveWriter := func(e event.Event) bool { return !e.History && slices.Contains(r.folding(&e), name.g) }
	return len(page.Events) == 0 || slices.ContainsFunc(page.Events, isLiveWriter), nil
}

// findWaiting counts a workflow even if its row ends as it began, because any intermediate state can end the wait.
func (k *presentCheck) findWaiting(ctx context.Context) error {
	streams := slices.DeleteFunc(slices.Collect(maps.Keys(k.waits)), func(stream string) bool {
		row := k.rehearsal.rows[k.waits[stream].row]
		return row == nil || !row.hasHistory
	})
	slices.SortFunc(streams, func(a, b string) int {
		return cmp.Or(cmp.Compare(k.waits[a].workflow, k.waits[b].workflow), cmp.Compare(a, b))
	})

	isWaiting := make([]bool, len(streams))
	err := concurrently(len(streams), func(i int) error {
		page, err := k.rehearsal.c.ReadStream(ctx, streams[i], client.ReadOptions{AtPosition: k.position, Descending: true, Limit: 1, Raw: true})
		if client.IsNotFound(err) || client.IsDeleted(err) {
			return nil
		}
		isWaiting[i] = len(page.Events) > 0 && page.Events[0].Version == k.waits[streams[i]].version // any later event ends the wait
		return err
	})
	for i, stream := range streams {
		if w := k.waits[stream]; isWaiting[i] {
			k.waiting = addFinding(k.waiting, w.workflow, fmt.Sprintf("%s, for row %q of %s", stream, w.row.key, w.row.g.Name))
		}
	}
	return err
}

func (k *presentCheck) warn(f *Options) {
	verb, remedy := "has changed", "check those rows. To keep history out of the projection, give it"
	if f.DryRun {
		verb, remedy = "would change", "keep history out of the projection with"
	}
	for _, rows := range k.changedRows {
		f.printf("warning: the history %s %s of projection %s that live events wrote, and from which its guards decide. "+
			`If the rows describe the present, %s a key such as "event.history ? null : …"%s`,
			verb, words.Counted(rows.Count, "row"), rows.Name, remedy, rows.examplesText())
	}
	for _, instances := range k.waiting {
		f.printf("warning: the history %s the awaited rows of %s of workflow %s. Each continues if its row satisfies the condition, even briefly%s",
			verb, words.Counted(instances.Count, "instance"), instances.Name, instances.examplesText())
	}
	if k.err != nil {
		f.printf("warning: cannot check all effects of the history on current rows and waiting workflows: %s", explain(k.err))
	}
}

func (f *finding) examplesText() string {
	var b strings.Builder
	b.WriteString(":")
	for _, example := range f.Examples {
		b.WriteString("\n  " + words.OneLine(example))
	}
	if more := f.Count - len(f.Examples); more > 0 {
		fmt.Fprintf(&b, "\n  and %s more", words.Thousands(more))
	}
	return b.String()
}
