package dispatch

import (
	"context"
	"math"
	"strings"

	"cairn/fsm"
	"cairn/fsm/group"
)

// HeldID returns the request ID of a lease that is still held at the log time now, and whose ID has a prefix. It returns ""
// if there is none. A request with that ID gets the same deliveries again.
func HeldID(ctx context.Context, m fsm.Reader, name, prefix string, now int64) (id string, err error) {
	g := m.Groups().Find(name)
	if g == nil {
		return "", nil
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
			id = strings.Clone(granted.ID)
		}
		return id == "", ctx.Err()
	})
	return id, err
}
