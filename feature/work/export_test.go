package work

import (
	"context"
	"time"
)

// NewScheduler returns a Scheduler without a background loop, so that a test can call Step.
var NewScheduler = newScheduler

func (t *Scheduler) Step(ctx context.Context) (time.Duration, error) { return t.step(ctx) }

// Waiting returns the consumer groups with exactly one waiting lease request, for which the leader has found no event.
func (q *LeaseQueue) Waiting() (names []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for name, g := range q.groups {
		if !g.asking && !g.unasked && len(g.waiting) == 1 {
			names = append(names, name)
		}
	}
	return names
}

// Steps returns how many iterations the queue's loop has started.
func (q *LeaseQueue) Steps() int64 { return q.steps.Load() }
