package work

import (
	"testing"
	"time"
)

func TestPauseAfterSearch(t *testing.T) {
	const took = 100 * time.Microsecond
	start := time.Unix(1000, 0)
	now := start
	var pausedUntil time.Time
	searchCount, unpausedCount := 0, 0
	for ; now.Sub(start) < 10*time.Second; searchCount++ {
		pausedUntil = pauseAfterSearch(pausedUntil, now, took)
		now = now.Add(took)
		if pausedUntil.After(now) {
			now = pausedUntil
		} else {
			unpausedCount++
		}
	}
	if unpausedCount < 10 {
		t.Errorf("%d searches of an idle node ran without a pause, want at least 10", unpausedCount)
	}
	if busy, limit := time.Duration(searchCount)*took, (10*time.Second+maxSearchCredit)/searchShare+took; busy > limit {
		t.Errorf("constant searching took %s of 10s, want at most %s", busy, limit)
	}
}
