package fsm

import (
	"testing"
	"testing/synctest"

	"cairn/fsm/index"
)

func TestRecentStats_BlockedIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recentStats
		results := make(chan index.Stats, 1)
		defer close(results)
		expect := func(when string, want uint64) {
			if got := r.get(func() index.Stats { return <-results }).Flushes; got != want {
				t.Errorf("%s: got %d flushes, want %d", when, got, want)
			}
		}
		results <- index.Stats{Flushes: 1}
		expect("before the fault", 1)
		expect("while the index is blocked", 1)
		results <- index.Stats{Flushes: 2}
		expect("after the fault", 2)
	})
}
