package process

import (
	"cmp"
	"errors"
	"slices"

	"cairn/event"
)

// event builds an internal event for the workflow's stream. It carries the start event's tags, so that erasure by tag
// covers it.
func (t *turn) event(what, id string, data any, n notes) event.Event {
	return t.eventOf(t.Own(what), id, encode(data), n)
}

func (t *turn) eventOf(typ, id string, data []byte, n notes) event.Event {
	e := event.Event{Stream: t.stream, Type: typ, ID: id, Data: data, Tags: slices.Clone(t.begun.Tags)}
	t.addRequirements(typ, &n)
	meta := encode(n)
	if len(meta) > len("{}") {
		e.Meta = meta
	}
	return e
}

// Woken returns an event that wakes the workflow identified by tag.
func (g *Group) Woken(tag, id string) event.Event {
	return event.Event{Stream: g.Name, Type: g.Own(TypeWoken), ID: id, IDChosen: id != "", Data: []byte("null"), Tags: []string{tag}}
}

// link sets e's ID, correlation ID and causation ID where they are empty.
func (t *turn) link(e *event.Event, cause string) {
	e.ID = cmp.Or(e.ID, event.NewID())
	e.IDChosen = true
	e.CorrelationID = cmp.Or(e.CorrelationID, t.begun.CorrelationID, t.begun.ID)
	e.CausationID = cmp.Or(e.CausationID, cause)
}

// extras are the parts of a workflow's append other than its events.
type extras struct {
	settles    bool // the append acknowledges the delivery
	conditions []event.Condition
	timers     TimerChanges
}

// store appends events, provided that the workflow's stream is unchanged. It returns the first event with its position and
// time. Refusal.Event in a returned error is an index into events.
func (t *turn) store(with extras, events ...event.Event) (event.Event, error) {
	unchanged := event.Condition{Kind: event.StreamAtVersion, Stream: t.stream, Version: t.version}
	first := 0          // index of the caller's first event
	if t.version == 0 { // a workflow's first append also records its start
		unchanged.Kind = event.StreamMissing
		first = 1
		events = slices.Insert(events, 0, t.event(TypeBegun, "", begunData{After: t.after}, notes{}))
	}
	for i := range events {
		t.link(&events[i], t.delivered.ID)
	}

	e := events[first]
	a := event.Append{Events: slices.Clone(events), Conditions: append([]event.Condition{unchanged}, with.conditions...)}
	if with.settles {
		a.Settles = []event.Settlement{{Group: t.Name, Position: t.report.Position, Fence: t.report.Fence}}
	}
	appended, err := t.log.Append(t.ctx, &a, with.timers)
	if err != nil {
		return e, t.storeError(err, first)
	}

	for i := range events {
		if events[i].Stream == t.stream {
			t.stored = appended.First + uint64(i)
		}
	}
	e.Position = appended.First + uint64(first)
	e.Time = appended.Time
	return e, nil
}

// storeError converts the error of an append, in which store has put prepended events before those of its caller.
func (t *turn) storeError(err error, prepended int) error {
	if errors.Is(err, ErrLeaseLost) || errors.Is(err, ErrTimerExists) {
		return errOvertaken
	}
	refusal := refusalOf(err)
	if refusal == nil {
		return err
	}

	// If the workflow's stream has grown, the report was stale, and the refusal is not final.
	previousLast := t.last
	if err := t.read(); err != nil {
		return err
	}
	if t.last != previousLast {
		return errOvertaken
	}
	refusal.Event -= prepended
	return refusal
}

// mustStore is like store, but parks the delivery if the append is rejected. If the append also acknowledged the delivery, it returns the
// sentinel error settled, which makes the worker exit the workflow function.
func (t *turn) mustStore(with extras, events ...event.Event) (event.Event, error) {
	e, err := t.store(with, events...)
	switch {
	case refusalOf(err) != nil:
		return e, park("an event of the workflow can't be stored: %v", err)
	case err == nil && with.settles:
		return e, settled
	}
	return e, err
}
