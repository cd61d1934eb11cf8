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

func (b *toolset) readState(ctx context.Context, a stateArguments) (*answer, error) {
	isList := a.Stream == "" && a.Projection != "" && a.Key == ""
	switch {
	case !isList && a.Prefix+a.Where != "":
		return nil, argumentErrorf("prefix and where require a projection without a key")
	case a.BeforeEvent.given:
		return b.readBefore(ctx, a)
	case !isList && (a.Stream == "") == (a.Projection == "" || a.Key == ""):
		return nil, argumentErrorf("specify a stream, or a projection and a key, or only a projection to list its rows")
	}
	o, err := b.moment(ctx, a.AsOf)
	if err != nil {
		return nil, err
	}
	if isList {
		return b.listRows(ctx, &a, o)
	}
	o.Origins = a.Why
	if a.Stream != "" {
		s, err := b.c.StreamState(ctx, a.Stream, o)
		if client.IsNotFound(err) {
			return noState("There is no stream %s%s.", word(a.Stream), o), nil
		}
		if err != nil {
			return nil, err
		}
		return stateAnswer(fmt.Sprintf("Stream %s at version %d:", word(s.Stream), s.Version), string(s.State), &a, s.Origins, logPosition{position: s.AsOf, log: o.Log}), nil
	}
	r, err := b.c.Row(ctx, a.Projection, a.Key, o)
	if client.IsNotFound(err) {
		if _, err := b.c.Projection(ctx, a.Projection); client.IsNotFound(err) {
			return nil, argumentErrorf("there is no projection %s: describe_log lists them", word(a.Projection))
		}
		return noState("There is no row %s%s.", word(a.Key), o), nil
	}
	if err != nil {
		return nil, err
	}
	out := stateAnswer(fmt.Sprintf("Row %s after %d events:", word(r.Key), r.Events), string(r.State), &a, r.Origins, logPosition{position: r.AsOf, log: o.Log})
	if r.Failed != nil {
		out.printf("The row stopped at position %d: %s", r.Failed.Position, plain(r.Failed.Reason))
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
	out, then := new(answer), ""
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
	out, most := new(answer), maxAnswer
	if origins != nil {
		most /= 2
	}
	out.printf("%s", title)
	if left := out.quoteText("", state, max(a.Skip, 0), most); left > 0 {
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
		if !a.quote(fmt.Sprintf("%d %s %s@%d %s: %s", e.Position, e.Time.UTC().Format(time.RFC3339), word(e.Stream), e.Version, word(e.Type), values)) {
			a.printf("%d more events set values: use find_events to read them.", len(o.Events)-i)
			return
		}
	}
	if !o.Complete {
		a.printf("Other values were set by deleted events, or by events older than the last %d.", o.LookedAt)
	}
}
