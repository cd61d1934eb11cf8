package events

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

func NewTrace(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trace CORRELATION-ID",
		Short: "Show the causation tree for a correlation ID",
		Long: `Show the events that share a correlation ID as a tree. An event's children are the events
whose causation ID is its ID. AFTER is the time since the first event.

If a worker or a workflow handles an event that has no correlation ID, it uses that event's ID
instead. The tree then starts with that event.

Compensating events are marked with the event that they compensate. If an event's cause has
a different correlation ID or none, the event starts a new tree and is marked with its cause.
If several events match a causation ID, the latest one before the effect is used.

If the token may not read all streams, the trace has the events of those that it may read.

In a pipe, the events are printed in tree order, each with "depth" (from 0) and, if the cause
is in the tree, "cause_position".`,
		Example: `  cairn trace order-7
  cairn trace 0198c5b2-7f3a-7c11-9d0e-2f4b6a8c1e35 --full
  cairn trace order-7 --output json | jq 'select(.depth == 1)'`,
		Args: cli.RangeArgs(1, 1, "one correlation id"),
		RunE: a.Connected(func(ctx context.Context, c *client.Client, args []string) error { return trace(ctx, a, c, args[0]) }),
	}
	a.FullFlag(cmd)
	return cmd
}

func trace(ctx context.Context, a *cli.App, c *client.Client, id string) error {
	events, err := correlated(ctx, c, event.Filter{CorrelationID: id})
	if cli.IsForbidden(err) {
		fmt.Fprintln(a.Stderr, "cairn: note: the trace covers only the streams that the token may read")
		events, err = readableCorrelated(ctx, c, id)
	}
	if err != nil {
		return err
	}
	if len(events) == 0 {
		return fmt.Errorf("no event has the correlation id %q", id)
	}
	first, err := startOf(ctx, c, id, events)
	if err != nil {
		return err
	}
	if first != nil {
		place, _ := slices.BinarySearchFunc(events, first.Position, func(e event.Event, p uint64) int { return cmp.Compare(e.Position, p) })
		events = slices.Insert(events, place, *first)
	}
	lines := traced(events)
	if a.Text() {
		return drawTrace(a, lines)
	}
	w := bufio.NewWriter(a.Stdout)
	for _, line := range lines {
		fmt.Fprintf(w, `{"depth":%d`, line.depth)
		if line.parent != nil {
			fmt.Fprintf(w, `,"cause_position":%d`, line.parent.event.Position)
		}
		fmt.Fprintf(w, ",%s\n", event.AppendJSON(nil, line.event)[1:]) // the event's members, without its opening brace
	}
	return w.Flush() // returns the first write error
}

// correlated returns the events that match f. A read of one stream has no filter, so it is applied here too.
func correlated(ctx context.Context, c *client.Client, f event.Filter) (events []event.Event, _ error) {
	all := c.AllEvents(ctx, f, client.ReadOptions{})
	if f.Stream != "" {
		all = c.AllOfStream(ctx, f.Stream, client.ReadOptions{})
	}
	for e, err := range all {
		if err != nil {
			return nil, err
		}
		if e.CorrelationID == f.CorrelationID {
			events = append(events, e)
		}
	}
	return events, nil
}

// readableCorrelated returns the events with a correlation ID in the streams that the token may read, in log order.
func readableCorrelated(ctx context.Context, c *client.Client, id string) (events []event.Event, _ error) {
	me, err := c.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}
	for _, pattern := range me.Rights.Read {
		f := event.Filter{CorrelationID: id}
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		category, rest, hasDash := strings.Cut(pattern, "-")
		switch {
		case event.IsSystem(pattern):
			continue
		case hasDash && rest == "*" && category != "": // order-* also matches the stream order
			f.Category = category
		case isPrefix:
			f.StreamPrefix = prefix
		default:
			f.Stream = pattern
		}
		found, err := correlated(ctx, c, f)
		if err != nil && !client.IsNotFound(err) {
			return nil, err
		}
		events = append(events, found...)
	}
	slices.SortFunc(events, func(a, b event.Event) int { return cmp.Compare(a.Position, b.Position) })
	return slices.CompactFunc(events, func(a, b event.Event) bool { return a.Position == b.Position }), nil // patterns may overlap
}

// startOf returns the event that has the correlation ID as its own ID but is not among events, or nil. Workers and workflows
// use the ID of an event that has no correlation ID. IDs are indexed only by stream, so it looks at the deliveries that the
// first direct effects have acknowledged, in their streams and those that they decided on, and finally among the events that
// precede the first one.
func startOf(ctx context.Context, c *client.Client, id string, events []event.Event) (*event.Event, error) {
	if slices.ContainsFunc(events, func(e event.Event) bool { return e.ID == id }) {
		return nil, nil
	}
	var lookups []func() (event.Event, error)
	var first *event.Event
	for i := range events {
		effect := &events[i]
		if effect.CausationID != id {
			continue
		}
		first = cmp.Or(first, effect)
		for _, s := range effect.Settles {
			lookups = append(lookups, func() (event.Event, error) { return c.Event(ctx, s.Position) })
		}
		for _, stream := range relatedStreams(effect) {
			lookups = append(lookups, func() (event.Event, error) { return c.EventByID(ctx, stream, id, client.ReadOptions{}) })
		}
	}
	if first == nil {
		return nil, nil
	}

	const maxLookups = 32
	lookups = append(lookups[:min(len(lookups), maxLookups)], func() (event.Event, error) { return recentCause(ctx, c, first) })
	for _, lookup := range lookups {
		e, err := lookup()
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status < http.StatusInternalServerError {
			continue // it does not exist, was deleted, or is not readable with this token
		}
		if err != nil || e.ID == id {
			return &e, err
		}
	}
	return nil, nil
}

