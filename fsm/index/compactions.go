package index

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is a Pebble compaction scheduler that runs one compaction at a time, and none until start is called.
// Pebble's default scheduler starts one during Open, which then waits for it. On a large index that delays node startup
// by several seconds.
type compactions struct {
	db pebble.DBForCompaction // set before any other method is called

	mu      sync.Mutex // Pebble calls in with its own locks held, so never call into Pebble while holding mu
	started bool
	running bool
	refused bool // a request was denied since the last successful reserve
	closed  bool

	cancelled atomic.Bool // the running compaction must fail at its next write; changed under mu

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

// reserve claims the single compaction slot and reports whether it succeeded.
func (c *compactions) reserve() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.started || c.running || c.closed {
		c.refused = true
		return false
	}
	c.running = true
	c.cancelled.Store(false)
	c.refused = false
	return true
}

// UpdateGetAllowedWithoutPermission does nothing: here at most one compaction runs at a time.
func (c *compactions) UpdateGetAllowedWithoutPermission() {}

// start lets compactions begin.
func (c *compactions) start() {
	c.mu.Lock()
	c.started = true
	c.mu.Unlock()
	c.grant()
}

// cancelRunning makes the running compaction fail, if there is one.
func (c *compactions) cancelRunning() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancelled.Store(c.running)
}

// Done is called by Pebble when a compaction finishes.
func (c *compactions) Done() {
	c.mu.Lock()
	c.running = false
	c.mu.Unlock()
	c.grant()
}

// grant starts a waiting compaction if Pebble has one and none is running.
func (c *compactions) grant() {
	c.granting.Lock()
	defer c.granting.Unlock()
	for c.reserve() {
		waiting, _ := c.db.GetWaitingCompaction()
		if waiting && c.db.Schedule(c) {
			return
		}
		c.mu.Lock()
		c.running = false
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
