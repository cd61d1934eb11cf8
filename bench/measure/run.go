package measure

import (
	"context"
	"sync"
	"time"
)

const (
	// lateLimit is the grace period for requests in flight at the end of a run.
	lateLimit = 10 * time.Second
	// failedPause is a client's pause after a request that failed, so that it doesn't spin.
	failedPause = 20 * time.Millisecond
)

// Result is what the clients of a measurement saw.
type Result struct {
	Took   Histogram // latencies of the requests that succeeded during the measurement
	Failed uint64    // failed requests, including those of the warm-up
	Err    error     // the last failure
}

// Run generates closed-loop load. It warms up until begin, and measures from begin to end.
//
// connect is called once per client and returns a function that sends one request. Each client runs in its own goroutine. The requests'
// context is cancelled when Run returns.
func Run(ctx context.Context, clients int, begin, end time.Time, connect func(client int) func(context.Context) error) Result {
	requests, cancel := context.WithDeadline(ctx, end.Add(lateLimit))
	defer cancel()
	results := make([]Result, clients)
	var work sync.WaitGroup
	for i := range results {
		send := connect(i)
		work.Go(func() { results[i].run(ctx, begin, end, func() error { return send(requests) }) })
	}
	work.Wait()
	var all Result
	for i := range results {
		r := &results[i]
		all.Took.Merge(&r.Took)
		all.Failed += r.Failed
		if r.Err != nil {
			all.Err = r.Err
		}
	}
	return all
}

func (r *Result) run(ctx context.Context, begin, end time.Time, send func() error) {
	for sent := time.Now(); sent.Before(end) && ctx.Err() == nil; {
		err := send()
		now := time.Now()
		switch {
		case err == nil:
			if !now.Before(begin) && now.Before(end) {
				r.Took.Add(now.Sub(sent))
			}
		case ctx.Err() == nil:
			r.Failed++
			r.Err = err
			_ = Sleep(ctx, failedPause) // the loop ends with ctx
			now = time.Now()
		}
		sent = now
	}
}

// Sleep waits for the duration, or returns an error if ctx is done first.
func Sleep(ctx context.Context, long time.Duration) error {
	select {
	case <-time.After(long):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
