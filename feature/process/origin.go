package process

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/event"
)

// An import gives events new positions, but the payloads of a history keep those of the exported log. Tags and causation IDs survive an
// import, an erasure and a deletion, so they decide which event a stored position means.

// reference is what a Begun or Ignored event records about a start event.
type reference struct {
	from   uint64   // position of the referring event
	stored uint64   // the start event's position according to the payload; 0 if that was erased
	cause  string   // the start event's ID; empty if the end command of a release before 0.9 wrote the Begun event
	tags   []string // those of the referring event
}

func referenceOf(e *event.Event, stored uint64) reference {
	r := reference{from: e.Position, stored: stored, cause: strings.Clone(e.CausationID)}
	for _, tag := range e.Tags {
		r.tags = append(r.tags, strings.Clone(tag))
	}
	return r
}

// startReference returns the reference of a Begun event to its start event. ok is false if it may record a restart or a rerun.
func startReference(begun *event.Event) (r reference, ok bool) {
	if begun.Erased {
		return referenceOf(begun, 0), begun.Version == 1
	}
	var b begunData
	isFirstRun := json.Unmarshal(begun.Data, &b) == nil && b.State == nil && b.Rerun == nil
	return referenceOf(begun, b.After), isFirstRun
}

// beginnings returns the positions of a workflow's Begun events, and their references to start events.
func (n *Needs) beginnings(ctx context.Context, g *Group, tag string) (positions []uint64, starts []reference, err error) {
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeBegun)}, func(e *event.Event) bool {
		positions = append(positions, e.Position)
		if r, ok := startReference(e); ok {
			starts = append(starts, r)
		}
		return true
	})
	return positions, starts, err
}

// Origins returns the positions of the events from which the workflow identified by tag started: its Begun events and,
// if it can still be identified, its start event. It returns nil if the workflow has not started. It looks for the start
// event through withDeleted, which finds a deleted one only if its view shows deleted events.
func (n *Needs) Origins(ctx context.Context, g *Group, tag string, withDeleted *Needs) ([]uint64, error) {
	positions, starts, err := n.beginnings(ctx, g, tag)
	if err != nil {
		return nil, err
	}
	for _, r := range starts {
		start, err := withDeleted.resolve(ctx, g, tag, r)
		if err != nil {
			return nil, err
		}
		if start > 0 {
			positions = append(positions, start)
		}
	}
	return positions, nil
}

// resolve returns the position in this log of the start event that r refers to, or 0 if it cannot be identified.
func (n *Needs) resolve(ctx context.Context, g *Group, tag string, r reference) (uint64, error) {
	isValid, err := n.isIncoming(ctx, g, tag, r.stored, func(e *event.Event) bool {
		isCause := r.cause == "" || e.ID == r.cause
		return isCause && e.Position < r.from && e.Type != g.Own(TypeWoken)
	})
	switch {
	case err != nil:
		return 0, err
	case isValid:
		return r.stored, nil
	case r.cause != "":
		return n.findCause(ctx, g, tag, r)
	case r.stored > 0:
		return n.findOnlyStart(ctx, g, tag, r)
	}
	return 0, nil
}

// isIncoming reports whether the event at position has tag, lies outside that workflow's stream, and satisfies wanted, which may be nil.
func (n *Needs) isIncoming(ctx context.Context, g *Group, tag string, position uint64, wanted func(*event.Event) bool) (found bool, err error) {
	if position == 0 {
		return false, nil
	}
	err = n.read(ctx, tagged(tag), position+1, func(e *event.Event) bool {
		found = e.Position == position && e.Stream != g.Stream(tag) && (wanted == nil || wanted(e))
		return false
	})
	return found, err
}

// findCause returns the position of the event whose ID is r.cause, or 0. IDs are unique only within a stream. Of several such events, it
// chooses the one that a worker would have started from: the oldest of the start type since an earlier workflow used the tag.
func (n *Needs) findCause(ctx context.Context, g *Group, tag string, r reference) (position uint64, err error) {
	hasStartType := false
	err = n.read(ctx, tagged(tag), r.from, func(e *event.Event) bool {
		if e.Stream == g.Stream(tag) {
			return position == 0
		}
		isStartType := g.isAmong(e.Type, g.StartType)
		if e.ID == r.cause && g.canStart(e) && (isStartType || !hasStartType) {
			position = e.Position
			hasStartType = isStartType
		}
		return true
	})
	return position, err
}

// findOnlyStart returns the position of the start event of a Begun event without a cause, which has copied that event's tags. It returns 0
// unless exactly one event qualifies since an earlier workflow used the tag.
func (n *Needs) findOnlyStart(ctx context.Context, g *Group, tag string, r reference) (position uint64, err error) {
	slices.Sort(r.tags)
	count := 0
	err = n.read(ctx, tagged(tag), r.from, func(e *event.Event) bool {
		hasStartType := g.StartType == "" || g.isAmong(e.Type, g.StartType)
		if hasStartType && g.canStart(e) && slices.Equal(slices.Sorted(slices.Values(e.Tags)), r.tags) {
			position = e.Position
			count++
		}
		return count < 2 && e.Stream != g.Stream(tag)
	})
	if count != 1 {
		return 0, err
	}
	return position, err
}

// canStart reports whether e is an application's event that the group delivers to exactly one workflow.
func (g *Group) canStart(e *event.Event) bool {
	isHeard := g.isAmong(e.Type, g.Types...) && g.HearsIn(e.Stream)
	return isHeard && e.Type != g.Own(TypeWoken) && len(g.Tags(e)) == 1
}

func tagged(tag string) event.Filter {
	return event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{tag}}}}}
}

// PendingStarts returns the positions of the events that may start the workflow identified by tag, which must not have
// started. pending reports whether the consumer group has yet to handle an event. If the start type is known, the
// result is the oldest pending event of that type. Otherwise it is every pending event, and possibly none of them starts
// the workflow.
func (n *Needs) PendingStarts(ctx context.Context, g *Group, tag string, pending func(*event.Event) bool) (positions []uint64, known bool, err error) {
	known = g.StartType != ""
	err = n.backward(ctx, g.heardBy(tag), func(e *event.Event) bool {
		switch {
		case e.History || !g.canStart(e) || !pending(e):
		case !known:
			positions = append(positions, e.Position)
		case g.isAmong(e.Type, g.StartType):
			positions = []uint64{e.Position}
		}
		return true
	})
	return positions, known, err
}
