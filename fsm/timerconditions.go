package fsm

import (
	"slices"

	"cairn/event"
	"cairn/fsm/index"
)

// resolveTimers fixes the conditions of the timers that events set, so that each has a version or a position.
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
		changed, err := resolveConditions(timer.Append.Conditions, last, version)
		if err != nil {
			return err
		}
		if changed {
			events[i].Data = event.EncodeCommand(nil, &timer)
		}
	}
	return nil
}

// resolveConditions makes each event.NoLaterEvents condition count from position, unless it has inherited a position from
// a replaced timer. It reports whether it changed any. version returns the version of a stream at that position, or 0.
//
// For an existing stream, the condition becomes an expected version, which also detects the stream's deletion. Version 0
// and event.NoMatch cannot serve for the other cases, because they hold again once the later events are deleted.
func resolveConditions(conditions []event.Condition, position uint64, version func(stream string) (uint64, error)) (changed bool, err error) {
	for i := range conditions {
		c := &conditions[i]
		if c.Kind != event.NoLaterEvents || c.After > 0 {
			continue
		}
		changed = true
		c.After = position
		if c.HasQuery() {
			continue
		}
		current, err := version(c.Stream)
		if err != nil {
			return false, err
		}
		if current > 0 {
			*c = event.Condition{Kind: event.StreamAtVersion, Stream: c.Stream, Version: current}
		}
	}
	return changed, nil
}

// laterEvent returns why the resolved event.NoLaterEvents condition c does not hold in x, or nil. Deleted events count.
func (r rewrites) laterEvent(x *index.View, c *event.Condition, verifiedTo uint64) (*event.Conflict, error) {
	defer x.Hide(x.Hidden())
	x.Hide(nil)
	position, appended, err := x.Conflict(r.selection(c), max(c.After, verifiedTo))
	if err != nil || !appended {
		return nil, err
	}
	return &event.Conflict{Kind: c.Kind, Stream: c.Stream, Position: position}, nil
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
