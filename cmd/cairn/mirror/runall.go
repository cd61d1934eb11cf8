package mirror

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"cairn/internal/sleep"
)

// RunAll runs mirrors concurrently. A failure stops only the affected table. Unless once is set, a stopped table is
// retried periodically, so it resumes when the cause is fixed. RunAll returns when ctx is done, or with the errors of
// all tables when none is running.
func RunAll(ctx context.Context, mirrors []*Mirror, once bool) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex // guards going and faults
	going, faults := len(mirrors), make([]error, len(mirrors))
	var all sync.WaitGroup
	for i, m := range mirrors {
		all.Go(func() {
			for reported := (time.Time{}); ; {
				err := m.Run(running, once)
				if running.Err() != nil {
					return
				}
				mu.Lock()
				faults[i] = err
				going--
				if going == 0 {
					stop()
				}
				mu.Unlock()
				if once {
					return
				}
				if !m.status.Since.Equal(reported) && running.Err() == nil { // report each new stop, even if its cause is the same as before
					reported = m.status.Since
					m.Logf("table %s has stopped, the others continue: %v; trying again every %s", TableName(m.Projection), err, m.Database.limits.retry)
				}
				if sleep.For(running, m.Database.limits.retry) != nil {
					return
				}
				mu.Lock()
				going++
				mu.Unlock()
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var together error // unlike errors.Join, keep the message on one line
	for _, err := range faults {
		if together == nil || err == nil {
			together = cmp.Or(together, err)
		} else {
			together = fmt.Errorf("%w; %w", together, err)
		}
	}
	return together
}
