package fsm

import (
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
		set, err := v.Stored(position)
		if err != nil {
			return false, err
		}
		scheduled, err := v.Stored(position + 1)
		if err != nil || scheduled.Erased {
			return true, err
		}
		c, err := event.DecodeCommand(scheduled.Data)
		if err != nil {
			return false, fmt.Errorf("the append of the timer at position %d: %w", position, err)
		}
		return true, visit(set.ID, &c.Append)
	})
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

// Rebase advances the basis of a timer's event.UnchangedSince condition to the view's position, unless a selected event
// was appended, erased or deleted. It reports whether it did.
//
// A basis also fails after changes that only affect how events are read, such as a restore or a new schema. A client then
// reads again and retries, which a timer cannot do.
func (v *View) Rebase(c *event.Condition) (bool, error) {
	defer v.index.Hide(v.index.Hidden())
	v.index.Hide(nil)
	selection := v.rewrites().selection(c)
	_, appended, err := v.index.Conflict(selection, c.After)
	if err != nil || appended {
		return false, err
	}
	removals := append(v.Deletions.After(c.After), v.Erasures.After(c.After)...)
	removed, err := v.index.Intersects(selection, index.Events{Lists: removals})
	if err != nil || removed {
		return false, err
	}
	// Only recent deletions are listed. An older one counts if it has removed the whole stream.
	if c.Stream != "" && !v.Deletions.Remembers(c.After) && v.Deletions.NewestOf(c.Stream) > c.After {
		head, err := v.index.Head(c.Stream)
		if err != nil || v.Deletions.Deleted(head.Last) {
			return false, err
		}
	}
	c.After = v.position
	c.Projection = ""
	return true, nil
}
