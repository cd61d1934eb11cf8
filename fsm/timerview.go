package fsm

import (
	"fmt"

	"cairn/event"
	"cairn/fsm/index"
)

// ScheduledAppend decodes a timer-append event that has its payload.
func ScheduledAppend(e *event.Event) (*event.Append, error) {
	c, err := event.DecodeCommand(e.Data)
	if err != nil {
		return nil, fmt.Errorf("the append of the timer at position %d: %w", e.Position-1, err)
	}
	return &c.Append, nil
}

// Repeated returns the Duplicate or IDReused outcome that the event IDs of a would cause, or nil if none of them is in
// use. version is the cluster version.
func (v *View) Repeated(a *event.Append, version uint32) (*event.Outcome, error) {
	again, err := v.ids().repetition(a, version)
	if err != nil || again == nil {
		return nil, err
	}
	return &again.outcome, nil
}

// BasisState is the result of Rebase. The state of several bases is the minimum of their states.
type BasisState int

// These are the results of Rebase.
const (
	BasisChanged  BasisState = iota // a selected event was appended, erased or deleted
	BasisUnknown                    // a selected event was deleted, too long ago to tell whether that was before the basis
	BasisAdvanced                   // the selected events are unchanged
)

// Rebase advances the basis of a timer's event.UnchangedSince condition to the view's position, if it is certain that no
// selected event was appended, erased or deleted.
//
// A basis also fails after changes that only affect how events are read, such as a restore or a new schema. A client then
// reads again and retries, which a timer cannot do.
func (v *View) Rebase(c *event.Condition) (BasisState, error) {
	defer v.index.Hide(v.index.Hidden())
	v.index.Hide(nil)
	selection := v.rewrites().selection(c)
	_, appended, err := v.index.Conflict(selection, c.After)
	if err != nil || appended {
		return BasisChanged, err
	}
	removals := append(v.Deletions.DeletedAfter(c.After), v.Erasures.ErasedAfter(c.After)...)
	removed, err := v.index.Intersects(selection, index.Events{Lists: removals})
	if err != nil || removed {
		return BasisChanged, err
	}
	mayBeAffected := c.Stream == "" || v.Deletions.NewestPositionOf(c.Stream) > c.After
	if mayBeAffected && !v.Deletions.RemembersSince(c.After) {
		deleted, err := v.index.Intersects(selection, index.Events{Set: v.Deletions.Events()})
		if err != nil || deleted {
			return BasisUnknown, err
		}
	}
	c.After = v.position
	c.Projection = ""
	return BasisAdvanced, nil
}
