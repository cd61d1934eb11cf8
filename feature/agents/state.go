package agents

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
)

type stateArguments struct {
	Stream     string `json:"stream"`
	Projection string `json:"projection"`
	Key        string `json:"key"`
	AsOf       string `json:"as_of"`
	Why        bool   `json:"why"`
	Skip       int    `json:"skip"`

	BeforeEvent logPosition `json:"before_event"`
	Prefix      string      `json:"prefix"`
	Where       string      `json:"where"`
	Cursor      string      `json:"cursor"`
}

// readState implements the read_state tool. It returns the state of a stream, one row of a projection, or a list of rows.
func (b *toolset) readState(ctx context.Context, args stateArguments) (*answer, error) {
	isList := args.Stream == "" && args.Projection != "" && args.Key == ""
	namesStream := args.Stream != ""
	namesRow := args.Projection != "" && args.Key != ""
	switch {
	case !isList && args.Prefix+args.Where != "":
		return nil, argumentErrorf("prefix and where require a projection without a key")
	case args.BeforeEvent.given:
		return b.readBefore(ctx, args)
	case !isList && namesStream == namesRow: // both or neither
		return nil, argumentErrorf("specify a stream, or a projection and a key, or only a projection to list its rows")
	}

	options, err := b.moment(ctx, args.AsOf)
	if err != nil {
		return nil, err
	}
	if isList {
		return b.listRows(ctx, &args, options)
	}

	options.Origins = args.Why
	if args.Stream != "" {
		state, err := b.c.StreamState(ctx, args.Stream, options)
		if client.IsNotFound(err) {
			return noState("There is no stream %s%s.", word(args.Stream), options), nil
		}
		if err != nil {
			return nil, err
		}
		title := fmt.Sprintf("Stream %s at version %d:", word(state.Stream), state.Version)
		readAt := logPosition{position: state.AsOf, log: options.Log}
		return stateAnswer(title, string(state.State), &args, state.Origins, readAt), nil
	}

	row, err := b.c.Row(ctx, args.Projection, args.Key, options)
	if client.IsNotFound(err) {
		if _, err := b.c.Projection(ctx, args.Projection); client.IsNotFound(err) {
			return nil, argumentErrorf("there is no projection %s: describe_log lists them", word(args.Projection))
		}
		return noState("There is no row %s%s.", word(args.Key), options), nil
	}
	if err != nil {
		return nil, err
	}

	title := fmt.Sprintf("Row %s after %d events:", word(row.Key), row.Events)
	readAt := logPosition{position: row.AsOf, log: options.Log}
	out := stateAnswer(title, string(row.State), &args, row.Origins, readAt)
	if row.Failed != nil {
		out.printf("The row stopped at position %d: %s", row.Failed.Position, plain(row.Failed.Reason))
	}
	return out, nil
}

// moment converts asOf, a time or position, to read options. An empty asOf selects the current position explicitly, so
// that the result can report it.
func (b *toolset) moment(ctx context.Context, asOf string) (client.StateOptions, error) {
	position, log, err := b.c.Position(ctx)
	if err != nil || asOf == "" {
		return client.StateOptions{AtPosition: position, Log: log}, err
	}
	if t, err := event.ParseTime(asOf); err == nil {
		return client.StateOptions{AtTime: time.Unix(0, t), Log: log}, nil
	}
	at, err := parsePosition(asOf)
	if err != nil || at.position == 0 {
		return client.StateOptions{}, argumentErrorf("as_of: must be a time such as 2026-01-31T09:30:00Z, or a position")
	}
	return client.StateOptions{AtPosition: at.position, Log: cmp.Or(at.log, log)}, nil
}

func noState(format, name string, o client.StateOptions) *answer {
	out := new(answer)
	then := ""
	if !o.AtTime.IsZero() {
		then = " at that time"
	}
	out.printf(format, name, then)
	if o.AtPosition != 0 {
		out.looked(logPosition{position: o.AtPosition, log: o.Log})
	}
	return out
}

func stateAnswer(title, state string, a *stateArguments, origins *client.Origins, looked logPosition) *answer {
	out := new(answer)
	maxStateBytes := maxAnswer
	if origins != nil { // leave room for them
		maxStateBytes /= 2
	}
	out.printf("%s", title)
	left := out.quoteText("", state, max(a.Skip, 0), maxStateBytes)
	if left > 0 {
		out.printf("%d bytes are left: call again with skip=%d and as_of=%s.", left, len(state)-left, looked)
	}
	if origins != nil {
		out.origins(origins)
	}
	out.looked(looked)
	return out
}

// origins lists the events that set the values of a state.
func (a *answer) origins(o *client.Origins) {
	a.printf("Set by, the newest first: position time stream@version type: values")
	for i, e := range o.Events {
		values := plain(cut(strings.Join(e.Set, " "), maxListed))
		line := fmt.Sprintf("%d %s %s@%d %s: %s", e.Position, e.Time.UTC().Format(time.RFC3339), word(e.Stream), e.Version, word(e.Type), values)
		if !a.quote(line) {
			a.printf("%d more events set values: use find_events to read them.", len(o.Events)-i)
			return
		}
	}
	if !o.Complete {
		a.printf("Other values were set by deleted events, or by events older than the last %d.", o.LookedAt)
	}
}
