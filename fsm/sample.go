package fsm

import (
	"context"
	"errors"

	"cairn/event"
)

// A sample is large enough once it reaches either size.
const (
	sampleEvents = 100
	sampleBytes  = 256 << 10
)

// Sample is like Each, for a search with a time limit. It visits the first events even if the deadline of ctx has
// passed, so that a check never passes merely because a stall or an earlier search used up the time.
// Cancellation ends it at once.
func (v *View) Sample(ctx context.Context, s Selection, visit func(*event.Event) (more bool, err error)) error {
	events := 0
	bytes := 0
	return v.Each(context.WithoutCancel(ctx), s, func(e *event.Event) (bool, error) {
		enough := events >= sampleEvents || bytes >= sampleBytes
		err := ctx.Err()
		if err != nil && (enough || !errors.Is(err, context.DeadlineExceeded)) {
			return false, err
		}
		events++
		bytes += len(e.Data)
		return visit(e)
	})
}
