package dispatch

import (
	"context"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Abandoned counts the unacknowledged events of a consumer group that its definition in next does not select, and that the group
// would therefore never deliver. It stops at MaxCounted.
func Abandoned(ctx context.Context, m fsm.Reader, g, next *group.Group) (count int, err error) {
	searched := m.Idle(g).Through // see StateOf
	v := m.View(0)
	defer v.Close()
	cursor, err := group.Cursor(v.State(), g)
	if err != nil {
		return 0, err
	}
	before, after := withAllNames(m, g), withAllNames(m, next)
	add := func(s fsm.Selection, key string) error {
		if count == MaxCounted {
			return nil
		}
		return v.Each(ctx, s, func(e *event.Event) (bool, error) {
			hasKey := key == "" || before.IDOf(e).Key == key
			if hasKey && before.Delivers(e) && !after.Delivers(e) {
				count++
			}
			return count < MaxCounted, nil
		})
	}
	addOne := func(position uint64) error {
		return add(fsm.Selection{Filter: before.Filter(), After: position - 1, Before: position + 1}, "")
	}

	err = group.EachRow(v.State(), g, func(id group.ID, row *group.Row) (bool, error) {
		if id.Alone != 0 {
			return true, addOne(id.Alone)
		}
		settled := row.Done
		if len(row.Open) > 0 {
			settled = row.Open[0] - 1
		}
		return true, add(fsm.Selection{Filter: before.FilterOf(id.Key), After: settled, Before: cursor + 1}, id.Key)
	})
	if err != nil {
		return 0, err
	}
	err = group.EachParked(v.State(), g, 0, func(p group.Parked) (bool, error) {
		if p.Blocks { // it was counted with its row
			return true, nil
		}
		return count < MaxCounted, addOne(p.Position) // a retry would drop it
	})
	if err != nil {
		return 0, err
	}
	err = add(fsm.Selection{Filter: before.Filter(), After: max(cursor, searched)}, "")
	return count, err
}
