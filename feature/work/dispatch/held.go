package dispatch

import (
	"context"
	"math"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Held returns the first event of each lease that is still held at the log time now, and whose request ID has a prefix. It
// stops after limit leases.
func Held(ctx context.Context, m fsm.Reader, name, prefix string, now int64, limit int) (held []event.Settlement, err error) {
	g := m.Groups().Find(name)
	if g == nil {
		return nil, nil
	}
	v := m.View(0)
	defer v.Close()
	err = group.EachDue(v.State(), g, group.Span{Since: now + 1, Until: math.MaxInt64}, func(due group.Due) (bool, error) {
		row, err := group.RowOf(v.State(), g, due.ID)
		if err != nil {
			return false, err
		}
		isLeased := row != nil && !row.Parked && len(row.Open) > 0
		if !isLeased || row.Fence > v.Position() || v.Deleted(row.Open[0]) { // rows may be newer than the view
			return true, ctx.Err()
		}
		granted, err := v.Event(row.Fence)
		if err != nil {
			return false, err
		}
		if strings.HasPrefix(granted.ID, prefix) {
			held = append(held, event.Settlement{Group: name, Position: row.Open[0], Fence: row.Fence})
		}
		return len(held) < limit, ctx.Err()
	})
	return held, err
}
