package fsm

import (
	"context"
	"fmt"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/index"
)

// EachPendingTimer calls visit with the ID and the append of each pending timer that is not erased, earliest first, until
// visit returns an error. Each event has the schema version that it was written in, or event.BeforeSchemas.
func (v *View) EachPendingTimer(visit func(id string, a *event.Append) error) error {
	return group.EachTimer(v.State(), 0, 0, func(position uint64, _ int64) (bool, error) {
		if position >= v.position { // the timer was set after the view was opened
			return true, nil
		}
		return true, v.visitTimer(position, visit)
	})
}

// EachPendingTimerAfter is like EachPendingTimer, but reads only the timers that were set after a position, in any order.
func (v *View) EachPendingTimerAfter(ctx context.Context, after uint64, visit func(id string, a *event.Append) error) error {
	if after == 0 {
		return v.EachPendingTimer(visit) // does not read the timers that have ended
	}
	return v.Each(ctx, Selection{Filter: event.Filter{Stream: event.StreamTimers}, After: after}, func(e *event.Event) (bool, error) {
		if !isTimerAppend(e) {
			return true, nil
		}
		due, _, err := group.TimerState(v.State(), e.Position-1)
		if due == 0 || err != nil {
			return true, err
		}
		return true, v.visitTimer(e.Position-1, visit)
	})
}

// visitTimer calls visit for the timer that was set at a position, unless it is erased.
func (v *View) visitTimer(position uint64, visit func(id string, a *event.Append) error) error {
	set, err := v.Stored(position)
	if err != nil {
		return err
	}
	scheduled, err := v.Stored(position + 1)
	if err != nil || scheduled.Erased {
		return err
	}
	a, err := ScheduledAppend(&scheduled)
	if err != nil {
		return err
	}
	return visit(set.ID, a)
}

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
	removals := append(v.Deletions.After(c.After), v.Erasures.After(c.After)...)
	removed, err := v.index.Intersects(selection, index.Events{Lists: removals})
	if err != nil || removed {
		return BasisChanged, err
	}
	mayBeAffected := c.Stream == "" || v.Deletions.NewestOf(c.Stream) > c.After
	if mayBeAffected && !v.Deletions.Remembers(c.After) {
		deleted, err := v.index.Intersects(selection, index.Events{Set: v.Deletions.Events()})
		if err != nil || deleted {
			return BasisUnknown, err
		}
	}
	c.After = v.position
	c.Projection = ""
	return BasisAdvanced, nil
}
