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

// sampleLimit applies the deadline of a context to a search.
type sampleLimit struct {
	events    int
	graceEnds time.Time
}

// admit must be called before each event. It returns the error of ctx if the search must end.
func (l *sampleLimit) admit(ctx context.Context) error {
	switch err := ctx.Err(); {
	case err == nil:
	case l.events >= sampleEvents || !errors.Is(err, context.DeadlineExceeded):
		return err
	case l.graceEnds.IsZero():
		l.graceEnds = time.Now().Add(sampleGrace)
	case time.Now().After(l.graceEnds):
		return err
	}
	l.events++
	return nil
}

// Sample is like Each, for a search with a time limit. It visits the first events even if the deadline of ctx has
// passed, so that a check does not pass untested because a stall or an earlier search used up the time.
func (v *View) Sample(ctx context.Context, s Selection, visit func(*event.Event) (more bool, err error)) error {
	var limit sampleLimit
	return v.Each(context.WithoutCancel(ctx), s, func(e *event.Event) (bool, error) {
		if err := limit.admit(ctx); err != nil {
			return false, err
		}
		return visit(e)
	})
}
