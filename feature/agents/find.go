package agents

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/conversation"
)

const (
	// maxLines is the maximum number of events in a tool result.
	maxLines = 30
	// maxListed is how many bytes of an event's data a list shows.
	maxListed = 600
	// maxScanned limits the events of a stream that one call scans when filtering by type or tag.
	maxScanned = 5000
	// maxWait is the longest that a call waits for events. MCP clients time out after a minute.
	maxWait = 25 * time.Second
	// connectTimeout is how long a call waits for a node that responds.
	connectTimeout = 10 * time.Second
	// batchDelay is how long a waiting call collects further events after the first one arrives.
	batchDelay = 50 * time.Millisecond
)

type findArguments struct {
	Stream   string      `json:"stream"`
	Types    []string    `json:"types"`
	Tags     []string    `json:"tags"`
	Case     string      `json:"correlation_id"`
	After    logPosition `json:"after"`
	Before   logPosition `json:"before"`
	Wait     int         `json:"wait"`
	Position uint64      `json:"position"`
	Skip     int         `json:"skip"`
}

// selection holds the server-side and local event filters of a tool call.
type selection struct {
	filter event.Filter // server-side filter; does not filter within a single stream
	wanted event.Filter
	typed  bool // the call specifies event types
}

func selectEvents(stream string, types, tags []string, correlationID string) selection {
	f := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: types, Tags: tags}}}, CorrelationID: correlationID}
	if begin, open := strings.CutSuffix(stream, "*"); open || stream == "" {
		f.StreamPrefix = begin
		return selection{filter: f, wanted: f, typed: len(types) > 0}
	}
	if len(types)+len(tags) == 0 {
		f.Query = event.Query{} // the empty query also matches system streams
	}
	return selection{filter: event.Filter{Stream: stream}, wanted: f, typed: len(types) > 0}
}

// matches reports whether e is selected. It skips agent checkpoints without conversation text, which make up most of a
// thread, unless the call specifies their type.
func (w *selection) matches(e *event.Event) bool {
	return w.wanted.Matches(e) && (w.typed || !conversation.IsSilent(e))
}

func (b *toolset) findEvents(ctx context.Context, a findArguments) (*answer, error) {
	wait, err := waiting(a.Wait)
	switch {
	case err != nil:
		return nil, err
	case a.Position != 0:
		return b.answerEvent(ctx, a.Position, max(a.Skip, 0))
	case a.Skip != 0:
		return nil, argumentErrorf("skip requires position")
	case a.After.given && a.Before.given:
		return nil, argumentErrorf("specify after or before, not both")
	}
	types, err := b.allNames(ctx, a.Types)
	if err != nil {
		return nil, err
	}
	w := selectEvents(a.Stream, types, a.Tags, a.Case)
	if a.After.given {
		return b.next(ctx, new(answer), &w, a.After, wait)
	}
	n, err := b.newest(ctx, &w, a.Before)
	if err != nil {
		return nil, err
	}
	out := new(answer)
	isPartial := len(n.lines) == 0 && n.older
	if isPartial {
		out.printf("No match back to position %d. Older events were not searched: call find_events again with before=%[1]d.", n.oldest)
	}
	if len(n.lines) == 0 && wait > 0 && !a.Before.given {
		return b.next(ctx, out, &w, n.looked, wait)
	}
	if out.newest(&n) == 0 && !isPartial {
		if w.filter.Stream != "" {
			out.printf("No such event in the stream %s. To match all streams with this prefix, end the name with *.", word(w.filter.Stream))
		} else {
			out.printf("No such event.")
		}
	}
	out.looked(n.looked)
	return out, nil
}

