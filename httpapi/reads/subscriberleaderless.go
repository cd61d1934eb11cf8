package reads

import (
	"sync"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// leaderWatch tells all subscribers when this node has had no leader for too long. Other nodes may
// then commit events that never come here, so subscribers are sent to another node.
type leaderWatch struct {
	leaderless func() time.Duration // for how long
	patience   time.Duration        // how long is too long

	mu   sync.Mutex
	lost chan struct{} // under mu; closed while there has been no leader for too long
	none bool          // under mu; lost is closed
}

// run checks until stopping is closed.
func (w *leaderWatch) run(stopping <-chan struct{}) {
	for {
		left := w.patience - w.leaderless()
		w.note(left <= 0)
		select {
		case <-time.After(max(left, w.patience/10, time.Millisecond)):
		case <-stopping:
			return
		}
	}
}

func (w *leaderWatch) note(none bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case none && !w.none:
		close(w.lost)
	case !none && w.none:
		w.lost = make(chan struct{})
	}
	w.none = none
}

// gone returns a channel that is closed when the node has had no leader for too long.
func (w *leaderWatch) gone() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// problem returns the problem that subscribers get when there is no leader.
func (w *leaderWatch) problem() error {
	return request.Problemf(api.CodeNoLeader, "this node has had no leader for %s: others may have events that don't come here; follow at another node, or with consistency=local what this one has", w.patience)
}
