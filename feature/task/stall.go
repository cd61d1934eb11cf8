package task

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// defaultStallAfter is the default for Task.StallAfter. It is well above the usual deadline of a call inside a step, so that
// the call's own error, which names the cause, is reported first.
const defaultStallAfter = 5 * time.Minute

// stallWatch detects a step that neither returns nor reports progress. It does not depend on the step's context, so it
// also detects calls that cannot be cancelled, such as a read from a hung mount or a deadlock.
type stallWatch struct {
	limit  time.Duration
	logger *slog.Logger

	mu       sync.Mutex  // guards the fields below
	timer    *time.Timer // runs check; nil before the first step
	advanced time.Time   // when the running step began or last made progress; zero between steps
	stalled  bool
}

func (w *stallWatch) beginStep() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanced = time.Now()
	if w.timer == nil {
		w.timer = time.AfterFunc(w.limit, w.check)
	} else {
		w.timer.Reset(w.limit)
	}
}

func (w *stallWatch) endStep() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resumeLocked()
	w.advanced = time.Time{}
	w.timer.Stop()
}

// noteProgress does nothing between steps, when only a goroutine that a step has left behind can call it.
func (w *stallWatch) noteProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.advanced.IsZero() {
		w.resumeLocked()
		w.advanced = time.Now()
	}
}

func (w *stallWatch) resumeLocked() {
	if w.stalled {
		w.stalled = false
		w.timer.Reset(w.limit)
		w.logger.Info("background task is no longer blocked")
	}
}

func (w *stallWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.advanced.IsZero() || w.stalled {
		return
	}
	if left := w.limit - time.Since(w.advanced); left > 0 {
		w.timer.Reset(left)
		return
	}
	w.stalled = true
	w.logger.Warn("background task makes no progress", "for", w.limit)
}

// stall returns the time of a stalled step's last progress, and an error that describes the stall. The error is nil if
// there is none.
func (w *stallWatch) stall() (since time.Time, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stalled {
		return since, nil
	}
	return w.advanced, fmt.Errorf("no progress for %s: a disk, a mounted directory or another service may hang", time.Since(w.advanced).Round(time.Second))
}
