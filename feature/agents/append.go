package agents

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/fsm/access"
)

// agentTag is the prefix of the tag that records an agent's self-declared name. The token is not enough to identify an
// agent, because several agents may share it. A tenant's agent gets the tenant's prefix before its name.
const agentTag = "agent:"

// newEvent is an event that an agent wants to append.
type newEvent struct {
	Stream string         `json:"stream"`
	Type   string         `json:"type"`
	Data   jsontext.Value `json:"data"`
	Tags   []string       `json:"tags"`
	Undoes logPosition    `json:"undoes"`
}

type appendArguments struct {
	readArguments
	As      string      `json:"as"`
	Events  []newEvent  `json:"events"`
	Because logPosition `json:"because"`
	Key     string      `json:"key"`
}

// appendEvents implements the append_events tool, with optimistic concurrency control. The agent passes looked_at, the
// log position of its last read. The append succeeds only if its streams, the further streams and the events with the given
// tags are unchanged since, and its events record that selection. Otherwise the result lists the events that the agent
// missed, so that it can decide again.
func (b *toolset) appendEvents(ctx context.Context, args appendArguments) (*answer, error) {
	if len(args.Events) == 0 {
		return nil, argumentErrorf("append_events needs an event in events")
	}

	var cause *event.Event
	if args.Because.given {
		e, err := b.c.Event(ctx, args.Because.position)
		if err != nil {
			return nil, fmt.Errorf("because: %w", err)
		}
		cause = &e
	}
	events, tenant, err := b.newEvents(ctx, args.As, args.Events, cause)
	if err != nil {
		return nil, err
	}

	read, err := b.readOf(ctx, events, tenant, &args.readArguments)
	if err != nil {
		return nil, err
	}
	if err := read.record(events); err != nil {
		return nil, err
	}

	if args.Key != "" { // the selection cannot be its scope, because that includes the streams of the answer
		ctx = appendjson.Answering(ctx, args.Key, appendjson.TokenScope)
	}
	result, err := b.append(ctx, args.As, event.Append{Events: events, Conditions: read.conditions()})
	if isConflict(err) {
		return b.answerConflict(ctx, read)
	}
	return answerAppend(&result, events, read.at.afterAppend(read.digests(), result.First, result.Last), err)
}

// isConflict reports whether an append has certainly failed because of its conditions.
func isConflict(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Code == client.CodeConditionFailed && !client.IsUnknown(err)
}

// newEvents validates the drafts and converts them to events with fresh IDs. If the IDs were derived from the
// arguments, identical appends by two agents would be deduplicated, and both agents would believe they had won.
// tenant is the tenant that confines the token in the first event's stream, or "".
func (b *toolset) newEvents(ctx context.Context, agentName string, drafts []newEvent, cause *event.Event) (events []event.Event, tenant string, err error) {
	if agentName == "" {
		return nil, "", argumentErrorf("as: specify your agent name")
	}

	tenants, err := b.tenantsOf(ctx, drafts)
	if err != nil {
		return nil, "", err
	}

	firstID := event.NewID()
	causationID := ""
	correlationID := firstID
	if cause != nil {
		causationID = cause.ID
		correlationID = cmp.Or(cause.CorrelationID, cause.ID)
	}

	events = make([]event.Event, len(drafts))
	for i, draft := range drafts {
		if !b.here.MayAppend(draft.Stream) {
			return nil, "", argumentErrorf("events: only streams that match %s can be appended to here, not %s", strings.Join(b.here.Rights.Append, " or "), word(draft.Stream))
		}
		if !b.here.MayAppendType(draft.Stream, draft.Type) {
			return nil, "", argumentErrorf("events: %s can't be appended to %s here, only what %s allows", word(draft.Type), word(draft.Stream), strings.Join(b.here.Rights.Append, " or "))
		}
		if containsJSON(draft.Data) {
			return nil, "", argumentErrorf("events: data of %s is a string that contains JSON, so applications would read it as a string: pass the JSON itself, without quotes around it. To store such a string, wrap it in an object, such as {\"text\": …}", word(draft.Type))
		}

		tags := slices.Clone(draft.Tags)
		if name := agentTag + access.WithTenant(tenants[i], agentName); !slices.Contains(tags, name) {
			tags = append(tags, name)
		}
		undoneID := ""
		if draft.Undoes.given {
			e, err := b.c.Event(ctx, draft.Undoes.position)
			if err != nil {
				return nil, "", fmt.Errorf("undoes: %w", err)
			}
			if e.Stream != draft.Stream {
				return nil, "", argumentErrorf("undoes: the event at position %d belongs to another stream", e.Position)
			}
			undoneID = e.ID
		}

		events[i] = event.Event{
			Stream:        draft.Stream,
			Type:          draft.Type,
			Data:          draft.Data,
			Tags:          tags,
			CorrelationID: correlationID,
			CausationID:   causationID,
			Compensates:   undoneID,
			Trace:         traceOf(ctx),
		}
	}
	events[0].ID = firstID
	return events, tenants[0], nil
}

