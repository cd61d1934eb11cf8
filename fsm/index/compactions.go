package index

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is a Pebble compaction scheduler that normally runs one compaction at a time, and none until start is called.
// Pebble's default scheduler starts one during Open, which then waits for it. On a large index that delays node startup
// by several seconds.
type compactions struct {
	db pebble.DBForCompaction // set before any other method is called

	mu      sync.Mutex // Pebble calls in with its own locks held, so never call into Pebble while holding mu
	started bool
	running int
	extra   int  // number of further compactions that may run; see widen
	refused bool // a request was denied since the last successful reserve
	closed  bool

	granting sync.Mutex // held while grant polls Pebble for waiting compactions; acquired before mu
}

func (c *compactions) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister stops scheduling and waits for any call into Pebble that is in progress.
func (c *compactions) Unregister() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.granting.Lock()
	defer c.granting.Unlock()
}

// TrySchedule is called by Pebble to request permission for a compaction.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	ok := c.reserve()
	return ok, c
}

// reserve claims a compaction slot and reports whether it succeeded.
func (c *compactions) reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.started || c.running > c.extra || c.closed {
		c.refused = true
		return false
	}
	c.running++
	c.refused = false
	return true
}

// UpdateGetAllowedWithoutPermission does nothing: the limit does not depend on Pebble.
func (c *compactions) UpdateGetAllowedWithoutPermission() {}

// start lets compactions begin.
func (c *compactions) start() {
	c.mu.Lock()
	c.started = true
	c.mu.Unlock()
	c.grant()
}

// widen allows that many compactions to run beside the first.
func (c *compactions) widen(extra int) {
	c.mu.Lock()
	c.extra = extra
	c.mu.Unlock()
	c.grant()
}

// isFull reports whether another compaction would have to wait.
func (c *compactions) isFull() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running > c.extra
}

// Done is called by Pebble when a compaction finishes.
func (c *compactions) Done() {
	c.mu.Lock()
	c.running--
	c.mu.Unlock()
	c.grant()
}

// grant starts waiting compactions while Pebble has any and a slot is free.
func (c *compactions) grant() {
	c.granting.Lock()
	defer c.granting.Unlock()
	for c.reserve() {
		waiting, _ := c.db.GetWaitingCompaction()
		if waiting && c.db.Schedule(c) {
			continue
		}
		c.mu.Lock()
		c.running--
		retry := c.refused // retry if a request was denied while grant held the slot
		c.mu.Unlock()
		if !retry {
			return
		}
	}
}

// Started, MeasureCPU and CumulativeStats ignore Pebble's progress reports.
func (c *compactions) Started()                                            {}
func (c *compactions) MeasureCPU(pebble.CompactionGoroutineKind)           {}
func (c *compactions) CumulativeStats(_ pebble.CompactionGrantHandleStats) {}
