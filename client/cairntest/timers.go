package cairntest

import (
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/event/appendjson"
)

// addressed returns a copy of events in which each has its stream, if the decider has a default one.
func (s Scenario[S]) addressed(events []event.Event) []event.Event {
	events = slices.Clone(events)
	if len(s.decider.Streams) > 0 || s.decider.Query.IsZero() {
		for i := range events {
			events[i].Stream = s.streamOf(&events[i])
		}
	}
	return events
}

// checkTimers passes a decision's timers through the client's encoder, and the node's decoder and checks. It does not
// evaluate their conditions.
func (s Scenario[S]) checkTimers(writes client.Writes) error {
	request := appendjson.Write{Append: event.Append{Events: s.addressed(writes.Events)}, CancelTimers: writes.CancelTimers}
	for i, t := range writes.Timers {
		t.Events = s.addressed(t.Events)
		t.Unless = s.addressed(t.Unless)
		if err := validate(t.Events); err != nil {
			return fmt.Errorf("timer %d: %w", i, err)
		}
		hasSameKey := func(other client.NewTimer) bool { return other.Key == t.Key }
		if t.Key != "" && slices.ContainsFunc(writes.Timers[:i], hasSameKey) {
			return fmt.Errorf("timer %d: another timer has the key %q", i, t.Key)
		}
		scheduled := event.Append{Events: t.Events, Conditions: t.AllConditions()}
		request.Timers = append(request.Timers, appendjson.Timer{Append: scheduled, At: t.At, In: max(t.In, 0), Key: t.Key})
	}
	var w appendjson.Encoder
	w.Raw("{")
	w.WriteMembers(&request)
	w.Raw("}")
	if w.Err != nil {
		return w.Err
	}
	_, err := new(appendjson.Decoder).Write(w.B, nil)
	return err
}

// describeWrites is like describe, and adds lines for the timers.
func (s Scenario[S]) describeWrites(writes, patterns client.Writes) string {
	var b strings.Builder
	b.WriteString(s.describe(writes.Events, patterns.Events))
	for i, t := range writes.Timers {
		pattern := t
		if i < len(patterns.Timers) {
			pattern = patterns.Timers[i]
		}
		due := "in " + t.In.String()
		if !t.At.IsZero() {
			due = "at " + t.At.UTC().String()
		}
		t.Events = s.addressed(t.Events)
		t.Unless = s.addressed(t.Unless)
		fmt.Fprintf(&b, "\ttimer %s key=%q conditions=%+v:\n%s", due, t.Key, t.AllConditions(), s.describe(t.Events, pattern.Events))
	}
	for _, id := range writes.CancelTimers {
		fmt.Fprintf(&b, "\tcancel timer %q\n", id)
	}
	return b.String()
}
