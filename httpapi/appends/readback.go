package appends

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// A decision folds the events that it selects, and appends on the condition that they are unchanged. If it appended one
// name of a renamed type and read another, its fold would ignore its own event, and the command could succeed repeatedly.
// A fold is opaque, so only a query that asks for the other name shows that the decision handles it.

// checkReadBack rejects a decision with an event that its client would read back under an unexpected type name. It accepts
// plain appends, decisions from a row, events that the decision does not select, and requests that do not declare their pins.
func checkReadBack(ctx context.Context, x *request.Exchange, a *event.Append) error {
	if !x.PinsKnown || len(a.Conditions) == 0 || !x.Node.Reads.Catalog().Types().Any() {
		return nil
	}
	folded := foldedBy(a.Conditions)
	if len(folded) == 0 {
		return nil
	}

	events, err := withScheduled(a)
	if err != nil {
		return err
	}
	return x.Node.Confirmed(ctx, func() error {
		reader, err := x.Node.Reads.Catalog().Types().Reader(x.Schemas)
		if err != nil {
			return nil // a pinned version does not exist, so the client's reads fail instead of missing the event
		}
		violation := misread(reader, folded, events)
		if violation == nil {
			return nil
		}
		// An earlier attempt may have committed before the rename. An append with a stored ID writes nothing.
		known, err := hasStoredID(x, a)
		if err != nil {
			return err
		}
		if known {
			return nil
		}
		return request.OutcomeProblem(&event.Outcome{Code: event.SchemaViolation, Violation: violation}, len(events), 0)
	})
}

// foldedBy returns the selections that a client has folded, if conditions are those of a decision.
func foldedBy(conditions []event.Condition) (folded []event.Query) {
	// A client without a basis marks a decision by depending on the version of the schema stream.
	withoutBasis := slices.ContainsFunc(conditions, func(c event.Condition) bool { return c.Stream == event.StreamTypes })
	for i := range conditions {
		c := &conditions[i]
		isFolded := c.Kind == event.UnchangedSince && c.Projection == "" || withoutBasis && !mayBeRow(c)
		switch {
		case !isFolded:
		case c.HasQuery():
			folded = append(folded, c.Query)
		default:
			folded = append(folded, event.Query{Streams: []string{c.Stream}})
		}
	}
	return folded
}

// mayBeRow reports whether c has a form with which a client without a basis depends on a row.
func mayBeRow(c *event.Condition) bool {
	return c.Kind == event.StreamExists || len(c.Query.Streams) == 1 && len(c.Query.Items) == 0
}

// withScheduled returns the events of a, followed by those of the timers that it sets.
func withScheduled(a *event.Append) ([]event.Event, error) {
	events, attached := a.SplitTimers()
	if attached == nil {
		return events, nil
	}
	timers, err := event.DecodeCommand(attached)
	if err != nil {
		return nil, err
	}

	for i := range timers.Append.Events {
		e := &timers.Append.Events[i]
		if e.Type != event.TypeTimerAppend {
			continue
		}
		scheduled, err := event.DecodeCommand(e.Data)
		if err != nil {
			return nil, err
		}
		events = slices.Concat(events, scheduled.Append.Events)
	}
	return events, nil
}

// misread describes the first event that one of the selections would return under an unexpected name, or returns nil.
func misread(reader *schema.Reader, folded []event.Query, events []event.Event) *event.Violation {
	types := reader.Registry()
	for i := range events {
		e := &events[i]
		v := reader.CheckName(e.Type)
		if v == nil {
			continue
		}
		selecting := slices.DeleteFunc(slices.Clone(folded), func(q event.Query) bool { return !types.Widen(q).Matches(e) })
		read := *e
		read.Type = reader.Name(e.Type)
		if len(selecting) > 0 && !expects(selecting, &read) {
			return &event.Violation{Event: i, Type: v.Type, Schema: v.Schema, Errors: v.Errors}
		}
	}
	return nil
}

// expects reports whether one of the selections asks for e by its type name, and none knows it only under another name.
func expects(selections []event.Query, e *event.Event) bool {
	isListed := false
	for _, q := range selections {
		if !q.Matches(e) {
			return false
		}
		q.Items = slices.DeleteFunc(slices.Clone(q.Items), func(item event.QueryItem) bool { return len(item.Types) == 0 })
		if len(q.Items) > 0 && q.Matches(e) {
			isListed = true
		}
	}
	return isListed
}

func hasStoredID(x *request.Exchange, a *event.Append) (bool, error) {
	v := x.Node.Reads.View(0)
	defer v.Close()
	ids, err := v.Reused(a, x.Node.Reads.ClusterVersion())
	return slices.ContainsFunc(ids, func(id event.IDAt) bool { return id.Position > 0 }), err
}
