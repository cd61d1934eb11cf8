package dispatch

import (
	"cmp"
	"math"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Consumer groups never deliver deleted events. An event that is already leased stays open until the worker settles it
// or the lease expires. The leader then proposes dropping it, so that it does not block later events with the same key.
// The leader also drops deleted events that are parked, and ends the backoff of those awaiting a retry.
//
// Events that no longer match the group after a definition change are treated the same way, except that parked ones are
// left to an operator.

// dropGone skips an ordering key's next unacknowledged event if it was deleted or no longer matches the group, and reports whether it did.
func (s *search) dropGone(id group.ID, row *group.Row) (bool, error) {
	position := id.Alone
	if len(row.Open) > 0 {
		position = row.Open[0]
	}
	if position == 0 {
		return false, nil
	}
	gone, err := s.gone(position)
	if gone {
		s.drop(id, row, position)
	}
	return gone, err
}

// gone reports whether an event that the consumer group's cursor has passed was since deleted, or no longer matches the group's filter.
func (s *search) gone(position uint64) (bool, error) {
	if s.view.Deleted(position) {
		return true, nil
	}
	if s.group.Matched < position { // the filter has not changed since the event was delivered
		return false, nil
	}
	e, err := s.view.Stored(position)
	if err != nil {
		return false, err
	}
	return !s.def.Delivers(&e), nil
}

// drop makes the next proposal skip an ordering key's deleted event at position, or all its deleted events if position is the cursor.
func (s *search) drop(id group.ID, row *group.Row, position uint64) {
	s.expired = append(s.expired, event.Result{Key: id.Key, Position: position, Fence: row.Fence, Result: event.ResultDeleted})
}

// dropWaiting makes the next proposal clear the parked or delayed events that can no longer be delivered. It scans once after each deletion
// or change to the group.
func (s *search) dropWaiting(m *fsm.Machine, now int64) error {
	deletions := s.view.Deletions
	idle := m.Idle(s.group)
	nothingIsGone := deletions == nil && s.group.Matched == 0
	checkedBefore := idle.Checked && idle.Deletions == deletions
	if nothingIsGone || checkedBefore {
		return nil
	}

	stillLeased := false // an undeliverable event is still leased, and may be delayed or parked later
	err := group.EachDue(s.view.State(), s.group, group.Span{Since: now + 1, Until: math.MaxInt64}, func(d group.Due) (bool, error) {
		row, err := group.RowOf(s.view.State(), s.group, d.ID)
		hasRow := err == nil && row != nil
		gone := false
		if hasRow && row.Pauses(now) {
			gone, err = s.gone(row.Done + 1) // the event awaiting a retry
		} else if hasRow && !stillLeased && len(row.Open) > 0 {
			stillLeased, err = s.gone(row.Open[0])
		}
		if gone {
			s.expired = append(s.expired, event.Result{Key: d.ID.Key, Position: row.Done + 1, Result: event.ResultRedo})
		}
		return len(s.expired) < MaxBusy, cmp.Or(err, s.ctx.Err())
	})
	if err != nil {
		return err
	}

	err = group.EachParked(s.view.State(), s.group, 0, func(p group.Parked) (bool, error) {
		if s.view.Deleted(p.Position) {
			s.expired = append(s.expired, event.Result{Key: p.ID.Key, Position: p.Position, Result: event.ResultDrop})
		}
		return len(s.expired) < MaxBusy, s.ctx.Err()
	})
	if err != nil {
		return err
	}

	if len(s.expired) == 0 && !stillLeased {
		m.NoteIdle(func(i *fsm.Idle) {
			i.Deletions = deletions
			i.Checked = true
		}, s.group)
	}
	return nil
}