// allNames adds the other names of renamed types, because the node may present their events under any of them.
func (b *toolset) allNames(ctx context.Context, types []string) ([]string, error) {
	if len(types) == 0 {
		return nil, nil
	}
	known, err := b.c.Types(ctx)
	all := slices.Clone(types)
	for _, t := range known {
		if slices.ContainsFunc(t.Names, func(name string) bool { return slices.Contains(types, name) }) {
			all = append(all, t.Names...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all), err
}

func waiting(seconds int) (time.Duration, error) {
	if wait := time.Duration(seconds) * time.Second; seconds >= 0 && wait <= maxWait {
		return wait, nil
	}
	return 0, argumentErrorf("wait: must be a number of seconds from 0 to %d", int(maxWait/time.Second))
}

// answerEvent shows the event at position, omitting the first skip bytes of its content.
func (b *toolset) answerEvent(ctx context.Context, position uint64, skip int) (*answer, error) {
	e, err := b.c.Event(ctx, position)
	if err != nil {
		return nil, err
	}
	out, text := new(answer), whole(&e)
	if e.CorrelationID != "" {
		out.quote("correlation_id: " + word(e.CorrelationID))
	}
	if rest := out.quoteText(head(&e), text, skip, maxAnswer); rest > 0 {
		out.printf("%d bytes are left: call find_events with position=%d and skip=%d.", rest, position, len(text)-rest)
	}
	if bytes.Contains(e.Meta, []byte(event.MetaDecidedOn)) {
		out.printf("read_state with before_event=%d shows what its author had read.", position)
	}
	return out, nil
}

// page reads one page of the events that match f.
func (b *toolset) page(ctx context.Context, f event.Filter, o client.ReadOptions) (client.Page, error) {
	if f.Stream != "" {
		return b.c.ReadStream(ctx, f.Stream, o)
	}
	return b.c.Events(ctx, f, o)
}

// withMeta rereads e if the preview omitted its metadata, which holds the conversation text. It leaves e unchanged if
// the event has since been deleted.
func (b *toolset) withMeta(ctx context.Context, e *event.Event) error {
	if e.MetaSize == 0 {
		return nil
	}
	p, err := b.c.ReadStream(ctx, e.Stream, client.ReadOptions{AtPosition: e.Position, Descending: true, Limit: 1, Preview: event.MaxMeta})
	if client.IsNotFound(err) {
		return nil
	}
	if err == nil && len(p.Events) == 1 && p.Events[0].Position == e.Position {
		e.Meta, e.MetaSize = p.Events[0].Meta, 0
	}
	return err
}

// newest holds the latest matching events before a position.
type newest struct {
	lines     []string    // formatted events, newest first
	positions []uint64    // event position of each line
	older     bool        // older matching events may exist
	oldest    uint64      // position of the oldest event that was scanned
	looked    logPosition // log position at which the events were read
}

func (b *toolset) newest(ctx context.Context, w *selection, before logPosition) (newest, error) {
	o := client.ReadOptions{Descending: true, Limit: maxLines, Preview: maxListed, Log: before.log}
	if before.given {
		if before.position < 2 {
			return newest{}, argumentErrorf("before: there is nothing before position %d", before.position)
		}
		o.AtPosition = before.position - 1
	}
	p, err := b.page(ctx, w.filter, o)
	if missing := (*client.Problem)(nil); client.IsNotFound(err) && errors.As(err, &missing) {
		return newest{looked: logPosition{position: missing.Position, log: missing.Log}}, nil
	}
	n := newest{looked: logPosition{position: p.Position, log: p.Log}}
	for scanned := 0; err == nil; p, err = b.c.NextPage(ctx, p) {
		for i := range p.Events {
			n.oldest = p.Events[i].Position
			switch e := &p.Events[i]; {
			case !w.matches(e):
			case len(n.lines) == maxLines:
				n.older = true
				return n, nil
			default:
				if err := b.withMeta(ctx, e); err != nil {
					return n, err
				}
				n.lines = append(n.lines, listed(e))
				n.positions = append(n.positions, e.Position)
			}
		}
		scanned += len(p.Events)
		n.older = p.Next != ""
		if !n.older || len(n.lines) == maxLines || scanned >= maxScanned {
			break
		}
	}
	return n, err
}

// newest adds as many of the latest events as fit, oldest first, and returns their number.
func (a *answer) newest(n *newest) int {
	fit, size := 0, a.b.Len()
	for fit < len(n.lines) {
		size += len(quotePrefix) + len(n.lines[fit]) + 1
		if size >= maxAnswer-maxHints {
			break
		}
		fit++
	}
	for _, line := range slices.Backward(n.lines[:fit]) {
		a.quote(line)
	}
	if fit > 0 && (n.older || fit < len(n.lines)) {
		a.printf("There may be older ones: call find_events with before=%d.", n.positions[fit-1])
	}
	return fit
}

// listed formats an event as one line of a list.
func listed(e *event.Event) string {
	data, rest := listable(e, maxListed)
	if rest > 0 {
		data += fmt.Sprintf(" … (%d bytes more: position=%d)", rest, e.Position)
	}
	return head(e) + data
}

// next adds the matching events after a position to out. If there are none, it blocks for up to wait.
func (b *toolset) next(ctx context.Context, out *answer, w *selection, after logPosition, wait time.Duration) (*answer, error) {
	if after.log == "" {
		_, log, err := b.c.Position(ctx)
		if err != nil {
			return nil, err
		}
		after.log = log
	}
	looked := after
	lines := 0
	scanned := 0
	more := false
	err := b.follow(ctx, w.filter, &looked, wait, func(e *event.Event) (chosen, goOn bool) {
		scanned++
		if !w.matches(e) && scanned <= maxScanned {
			return false, true
		}
		more = lines == maxLines || scanned > maxScanned || !out.quote(listed(e))
		lines++
		return true, !more
	})
	if err != nil {
		return nil, err
	}
	if more {
		out.printf("There may be more: call again with after=%s.", looked)
	}
	if out.b.Len() == 0 {
		out.printf("No such event.")
	}
	out.looked(looked)
	return out, nil
}

// errEnough cancels a subscription once the call has collected its result.
var errEnough = errors.New("enough")

// follow calls visit for each event after looked and advances looked, until it has caught up or visit stops it. If
// visit has chosen no event by then, follow waits up to wait for one.
func (b *toolset) follow(ctx context.Context, filter event.Filter, looked *logPosition, wait time.Duration, visit func(*event.Event) (chosen, goOn bool)) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	begun := time.Now()
	found := false
	live := false
	o := client.FollowOptions{Filter: filter, After: looked.position, Log: looked.log}
	o.Progress = func(position uint64, log string) { *looked = logPosition{position: position, log: log, given: true} }
	o.CaughtUp = func(uint64) {
		if found || wait == 0 {
			end(errEnough)
			return
		}
		live = true
		time.AfterFunc(wait, func() { end(errEnough) })
	}
	o.Interrupted = func(err error) {
		if live { // return early; the agent's next call reaches a healthy node
			end(errEnough)
		} else if time.Since(begun) > connectTimeout {
			end(err)
		}
	}
	for e, err := range b.c.Follow(ctx, o) {
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil {
			return err
		}
		chosen, goOn := visit(&e)
		if !goOn {
			return nil
		}
		if live && chosen && !found {
			time.AfterFunc(batchDelay, func() { end(errEnough) })
		}
		found = found || chosen
	}
	return nil
}

// looked adds the log position of this read (looked_at) to the result. The agent passes it to its next append or read.
func (a *answer) looked(at logPosition) { a.printf("looked_at: %s", at) }
