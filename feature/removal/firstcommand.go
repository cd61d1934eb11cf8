package removal

import (
	"context"
	"slices"

	"cairn/event"
)

// An erasure or deletion may take several commands, and a client may send it several times with one idempotency key. An attempt
// can arrive after the client has continued with other work. A removal with a key therefore selects nothing beyond the position
// of its first command, whichever attempt committed that. From event.ClusterVersionCalls on, an attempt that removes nothing
// also commits a command, which only records the key.
//
// A planner looks for the first command after it has fixed the position of its plan. If it finds none, the plan precedes that
// command. If it looked earlier, another attempt could finish between the two steps.

// earliest returns the lowest of the positions that are not 0, or 0 if there is none.
func earliest(positions ...uint64) (lowest uint64) {
	for _, position := range positions {
		if position > 0 && (lowest == 0 || position < lowest) {
			lowest = position
		}
	}
	return lowest
}

// firstErasurePart returns the position of the first system event of the erasure with this ID, or 0 if there is none.
func (remover *Remover) firstErasurePart(id string) uint64 {
	for part := range remover.Reads.Erasures().PartsAfter(0) {
		if part.ID == id {
			return part.Position
		}
	}
	return 0
}

// firstErasureCommand returns the position of the first command of the request that has this key and erasure ID, or 0 if there is
// none yet.
func (remover *Remover) firstErasureCommand(ctx context.Context, key, id string) (uint64, error) {
	recorded, err := remover.CallPosition(ctx)
	part := remover.firstErasurePart(id)
	if err != nil || part == 0 {
		return recorded, err
	}
	v := remover.Reads.View(0)
	defer v.Close()
	e, err := v.Stored(part)
	if err != nil {
		return 0, err
	}
	// If the part records a call, CallPosition tells whether that is this one. Another request with the same key must see the
	// newer events, or it would pass for a retry and keep them.
	if e.AppendKey != "" && key != id {
		return recorded, nil
	}
	return earliest(recorded, part), nil
}

// firstDeletionCommand returns the position of the first command of the deletion whose final event has the ID eventID. It
// returns 0 if there is none yet, or if the request has no idempotency key.
func (remover *Remover) firstDeletionCommand(ctx context.Context, eventID string) (uint64, error) {
	if eventID == "" {
		return 0, nil
	}
	recorded, err := remover.CallPosition(ctx)
	if err != nil {
		return 0, err
	}
	first, err := remover.deletionPosition(firstEventID(eventID))
	if err != nil {
		return 0, err
	}
	final, err := remover.deletionPosition(eventID)
	return earliest(recorded, first, final), err
}

// planUpToFirstCommand is like PlanDeletion, but keeps the events after the deletion's first command. It turns the targets
// that have such events into truncations, in place.
func (remover *Remover) planUpToFirstCommand(ctx context.Context, eventID string, targets []DeleteTarget) (DeletePlan, error) {
	for {
		plan, err := PlanDeletion(ctx, remover.Reads, targets...)
		if err != nil {
			return DeletePlan{}, err
		}
		first, err := remover.firstDeletionCommand(ctx, eventID)
		if err != nil || first == 0 {
			return plan, err
		}
		positions, err := plan.Positions()
		if err != nil || !slices.ContainsFunc(positions, func(position uint64) bool { return position > first }) {
			return plan, err
		}
		if err := remover.keepEventsAfter(first, targets); err != nil {
			return DeletePlan{}, err
		}
	}
}

// keepEventsAfter limits each target whose stream has grown since position to the versions that it had then.
func (remover *Remover) keepEventsAfter(position uint64, targets []DeleteTarget) error {
	then := remover.Reads.View(position).WithDeleted()
	defer then.Close()
	now := remover.Reads.View(0)
	defer now.Close()
	for i := range targets {
		target := &targets[i]
		versionThen, err := then.Version(target.Stream)
		if err != nil {
			return err
		}
		version, err := now.Version(target.Stream)
		if err != nil {
			return err
		}
		if version > versionThen {
			target.BeforeVersion = earliest(target.BeforeVersion, versionThen+1)
		}
	}
	return nil
}

// firstEventID returns the ID of the first event of a deletion with several commands, given that of its final event. Both are
// empty if there is no idempotency key.
func firstEventID(eventID string) string {
	if eventID == "" {
		return ""
	}
	return eventID + "-first"
}

// hasDeletionEvent reports whether the $deletions stream contains an event with the given ID.
func (remover *Remover) hasDeletionEvent(id string) (bool, error) {
	position, err := remover.deletionPosition(id)
	return position > 0, err
}

// deletionPosition returns the position of the event of the $deletions stream with the given ID, or 0.
func (remover *Remover) deletionPosition(id string) (uint64, error) {
	if id == "" {
		return 0, nil
	}
	v := remover.Reads.View(0)
	defer v.Close()
	position, known, err := v.Lookup(id, event.StreamDeletions)
	if !known {
		return 0, err
	}
	return position, err
}