// containsJSON reports whether data is a string that contains a JSON object or array. Models often double-encode data
// in this way.
func containsJSON(data jsontext.Value) bool {
	if data.Kind() != '"' {
		return false
	}
	text, err := jsontext.AppendUnquote(nil, data)
	inner := jsontext.Value(text)
	return err == nil && (inner.Kind() == '{' || inner.Kind() == '[') && inner.IsValid()
}

// answerAppend formats the outcome of an append. A rejection other than a permission error is a normal tool result,
// because some agent runtimes abort on a tool error. next is the looked_at that a successful append returns.
func answerAppend(r *client.Result, events []event.Event, next marker, err error) (*answer, error) {
	out := new(answer)
	if err != nil {
		var p *client.Problem
		isRefusal := !client.IsUnknown(err) && errors.As(err, &p) && p.Status < 500
		if !isRefusal || p.Right != "" {
			return nil, err
		}
		out.refused(p)
		return out, nil
	}

	at := fmt.Sprintf("position %d", r.First)
	if r.Last > r.First {
		at = fmt.Sprintf("positions %d to %d", r.First, r.Last)
	}
	out.printf("Appended at %s.", at)
	out.printf("correlation_id: %s", word(events[0].CorrelationID))
	out.printf("looked_at: %s, for your next append.", next)
	return out, nil
}

// refused adds the reason why the cluster rejected an append.
func (out *answer) refused(p *client.Problem) {
	out.printf("Nothing was appended: %s", plain(cut(p.Detail, maxListed)))
	const maxShownErrors = 10
	for _, e := range p.Errors[:min(len(p.Errors), maxShownErrors)] {
		out.printf("- %s: %s", plain(e.Path), plain(cut(e.Message, maxListed)))
	}
	if p.Code == client.CodeGuardFailed {
		out.printf("read_state with projection=%s and key=%s returns the state that this guard checks.", word(p.Projection), word(p.Key))
	}
}

// answerConflict lists the events that the agent has missed since its read, and that made its append conflict.
func (b *toolset) answerConflict(ctx context.Context, read *lastRead) (*answer, error) {
	position, log, err := b.c.Position(ctx)
	if err != nil {
		return nil, err
	}

	// This check follows the position, so that the new looked_at cannot skip a change.
	rewritten, err := b.isRewritten(ctx, read)
	if err != nil {
		return nil, err
	}
	out := new(answer)
	if rewritten {
		out.printf("Nothing was appended. Since your last read, events that it covers were erased, deleted or given a new schema, or the log was restored.")
		out.printf("Read them again before you decide whether to append.")
		return out, nil
	}

	shownThrough := logPosition{position: position, log: log}
	var missed []event.Event
	collect := func(p client.Page, err error) error {
		if client.IsNotFound(err) {
			return nil
		}
		missed = append(missed, p.Events...)
		if p.Next != "" && len(p.Events) > 0 { // more pages follow, so the position reported to the agent must not skip them
			shownThrough.position = min(shownThrough.position, p.Events[len(p.Events)-1].Position)
		}
		return err
	}

	options := client.ReadOptions{AtPosition: position, Log: log, Limit: maxLines, Preview: maxListed}
	for stream, version := range read.versions {
		options.From = version + 1
		if err := collect(b.c.ReadStream(ctx, stream, options)); err != nil {
			return nil, err
		}
	}
	options.From = 0
	if !read.tagged.IsZero() {
		options.After = read.taggedSeen().position
		if err := collect(b.c.Events(ctx, event.Filter{Query: read.tagged}, options)); err != nil {
			return nil, err
		}
	}

	// An event may have been found both through its stream and through its tags.
	slices.SortFunc(missed, func(a, b event.Event) int { return cmp.Compare(a.Position, b.Position) })
	missed = slices.CompactFunc(missed, func(a, b event.Event) bool { return a.Position == b.Position })

	out.printf("Nothing was appended. These events were appended since your last read:")
	lastShown := read.at.readPosition
	for i := range missed {
		if missed[i].Position > shownThrough.position {
			break
		}
		if err := b.withMeta(ctx, &missed[i]); err != nil {
			return nil, err
		}
		if !out.quote(listed(&missed[i])) {
			shownThrough.position = lastShown
			break
		}
		lastShown = missed[i].Position
	}
	out.printf("Review them before you decide whether to append again.")
	next := read.at.advance(read.digests(), shownThrough.position)
	next.log = shownThrough.log
	out.printf("looked_at: %s", next)
	return out, nil
}
