package storage

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStallWatch(t *testing.T) {
	const limit = 15 * time.Second
	for _, tt := range []struct {
		name      string
		wasPaused bool          // the timer is overdue as soon as the process runs again
		takes     time.Duration // while the process runs
		want      bool
	}{
		{"just within the limit", false, limit - time.Millisecond, false},
		{"just over the limit", false, limit + time.Millisecond, true},
		{"quick after a pause", true, time.Second, false},
		{"stalled after a pause", true, 2 * time.Second, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stalled atomic.Bool
				w := newStallWatch(limit, func() { stalled.Store(true) })
				w.begin()
				if tt.wasPaused {
					w.timer.Reset(0)
				}
				time.Sleep(tt.takes)
				w.end()

				w.begin() // the grace of the previous write must not count against this one
				time.Sleep(limit / 2)
				w.end()
				time.Sleep(2 * limit)
				if got := stalled.Load(); got != tt.want {
					t.Errorf("the watch reported a stall: %t, want %t", got, tt.want)
				}
			})
		})
	}
}
