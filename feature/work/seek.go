package work

import (
	"context"
	"errors"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
)

const (
	// DrainTime is how long a seek waits for the consumer group's outstanding leases to finish.
	DrainTime = 30 * time.Second
	// moveTime is how long a consumer group stays paused after DrainTime, so that the seek can commit.
	moveTime = 5 * time.Second
)

// PositionBefore returns the position just before the first event whose time is t or later.
func (s *Groups) PositionBefore(t int64) (uint64, error) {
	v := s.Reads.View(0)
	defer v.Close()
	c, err := v.Select(fsm.Selection{Filter: event.Filter{FromTime: t}})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if c.Next() {
		return c.Event().Position - 1, nil
	}
	return v.Position(), c.Err()
}

// Drain pauses g for a Move, waits for its leases to finish, and returns the position of the pause. The pause expires
// automatically in case this node fails before the move.
func (s *Groups) Drain(ctx context.Context, g *group.Group) (uint64, error) {
	pause := event.GroupPaused{Name: g.Name, Paused: true, For: int64(DrainTime + moveTime)}
	paused, err := s.Change(ctx, event.StreamGroups, event.TypeGroupPaused, pause)
	if err != nil {
		return 0, err
	}
	return paused.First, s.awaitDrained(ctx, g)
}

// Move moves the cursor of g to after, and ends the pause whose position Drain has returned.
func (s *Groups) Move(ctx context.Context, g *group.Group, after, paused uint64) error {
	_, err := s.Change(ctx, event.StreamGroups, event.TypeGroupMoved, event.GroupMoved{Name: g.Name, After: after, Paused: paused})
	if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && !refused.Transient {
		return task.Reject(api.CodeClusterConflict, "%s", refused.Reason)
	}
	return err
}

// drainCheck is the polling interval of awaitDrained. Polling is needed because leases expire without a state change.
const drainCheck = time.Second

// awaitDrained waits up to DrainTime until the paused group g has no outstanding leases.
func (s *Groups) awaitDrained(ctx context.Context, g *group.Group) error {
	until := time.Now().Add(DrainTime)
	for {
		changed := s.Reads.Watch(fsm.Topic{Group: g.Name}).Done()
		state, err := dispatch.StateOf(ctx, s.Reads, g, s.LogTime())
		if err != nil || state.UnderWay == 0 {
			return err
		}
		if !time.Now().Before(until) {
			return task.Reject(api.CodeTimeout, "workers still have events of group %s after %s, so it was not moved: try again, or pause the group first and wait until 'cairn group show %s' reports no events in flight",
				g.Name, DrainTime, g.Name)
		}
		select {
		case <-changed:
		case <-time.After(drainCheck):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
