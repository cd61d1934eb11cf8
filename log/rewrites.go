package eventlog

import (
	"context"
	"errors"
	"sync"

	"cairn/internal/sleep"
)

// ErrInterrupted means that a concurrent erasure, repair or other rewrite preempted an operation on a segment. The
// operation left that segment unchanged.
var ErrInterrupted = errors.New("interrupted by a concurrent change to the log's files")

// rewrites serializes modifications of sealed segment files. Compression can take a long time, so erasures and repairs
// preempt it.
type rewrites struct {
	files sleep.Mutex

	mu      sync.Mutex
	waiting int                     // number of goroutines blocked in lock; guarded by mu
	stop    context.CancelCauseFunc // cancels the running compression, if any; guarded by mu
}

// lock cancels any running compression and acquires r.files. The caller must unlock r.files.
func (r *rewrites) lock() {
	r.mu.Lock()
	r.waiting++
	if r.stop != nil {
		r.stop(ErrInterrupted)
	}
	r.mu.Unlock()
	r.files.Lock()
	r.mu.Lock()
	r.waiting--
	r.mu.Unlock()
}

// begin acquires r.files for a preemptible compression. The caller must stop when the returned context is canceled, and
// must call end to release the lock.
func (r *rewrites) begin(ctx context.Context) (_ context.Context, end func()) {
	r.files.Lock()
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, stop := context.WithCancelCause(ctx)
	r.stop = stop
	if r.waiting > 0 {
		stop(ErrInterrupted)
	}
	return ctx, func() {
		r.mu.Lock()
		r.stop = nil
		r.mu.Unlock()
		stop(nil)
		r.files.Unlock()
	}
}
