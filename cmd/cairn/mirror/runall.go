package mirror

import (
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
	runCtx, stop := context.WithCancel(ctx)
	defer stop()

	var mu sync.Mutex // guards active and errs
	active := len(mirrors)
	errs := make([]error, len(mirrors))
	var wg sync.WaitGroup
	for i, m := range mirrors {
		wg.Go(func() {
			var reportedStop time.Time
			for {
				err := m.Run(runCtx, once)
				if runCtx.Err() != nil {
					return
				}

				mu.Lock()
				errs[i] = err
				active--
				if active == 0 {
					stop()
				}
				mu.Unlock()
				if once {
					return
				}

				if !m.status.Since.Equal(reportedStop) && runCtx.Err() == nil { // report each new stop, even if its cause is the same as before
					reportedStop = m.status.Since
					m.Logf("table %s has stopped, the others continue: %v; trying again every %s", TableName(m.Projection), err, m.Database.limits.retry)
				}
				if sleep.For(runCtx, m.Database.limits.retry) != nil {
					return
				}
				mu.Lock()
				active++
				mu.Unlock()
			}
		})
	}

	wg.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return joinOnOneLine(errs)
}

// joinOnOneLine is like errors.Join, but separates the messages with semicolons.
func joinOnOneLine(errs []error) error {
	var joined error
	for _, err := range errs {
		if joined == nil {
			joined = err
		} else if err != nil {
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}
