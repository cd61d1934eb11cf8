package subscription

import (
	"context"
	"fmt"
	"sync"
	"time"

	"cairn/internal/sleep"
)

// Cluster is the part of *cluster.Node that a LeaderWatch monitors.
type Cluster interface {
	Leaderless() time.Duration
	BehindFor() time.Duration
}

// LeaderWatch disconnects subscribers when this node has had no leader, or has been behind, for too long.
// Other nodes may then have events that arrive here late or never, so the clients should reconnect elsewhere.
type LeaderWatch struct {
	cluster  Cluster
	patience time.Duration // how long the node may be leaderless or behind before subscribers are disconnected

	mu    sync.Mutex
	lost  chan struct{} // guarded by mu; closed while subscriptions are being rejected
	away  bool          // guarded by mu; true while the lost channel is closed
	cause string        // guarded by mu; why subscribers were last disconnected
}

// NewLeaderWatch returns the watch of a node. The caller must call Run.
func NewLeaderWatch(c Cluster, patience time.Duration) *LeaderWatch {
	return &LeaderWatch{cluster: c, patience: patience, lost: make(chan struct{})}
}

// Run monitors the node until ctx is done.
func (w *LeaderWatch) Run(ctx context.Context) {
	for {
		leaderless := w.cluster.Leaderless()
		behind := w.cluster.BehindFor()
		switch {
		case leaderless >= w.patience:
			w.sendAway("has had no leader")
		case behind >= w.patience:
			w.sendAway("has been behind other nodes")
		default:
			w.admit()
		}
		pause := max(w.patience/10, time.Millisecond)
		if left := w.patience - max(leaderless, behind); left > 0 {
			pause = min(pause, left)
		}
		if sleep.For(ctx, pause) != nil {
			return
		}
	}
}

// sendAway disconnects the subscribers and rejects new ones until admit is called.
func (w *LeaderWatch) sendAway(cause string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.away {
		close(w.lost)
	}
	w.away = true
	w.cause = cause
}

func (w *LeaderWatch) admit() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.away {
		w.lost = make(chan struct{})
		w.away = false
	}
}

// Lost returns a channel that is closed when subscribers must move to another node.
func (w *LeaderWatch) Lost() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// Cause describes why subscribers were last disconnected.
func (w *LeaderWatch) Cause() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("this node %s for %s", w.cause, w.patience)
}
