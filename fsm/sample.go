package fsm

import (
	"context"
	"errors"
	"time"

	"cairn/event"
)

// After its deadline, a search continues until it reaches either limit.
const (
	sampleEvents = 100                   // events visited in total
	sampleGrace  = 25 * time.Millisecond // time since the search noticed the deadline
)

// Sample is like Each, for a search with a time limit. It visits the first events even if the deadline of ctx has
// passed, so that a check does not pass untested because a stall or an earlier search used up the time.
func (v *View) Sample(ctx context.Context, s Selection, visit func(*event.Event) (more bool, err error)) error {
	events := 0
	var graceEnds time.Time
	return v.Each(context.WithoutCancel(ctx), s, func(e *event.Event) (bool, error) {
		switch err := ctx.Err(); {
		case err == nil:
		case events >= sampleEvents || !errors.Is(err, context.DeadlineExceeded):
			return false, err
		case graceEnds.IsZero():
			graceEnds = time.Now().Add(sampleGrace)
		case time.Now().After(graceEnds):
			return false, err
		}
		events++
		return visit(e)
	})
}
