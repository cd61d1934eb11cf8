package measure

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Arrivals generates open-loop load until end: calls start at random times, rate per second on average, whether or not
// earlier ones have returned. It returns the latency in microseconds of each call that started after begin, or the first error.
func Arrivals(ctx context.Context, rate int, begin, end time.Time, call func(context.Context) error) ([]int64, error) {
	var mu sync.Mutex
	var latencies []int64
	calls, running := errgroup.WithContext(ctx)
	next := time.Now()
	for next.Before(end) && Sleep(running, time.Until(next)) == nil {
		sent := time.Now()
		calls.Go(func() error {
			err := call(running)
			if err == nil && !sent.Before(begin) {
				mu.Lock()
				defer mu.Unlock()
				latencies = append(latencies, time.Since(sent).Microseconds())
			}
			return err
		})
		next = next.Add(time.Duration(rand.ExpFloat64() / float64(rate) * float64(time.Second)))
	}
	if err := calls.Wait(); err != nil {
		return nil, err
	}
	return latencies, ctx.Err()
}
