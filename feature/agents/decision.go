package agents

import (
	"context"
	"fmt"
	"strconv"

	"cairn/client"
)

// readBefore handles read_state with before_event. It returns the named state as of the position before that event's
// append or, if the call names none, what the event's author read.
func (b *toolset) readBefore(ctx context.Context, args stateArguments) (*answer, error) {
	namesState := args.Stream != "" || args.Projection != "" || args.Key != ""
	if args.AsOf != "" && !namesState {
		return nil, argumentErrorf("as_of requires a stream or a projection")
	}
	position := args.BeforeEvent.position
	options := client.DecisionOptions{Limit: maxLines, Preview: maxListed, Log: args.BeforeEvent.log}
	if args.Cursor != "" && !namesState {
		var err error
		options.Before, err = strconv.ParseUint(args.Cursor, 10, 64)
		if err != nil {
			return nil, argumentErrorf("cursor: must be the value from the previous result")
		}
	}
	page, err := b.c.EventDecision(ctx, position, options)
	if err != nil {
		return nil, err
	}

	if namesState {
		// The hint that continues a long result adds as_of, so the same position is no contradiction.
		asOf, _ := parsePosition(args.AsOf)
		if args.AsOf != "" && asOf.position != page.Summary.AsOf {
			return nil, argumentErrorf("specify as_of or before_event, not both")
		}
		args.BeforeEvent = logPosition{}
		args.AsOf = strconv.FormatUint(max(page.Summary.AsOf, 1), 10)
		return b.readState(ctx, args)
	}

	out := new(answer)
	if options.Before == 0 {
		out.decision(position, &page.Summary)
	}
	if len(page.Events) > 0 {
		out.printf("The events, newest first:")
	}
	for i := range page.Events {
		e := &page.Events[i]
		if err := b.withMeta(ctx, e); err != nil {
			return nil, err
		}
		if !out.quote(listed(e)) {
			page.Next = e.Position + 1
			break
		}
	}
	if page.Next > 0 {
		out.printf("There are older ones: call again with cursor=%d.", page.Next)
	}
	return out, nil
}

// decision adds the summary of a decision. Its notes are quoted, because they may contain names that the author chose.
func (a *answer) decision(position uint64, d *client.DecisionSummary) {
	a.printf("Event %d was appended after position %d. To read a state as it was then, add stream, or projection and key.", position, d.AsOf)
	if len(d.CompensatedBy) > 0 {
		a.printf("It was compensated by the events at %s.", cut(fmt.Sprint(d.CompensatedBy), maxListed))
	}
	if d.DecidedOn == nil {
		a.printf("Earlier events of its stream are listed, if there are any.")
	} else {
		a.printf("Its author decided on this selection:")
		a.quote(cut(plain(string(d.DecidedOn)), maxListed))
		if d.CountCapped {
			a.printf("Selected events: at least %d.", d.Count)
		} else {
			a.printf("Selected events: %d.", d.Count)
		}
	}

	for _, note := range d.Notes {
		a.quote(cut(plain(note), maxListed))
	}
	if d.Row == nil {
		return
	}
	if d.Row.Exists {
		a.printf("The row was:")
	} else {
		a.printf("There was no row, so the state was:")
	}
	left := a.quoteText("", string(d.Row.State), 0, maxAnswer)
	if left > 0 {
		a.printf("%d bytes are left: call again with projection, key and skip=%d.", left, len(d.Row.State)-left)
	}
}
