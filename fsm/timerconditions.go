package fsm

import (
	"slices"

	"cairn/event"
)

// resolveTimers fixes the conditions of the timers that events set, so that the log stores only versions and positions.
// with is the staged append that sets the timers, which may be empty, and last is the log's position after it. It returns
// an *event.Refusal if that append already defeats a timer.
func (d *decider) resolveTimers(events []event.Event, with *event.Append, last uint64) error {
	if d.state.version < event.ClusterVersionTimeouts {
		return nil
	}
	version := func(stream string) (uint64, error) {
		if count, version := appendedTo(with, stream); count > 0 {
			return version, nil
		}
		return undeletedIndex{d.core.image.index, d.state.Deletions}.Version(stream)
	}
	for i := range events {
		if events[i].Type != event.TypeTimerAppend {
			continue
		}
		timer, err := event.DecodeCommand(events[i].Data)
		if err != nil {
			return err
		}
		for j := range timer.Append.Conditions {
			c := &timer.Append.Conditions[j]
			if countsFromCreation(c, with) {
				c.Kind = event.NoLaterEvents
			}
			if d.defeats(with, c) {
				return event.Refuse("timers[%d].conditions[%d]: no longer holds after this append, so the timer would never fire: "+
					"use no_later_events", i/2, j)
			}
		}
		changed, err := event.ResolveConditions(timer.Append.Conditions, last, version)
		if err != nil {
			return err
		}
		if changed {
			events[i].Data = event.EncodeCommand(nil, &timer)
		}
	}
	return nil
}

// appendedTo returns how many events the staged append a adds to a stream, and the version of the last one.
func appendedTo(a *event.Append, stream string) (count, version uint64) {
	for i := range a.Events {
		if e := &a.Events[i]; e.Stream == stream {
			count++
			version = e.Version
		}
	}
	return count, version
}

// countsFromCreation reports whether a creates a stream, and the timer's condition c expects exactly the events of a in
// it. The client cannot know that the versions continue those of a deleted stream with the same name.
func countsFromCreation(c *event.Condition, a *event.Append) bool {
	creates := func(on event.Condition) bool {
		isMissing := on.Kind == event.StreamMissing || on.Kind == event.StreamAtVersion && on.Version == 0
		return isMissing && on.Stream == c.Stream
	}
	if c.Kind != event.StreamAtVersion || !slices.ContainsFunc(a.Conditions, creates) {
		return false
	}
	count, _ := appendedTo(a, c.Stream)
	return count > 0 && count == c.Version
}

// defeats reports whether the events of the staged append a make a timer's condition fail. A condition that a stream
// does not exist is exempt, because it may be waiting for a deletion.
func (d *decider) defeats(a *event.Append, c *event.Condition) bool {
	switch c.Kind {
	case event.StreamAtVersion:
		_, version := appendedTo(a, c.Stream)
		return c.Version > 0 && c.Version < version
	case event.NoMatch, event.UnchangedSince:
		selection := d.state.rewrites().selection(c)
		return slices.ContainsFunc(a.Events, func(e event.Event) bool { return selection.Matches(&e) })
	}
	return false
}
