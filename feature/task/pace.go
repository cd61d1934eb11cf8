package task

import (
	"context"
	"runtime"
	"time"

	"cairn/internal/sleep"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
)

const (
	// BusyShare is the factor by which background file reads and transfers slow down while appends are waiting for the
	// disk.
	BusyShare = 8
	// paceShare limits throttled work to 1/paceShare of total CPU time while events are being appended.
	paceShare = 64
	// leastPause is the minimum pause between blocks. Shorter pauses accumulate until they reach it.
	leastPause = 10 * time.Millisecond
	// mostWork caps the time counted as work for one block. A block that took longer was waiting, for example for
	// another segment rewrite.
	mostWork = 250 * time.Millisecond
)

// YieldToAppends returns a throttle for background work on segments that starts now. It pauses in proportion to the
// time worked, and longer while events are being appended. It skips pauses while hurry returns true; hurry may be nil.
// Each call counts as progress of the task. writes is cluster.Node.Writes.
func YieldToAppends(writes func() (time.Duration, int64), hurry func() bool) eventlog.Pace {
	began, owed := time.Now(), time.Duration(0)
	return func(ctx context.Context, _ int) error {
		rest := 1
		if _, appended := writes(); appended > 0 {
			rest = max(1, paceShare/runtime.GOMAXPROCS(0)-1)
		}
		owed += time.Duration(rest) * min(time.Since(began), mostWork)
		if owed >= leastPause {
			if hurry == nil || !hurry() {
				_ = sleep.For(ctx, owed)
			}
			owed = 0
		}
		began = time.Now()
		return watchdog.Check(ctx)
	}
}