// relatedStreams returns the stream of e, followed by the other streams that its author decided on.
func relatedStreams(e *event.Event) []string {
	var meta struct {
		DecidedOn struct {
			Streams []string `json:"streams"`
		} `json:"decided_on"`
	}
	_ = json.Unmarshal(e.Meta, &meta) // metadata of another form names no streams
	others := slices.DeleteFunc(meta.DecidedOn.Streams, func(s string) bool { return s == e.Stream || event.CheckStreamName(s) != nil })
	return append([]string{e.Stream}, others...)
}

// recentCause searches one page of the events before an effect for a cause without a correlation ID. It returns the zero event
// if there is none.
func recentCause(ctx context.Context, c *client.Client, effect *event.Event) (event.Event, error) {
	page, err := c.Events(ctx, event.Filter{}, client.ReadOptions{AtPosition: effect.Position, Descending: true, Limit: 1000, Preview: 1})
	for i := range page.Events {
		if e := &page.Events[i]; e.ID == effect.CausationID && e.CorrelationID == "" {
			return c.Event(ctx, e.Position)
		}
	}
	return event.Event{}, err
}

// traceLine is an event and its place in the tree.
type traceLine struct {
	event   *event.Event
	parent  *traceLine   // the causing event, or nil if it is not in the tree
	effects []*traceLine // events caused by this one, in log order
	depth   int
	last    bool // true if this is the last child of its parent
}

// traced builds the causation tree from events in log order and returns it in depth-first order. Only an earlier event
// is accepted as a cause, so there are no cycles.
func traced(events []event.Event) []*traceLine {
	latest := make(map[string]*traceLine) // most recent event with each ID
	var roots []*traceLine
	for i := range events {
		line := &traceLine{event: &events[i]}
		line.parent = latest[line.event.CausationID]
		if line.parent != nil {
			line.parent.effects = append(line.parent.effects, line)
			line.depth = line.parent.depth + 1
		} else {
			roots = append(roots, line)
		}
		latest[line.event.ID] = line
		if id := cloudEventID(line.event); id != "" { // other CloudEvents refer to their cause by this ID
			latest[id] = line
		}
	}
	return appendTree(make([]*traceLine, 0, len(events)), roots)
}

// appendTree appends events, each followed by its effects.
func appendTree(ordered, lines []*traceLine) []*traceLine {
	for i, line := range lines {
		line.last = i == len(lines)-1
		ordered = appendTree(append(ordered, line), line.effects)
	}
	return ordered
}

// cloudEventID returns an event's original CloudEvent ID, or "" if it was not a CloudEvent. Its ID in the log differs,
// because that also covers the source.
func cloudEventID(e *event.Event) string {
	var meta struct {
		CloudEvent struct {
			ID string `json:"id"`
		} `json:"cloudevent"`
	}
	if len(e.Meta) == 0 || json.Unmarshal(e.Meta, &meta) != nil {
		return ""
	}
	return meta.CloudEvent.ID
}

func drawTrace(a *cli.App, lines []*traceLine) error {
	t := a.NewTable("EVENT", "STREAM", "VERSION", "POSITION", "TIME", "AFTER", "DATA")
	start := lines[0].event.Time // the first root is the first event
	for _, line := range lines {
		e := line.event
		t.Row(cli.Styled(line.branch()+e.Type+line.note(), cli.Bold), cli.Styled(e.Stream, cli.Cyan), e.Version,
			cli.Styled(e.Position, cli.Dim), cli.Styled(event.FormatTime(e.Time), cli.Dim),
			cli.Amount("+"+elapsed(time.Duration(e.Time-start))), cli.EventText(e))
	}
	return t.Flush()
}

// elapsed formats a duration with about three digits.
func elapsed(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return d.Round(time.Microsecond).String()
	case d < time.Second:
		return d.Round(100 * time.Microsecond).String()
	}
	return d.Round(time.Millisecond).String()
}

// branchLevels is the depth to which branches are drawn. Deeper lines show their depth as a number.
const branchLevels = 24

// branch returns the tree-drawing prefix of an event's line.
func (l *traceLine) branch() string {
	if l.depth == 0 {
		return ""
	}
	if l.depth > branchLevels {
		return strings.Repeat("  ", branchLevels) + fmt.Sprintf("(%d) ", l.depth)
	}
	parts := make([]string, l.depth)
	parts[l.depth-1] = "├─ "
	if l.last {
		parts[l.depth-1] = "└─ "
	}
	for above := l.parent; above.depth > 0; above = above.parent {
		parts[above.depth-1] = "│  "
		if above.last {
			parts[above.depth-1] = "   "
		}
	}
	return strings.Join(parts, "")
}

// note returns an event's annotations: the event that it compensates, its cause if that is not in the tree, and its
// author.
func (l *traceLine) note() string {
	var note string
	if l.event.Compensates != "" {
		note = fmt.Sprintf(" (compensates %s)", l.event.Compensates)
	}
	if l.parent == nil && l.event.CausationID != "" {
		note += fmt.Sprintf(" (caused by %s, not found before it)", l.event.CausationID)
	}
	note += cli.ByText(l.event.By)
	return note
}
