package task

import (
	"context"
	"sync"
	"time"

	"cairn/internal/sleep"
)

// Loop is a background task of a node. It has its own goroutine.
type Loop struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// StartLoop calls step immediately and then repeatedly, pausing between calls, until step returns false or Close is
// called. Close cancels step's context.
func StartLoop(pause time.Duration, step func(context.Context) (more bool)) *Loop {
	l := &Loop{}
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	l.running.Go(func() {
		for ctx.Err() == nil && step(ctx) {
			_ = sleep.For(ctx, pause)
		}
	})
	return l
}

// Close stops the loop and waits for it to exit. It is a no-op on a nil Loop.
func (l *Loop) Close() {
	if l != nil {
		l.cancel()
		l.running.Wait()
	}
}

// Await blocks until changed is signalled. It returns false if ctx is done first.
func Await(ctx context.Context, changed <-chan struct{}) bool {
	select {
	case <-changed:
		return true
	case <-ctx.Done():
		return false
	}
}
