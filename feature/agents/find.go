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
	After    marker      `json:"after"`
	Before   logPosition `json:"before"`
	Wait     int         `json:"wait"`
	Position uint64      `json:"position"`
	Skip     int         `json:"skip"`
}

// selection holds the server-side and local event filters of a tool call.
type selection struct {
	filter event.Filter // server-side filter; does not filter within a single stream
	wanted event.Filter // local filter, applied to the events that the server returns
	typed  bool         // the call specifies event types
}

func selectEvents(stream string, types, tags []string, correlationID string) selection {
	f := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: types, Tags: tags}}}, CorrelationID: correlationID}
	prefix, isPrefix := strings.CutSuffix(stream, "*")
	if isPrefix || stream == "" {
		f.StreamPrefix = prefix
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

// findEvents implements the find_events tool. With position, it shows one event. With after, it reads forwards.
// Otherwise it lists the newest matches.
func (b *toolset) findEvents(ctx context.Context, args findArguments) (*answer, error) {
	wait, err := waiting(args.Wait)
	switch {
	case err != nil:
		return nil, err
	case args.Position != 0:
		return b.answerEvent(ctx, args.Position, max(args.Skip, 0))
	case args.Skip != 0:
		return nil, argumentErrorf("skip requires position")
	case args.After.given && args.Before.given:
		return nil, argumentErrorf("specify after or before, not both")
	}

	types, err := b.allNames(ctx, args.Types)
	if err != nil {
		return nil, err
	}
	selected := selectEvents(args.Stream, types, args.Tags, args.Case)
	if args.After.given {
		return b.next(ctx, new(answer), &selected, args.After, wait)
	}

	latest, err := b.newest(ctx, &selected, args.Before)
	if err != nil {
		return nil, err
	}
	out := new(answer)
	isPartial := len(latest.lines) == 0 && latest.older
	if isPartial {
		out.printf("No match back to position %d. Older events were not searched: call find_events again with before=%[1]d.", latest.oldest)
	}
	if len(latest.lines) == 0 && wait > 0 && !args.Before.given {
		return b.next(ctx, out, &selected, readAt(latest.looked), wait)
	}
	if out.newest(&latest) == 0 && !isPartial {
		if selected.filter.Stream != "" {
			out.printf("No such event in the stream %s. To match all streams with this prefix, end the name with *.", word(selected.filter.Stream))
		} else {
			out.printf("No such event.")
		}
	}
	out.looked(latest.looked)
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
	wait := time.Duration(seconds) * time.Second
	if seconds < 0 || wait > maxWait {
		return 0, argumentErrorf("wait: must be a number of seconds from 0 to %d", int(maxWait/time.Second))
	}
	return wait, nil
}

// answerEvent shows the event at position, omitting the first skip bytes of its content.
func (b *toolset) answerEvent(ctx context.Context, position uint64, skip int) (*answer, error) {
	e, err := b.c.Event(ctx, position)
	if err != nil {
		return nil, err
	}

	out := new(answer)
	text := whole(&e)
	if e.CorrelationID != "" {
		out.quote("correlation_id: " + word(e.CorrelationID))
	}
	rest := out.quoteText(head(&e), text, skip, maxAnswer)
	if rest > 0 {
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
	if err != nil {
		return err
	}
	if len(p.Events) == 1 && p.Events[0].Position == e.Position {
		e.Meta = p.Events[0].Meta
		e.MetaSize = 0
	}
	return nil
}

// newest holds the latest matching events before a position.
type newest struct {
	lines     []string    // formatted events, newest first
	positions []uint64    // event position of each line
	older     bool        // older matching events may exist
	oldest    uint64      // position of the oldest event that was scanned
	looked    logPosition // log position at which the events were read
}

// newest reads backwards until it has maxLines matches, has scanned maxScanned events, or reaches the beginning.
func (b *toolset) newest(ctx context.Context, selected *selection, before logPosition) (newest, error) {
	o := client.ReadOptions{Descending: true, Limit: maxLines, Preview: maxListed, Log: before.log}
	if before.given {
		if before.position < 2 {
			return newest{}, argumentErrorf("before: there is nothing before position %d", before.position)
		}
		o.AtPosition = before.position - 1
	}

	page, err := b.page(ctx, selected.filter, o)
	if problem, ok := errors.AsType[*client.Problem](err); ok && client.IsNotFound(err) {
		return newest{looked: logPosition{position: problem.Position, log: problem.Log}}, nil
	}

	latest := newest{looked: logPosition{position: page.Position, log: page.Log}}
	for scanned := 0; err == nil; page, err = b.c.NextPage(ctx, page) {
		for i := range page.Events {
			e := &page.Events[i]
			latest.oldest = e.Position
			if !selected.matches(e) {
				continue
			}
			if len(latest.lines) == maxLines {
				latest.older = true
				return latest, nil
			}
			if err := b.withMeta(ctx, e); err != nil {
				return latest, err
			}
			latest.lines = append(latest.lines, listed(e))
			latest.positions = append(latest.positions, e.Position)
		}

		scanned += len(page.Events)
		latest.older = page.Next != ""
		if !latest.older || len(latest.lines) == maxLines || scanned >= maxScanned {
			break
		}
	}
	return latest, err
}

// newest adds as many of the latest events as fit, oldest first, and returns their number.
func (a *answer) newest(n *newest) int {
	fit := 0
	size := a.b.Len()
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

// next adds the matching events that the agent has not seen to out. If there are none, it blocks for up to wait.
func (b *toolset) next(ctx context.Context, out *answer, w *selection, after marker, wait time.Duration) (*answer, error) {
	if after.log == "" {
		_, log, err := b.c.Position(ctx)
		if err != nil {
			return nil, err
		}
		after.log = log
	}

	if len(after.advanced) > 0 { // a restore may have replaced the events that the marker leaves out
		_, err := b.page(ctx, w.filter, client.ReadOptions{AtPosition: after.position, Log: after.log, Descending: true, Limit: 1, Preview: maxListed})
		if err != nil && !client.IsNotFound(err) {
			return nil, err
		}
	}

	looked := logPosition{position: after.readPosition, log: after.log}
	lines := 0
	scanned := 0
	more := false
	err := b.follow(ctx, w.filter, &looked, wait, func(e *event.Event) (chosen, goOn bool) {
		scanned++
		isSeen := e.Position <= after.position && e.Position <= after.seenThrough(streamDigest(e.Stream))
		if (isSeen || !w.matches(e)) && scanned <= maxScanned {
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
		out.printf("There may be more: call again with after=%s.", after.afterRead(looked))
	}
	if out.b.Len() == 0 {
		out.printf("No such event.")
	}
	out.looked(after.afterRead(looked))
	return out, nil
}

// errEnough cancels a subscription once the call has collected its result.
var errEnough = errors.New("enough")

// follow calls visit for each event after looked and advances looked, until it has caught up or visit stops it. If
// visit has chosen no event by then, follow waits up to wait for one.
func (b *toolset) follow(ctx context.Context, filter event.Filter, looked *logPosition, wait time.Duration, visit func(*event.Event) (chosen, goOn bool)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := time.Now()
	found := false
	caughtUp := false

	options := client.FollowOptions{Filter: filter, After: looked.position, Log: looked.log}
	options.Progress = func(position uint64, log string) { *looked = logPosition{position: position, log: log, given: true} }
	options.CaughtUp = func(uint64) {
		if found || wait == 0 {
			cancel(errEnough)
			return
		}
		caughtUp = true
		time.AfterFunc(wait, func() { cancel(errEnough) })
	}
	options.Interrupted = func(err error) {
		if caughtUp { // return early; the agent's next call reaches a healthy node
			cancel(errEnough)
		} else if time.Since(begun) > connectTimeout {
			cancel(err)
		}
	}

	for e, err := range b.c.Follow(ctx, options) {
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
		if caughtUp && chosen && !found {
			time.AfterFunc(batchDelay, func() { cancel(errEnough) })
		}
		found = found || chosen
	}
	return nil
}

// looked adds the log position of this read (looked_at) to the result. The agent passes it to its next append or read.
func (a *answer) looked(at fmt.Stringer) { a.printf("looked_at: %s", at) }
