package process

import (
	"sync"
	"time"
)

// origins tells relative deadlines from absolute ones.
//
// A step that a deployment inserted does not advance [Process.Now], so the node postpones a deadline that the function computed from that
// lagging time. It must not postpone any other date. Each lagging time therefore gets its own copy of the UTC location, which
// [time.Time.Add] and [time.Time.AddDate] pass on to their results.
type origins struct {
	mu    sync.Mutex
	zones map[uint64]*time.Location // by the position of the inserted step or wait; guarded by mu
}

// mark returns now in the location of the inserted outcome at position late. It returns now unchanged if late is 0.
func (o *origins) mark(now time.Time, late uint64) time.Time {
	if late == 0 {
		return now
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.zones == nil {
		o.zones = map[uint64]*time.Location{}
	}
	if o.zones[late] == nil {
		o.zones[late] = time.FixedZone("UTC", 0)
	}
	return now.In(o.zones[late])
}

// of returns the position of the inserted outcome from whose time deadline was computed, or 0 if the deadline is absolute.
func (o *origins) of(deadline time.Time) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	for late, zone := range o.zones {
		if zone == deadline.Location() {
			return late
		}
	}
	return 0
}
