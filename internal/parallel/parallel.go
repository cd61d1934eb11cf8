// Package parallel runs functions concurrently.
package parallel

import "sync"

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
