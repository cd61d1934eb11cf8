package storage

import (
	"sync/atomic"
	"time"
)

// stallGraceShare is the reciprocal of the share of the limit that a stallWatch measures separately, at the end.
const stallGraceShare = 10

// stallWatch reports a write that takes longer than a limit. Calls of begin and end must alternate.
//
// A process that was paused, for example while its virtual machine moved, finds its timers overdue although its disk is healthy.
// The last part of the limit therefore starts only when the first has expired, so a write always gets that long to finish in a
// running process.
type stallWatch struct {
	grace   time.Duration
	first   time.Duration // the limit without grace
	stalled func()
	timer   *time.Timer
	steps   atomic.Uint64 // calls of begin and end; odd during a write
}

func newStallWatch(limit time.Duration, stalled func()) *stallWatch {
	w := &stallWatch{grace: limit / stallGraceShare, stalled: stalled}
	w.first = limit - w.grace
	w.timer = time.AfterFunc(time.Hour, w.beginGrace)
	w.timer.Stop()
	return w
}

func (w *stallWatch) begin() {
	w.steps.Add(1)
	w.timer.Reset(w.first)
}

func (w *stallWatch) end() {
	w.timer.Stop()
	w.steps.Add(1)
}

func (w *stallWatch) beginGrace() {
	write := w.steps.Load()
	if write%2 == 0 {
		return
	}
	time.AfterFunc(w.grace, func() {
		if w.steps.Load() == write {
			w.stalled()
		}
	})
}
