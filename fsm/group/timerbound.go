package group

import "sync"

// TimerBound is a lower bound on the due times of pending timers. Scans start there to skip the tombstones of the
// timers that fired since the last savepoint. It is safe for concurrent use.
type TimerBound struct {
	mu      sync.Mutex
	since   int64 // the bound; guarded by mu
	lowered int   // number of calls to Lower; guarded by mu
}

// Get returns the bound, and a counter that the caller passes to Raise to detect a concurrent Lower.
func (t *TimerBound) Get() (since int64, lowered int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.since, t.lowered
}

// Lower reduces the bound to at most due. The timer with that due time must already be in the index.
func (t *TimerBound) Lower(due int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.since = min(t.since, due)
	t.lowered++
}

// Raise increases the bound to the result of a scan, unless Lower was called since the Get that returned lowered.
func (t *TimerBound) Raise(since int64, lowered int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lowered == lowered {
		t.since = max(t.since, since)
	}
}
