package process

import (
	"context"
	"encoding/json"
	"strings"

	"cairn/event"
)

// Origins returns the positions of the events from which the workflow identified by tag started: its Begun events and,
// if it can still be identified, its start event. It returns nil if the workflow has not started.
func (n *Needs) Origins(ctx context.Context, g *Group, tag string) (positions []uint64, err error) {
	var begun uint64 // position of the first Begun event, if it was erased
	var cause string // its causation ID, which is the start event's ID
	err = n.backward(ctx, event.Filter{Stream: g.Stream(tag), Query: g.ownTypes(TypeBegun)}, func(e *event.Event) bool {
		positions = append(positions, e.Position)
		var b begunData
		if e.Erased && e.Version == 1 {
			begun = e.Position
			cause = strings.Clone(e.CausationID)
		} else if !e.Erased && json.Unmarshal(e.Data, &b) == nil && b.State == nil && b.Rerun == nil { // b.After is the start event's position in a first run
			positions = append(positions, b.After)
		}
		return true
	})
	if err != nil || cause == "" {
		return positions, err
	}

	start, err := n.oldestHeard(ctx, g, tag, func(e *event.Event) bool { return e.Position < begun && e.ID == cause })
	if start > 0 {
		positions = append(positions, start)
	}
	return positions, err
}

// PendingStarts returns the positions of the events that may start the workflow identified by tag, which must not have
// started. pending reports whether the consumer group has yet to handle an event. If the start type is known, the
// result is the oldest pending event of that type. Otherwise it is every pending event, and possibly none of them starts
// the workflow.
func (n *Needs) PendingStarts(ctx context.Context, g *Group, tag string, pending func(*event.Event) bool) (positions []uint64, known bool, err error) {
	known = g.StartType != ""
	err = n.backward(ctx, g.heardBy(tag), func(e *event.Event) bool {
		canStart := e.Type != g.Own(TypeWoken) && len(g.Tags(e)) == 1 && g.HearsIn(e.Stream)
		switch {
		case !canStart || !pending(e):
		case !known:
			positions = append(positions, e.Position)
		case g.isAmong(e.Type, g.StartType):
			positions = []uint64{e.Position}
		}
		return true
	})
	return positions, known, err
}

// oldestHeard returns the position of the group's oldest event that has tag and satisfies wanted, or 0.
func (n *Needs) oldestHeard(ctx context.Context, g *Group, tag string, wanted func(*event.Event) bool) (position uint64, err error) {
	err = n.backward(ctx, g.heardBy(tag), func(e *event.Event) bool {
		if g.HearsIn(e.Stream) && wanted(e) {
			position = e.Position
		}
		return true
	})
	return position, err
}
