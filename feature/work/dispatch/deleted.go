package dispatch

import (
	"cmp"
	"math"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Groups hand out no deleted event. One that a worker has stays open until the worker settles it, or its lease ends. Then the
// leader proposes that the group drops it, so that later events of its key don't wait for it. It does the same for
// deleted events that wait for a person, and ends the pause of those that wait after a failure.
//
// An event that the group doesn't match any more, after a change of its definition, is treated in the same way. But if it is
// parked, a person decides about it.

// dropGone notes that the first open event of a due key was deleted, or that the group doesn't match it any more. It reports
// whether that is so.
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

// gone reports whether an event up to the cursor was deleted, or the group doesn't match it any more.
func (s *search) gone(position uint64) (bool, error) {
	if s.view.Deleted(position) {
		return true, nil
	}
	if s.group.Matched < position { // it matched when it was handed out, or given back
		return false, nil
	}
	e, err := s.view.Stored(position)
	return err == nil && !s.def.Match.Matches(&e), err
}

// drop notes that events of a key are deleted: the one at a position, or all up to the cursor.
func (s *search) drop(id group.ID, row *group.Row, position uint64) {
	s.expired = append(s.expired, event.Result{Key: id.Key, Position: position, Fence: row.Fence, Result: event.ResultDeleted})
}

// dropWaiting notes which events that wait for a person or until a time are gone, once after each deletion and change of the
// group.
func (s *search) dropWaiting(m *fsm.Machine, now int64) error {
	deletions, idle := s.view.Deletions, m.Idle(s.group)
	nothingIsGone := deletions == nil && s.group.Matched == 0
	checkedBefore := idle.Looked && idle.Kept == deletions
	if nothingIsGone || checkedBefore {
		return nil
	}
	held := false // a worker has one that is gone, and may yet give it back
	err := group.EachDue(s.view.State(), s.group, group.Span{Since: now + 1, Until: math.MaxInt64}, func(d group.Due) (bool, error) {
		row, err := group.RowOf(s.view.State(), s.group, d.ID)
		hasRow := err == nil && row != nil
		gone := false
		if hasRow && row.Pauses(now) {
			gone, err = s.gone(row.Done + 1) // the event that was given back
		} else if hasRow && !held && len(row.Open) > 0 {
			held, err = s.gone(row.Open[0])
		}
		if gone {
			s.expired = append(s.expired, event.Result{Key: d.ID.Key, Position: row.Done + 1, Result: event.ResultRedo})
		}
		return len(s.expired) < maxBusy, cmp.Or(err, s.ctx.Err())
	})
	if err != nil {
		return err
	}
	err = group.EachParked(s.view.State(), s.group, 0, func(p group.Parked) (bool, error) {
		if s.view.Deleted(p.Position) {
			s.expired = append(s.expired, event.Result{Key: p.ID.Key, Position: p.Position, Result: event.ResultDrop})
		}
		return len(s.expired) < maxBusy, s.ctx.Err()
	})
	if err == nil && len(s.expired) == 0 && !held {
		m.NoteIdle(func(i *fsm.Idle) { i.Kept, i.Looked = deletions, true }, s.group)
	}
	return err
}
