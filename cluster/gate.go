package cluster

import (
	"context"
	"fmt"
	"sync"

	"cairn/cluster/wire"
)

// gate counts calls in progress, so that Close can wait for them.
type gate struct {
	mu     sync.Mutex
	inside int           // number of calls in progress; guarded by mu
	closed bool          // guarded by mu
	empty  chan struct{} // guarded by mu; created by close, and closed when the last call has finished
}

// enter registers a call in progress. It returns false if the gate is closed.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.inside++
	return true
}

// run calls f, or returns wire.ErrClosed if the gate is closed.
func (g *gate) run(f func() error) error {
	if !g.enter() {
		return wire.ErrClosed
	}
	defer g.leave()
	return f()
}

// leave unregisters a call after a successful enter.
func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if g.inside == 0 && g.closed {
		close(g.empty)
	}
}

// close rejects further calls. It must be called at most once.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	g.empty = make(chan struct{})
	if g.inside == 0 {
		close(g.empty)
	}
}

// wait blocks until all calls in progress have finished or ctx is done. The gate must be closed.
func (g *gate) wait(ctx context.Context) error {
	select {
	case <-g.empty:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for calls in progress: %w", ctx.Err())
	}
}
