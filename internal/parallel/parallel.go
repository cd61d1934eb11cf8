// Package parallel runs functions concurrently.
package parallel

import (
	"sync"
	"sync/atomic"
)

// Map calls f concurrently for every item, and returns the results in list order.
func Map[T, R any](list []T, f func(T) R) []R {
	results := make([]R, len(list))
	var running sync.WaitGroup
	for i, item := range list {
		running.Go(func() { results[i] = f(item) })
	}
	running.Wait()
	return results
}

// Each calls do for the numbers from 0 to count-1, on up to workers goroutines. The calls begin in ascending order, and those with
// the same worker never overlap. After an error, no further call begins. Each returns the first error.
func Each(count, workers int, do func(worker, number int) error) error {
	var next atomic.Int64
	var first atomic.Pointer[error]
	var running sync.WaitGroup
	for worker := range min(count, workers) {
		running.Go(func() {
			for first.Load() == nil {
				number := int(next.Add(1)) - 1
				if number >= count {
					return
				}
				if err := do(worker, number); err != nil {
					first.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	running.Wait()
	if err := first.Load(); err != nil {
		return *err
	}
	return nil
}
