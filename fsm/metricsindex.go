package fsm

import (
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"cairn/fsm/index"
)

// statsWait is how long a scrape waits for the index's metrics.
const statsWait = 2 * time.Second

// recentStats keeps a scrape from waiting for a slow disk: Pebble returns no metrics while it syncs its MANIFEST.
type recentStats struct {
	reading singleflight.Group
	last    atomic.Value // holds an index.Stats
}

// get returns the result of read, or the previous result after statsWait. At most one read runs at a time.
func (r *recentStats) get(read func() index.Stats) index.Stats {
	select {
	case <-r.reading.DoChan("", func() (any, error) { r.last.Store(read()); return nil, nil }):
	case <-time.After(statsWait):
	}
	s, _ := r.last.Load().(index.Stats)
	return s
}
