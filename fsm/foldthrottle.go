package fsm

import (
	"sync/atomic"
	"time"
)

// A replay uses all cores, which would make appends wait for the CPU. While appends arrive, its workers therefore sleep for
// restFactor times as long as they have worked.
const (
	restFactor = 2
	// maxRest keeps a worker responsive after it has waited for the disk.
	maxRest = 20 * time.Millisecond
	// quietAfter is the time after an append from which a replay runs at full speed.
	quietAfter = 50 * time.Millisecond
)

// replayThrottle decides when the workers of one replay rest. It is safe for concurrent use.
type replayThrottle struct {
	core       *core
	begun      time.Time
	from, head uint64 // the positions of the replay and of the log at that time

	seenHead  atomic.Uint64
	busyUntil atomic.Int64 // as a duration since begun
	isLosing  atomic.Bool  // the log grows so fast that a resting replay might never catch up
}

func (f *Folds) newThrottle(from uint64) *replayThrottle {
	t := &replayThrottle{core: f.core, begun: time.Now(), from: from}
	_, t.head = f.core.Applied()
	t.seenHead.Store(t.head)
	return t
}

// NewRest returns the function with which work on a fixed range of the log yields to appends. The caller passes the time that it
// has worked since the previous call, and the function sleeps if appends are arriving.
func (f *Folds) NewRest() func(worked time.Duration) { return f.newThrottle(0).rest }

// noteProgress implements fold.Replay.Progress.
func (t *replayThrottle) noteProgress(position uint64) {
	_, head := t.core.Applied()
	t.isLosing.Store(position-t.from < 2*(head-t.head))
}

// rest implements fold.Replay.Rest.
func (t *replayThrottle) rest(worked time.Duration) {
	now := time.Since(t.begun)
	if _, head := t.core.Applied(); t.seenHead.Swap(head) != head {
		t.busyUntil.Store(int64(now + quietAfter))
	}
	if int64(now) < t.busyUntil.Load() && !t.isLosing.Load() {
		time.Sleep(min(restFactor*worked, maxRest))
	}
}
