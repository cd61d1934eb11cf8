package subscription

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cairn/internal/nodeid"
	"cairn/internal/sleep"
)

// Cluster is the part of *cluster.Node that a LeaderWatch monitors.
type Cluster interface {
	ReadIndex(ctx context.Context) error
	Leader() (server, url string)
	Leaderless() time.Duration
}

// LeaderWatch disconnects subscribers when this node has had no leader, or has lagged behind the leader, for too long.
// Other nodes may then have events that arrive here late or never, so the clients should reconnect elsewhere.
type LeaderWatch struct {
	cluster     Cluster
	node        string        // id of this node
	patience    time.Duration // how long the node may be leaderless or lagging before subscribers are disconnected
	Subscribers atomic.Int64  // number of subscribers that did not request consistency=local

	mu    sync.Mutex
	lost  chan struct{} // guarded by mu; closed while subscriptions are being rejected
	away  bool          // guarded by mu; true while the lost channel is closed
	cause string        // guarded by mu; why subscribers were last disconnected
}

// NewLeaderWatch returns the watch of the node with the given ID. The caller must call Run.
func NewLeaderWatch(c Cluster, node string, patience time.Duration) *LeaderWatch {
	return &LeaderWatch{cluster: c, node: node, patience: patience, lost: make(chan struct{})}
}

// Run monitors leadership and lag until ctx is done. It contacts the leader only while there are subscribers or the
// node is lagging.
func (w *LeaderWatch) Run(ctx context.Context) {
	behind := false
	for {
		if behind || w.Subscribers.Load() > 0 {
			behind = w.staysBehind(ctx, behind)
		}
		if ctx.Err() != nil {
			return
		}
		left := w.patience - w.cluster.Leaderless()
		switch {
		case left <= 0:
			w.sendAway("has had no leader")
		case behind:
			w.sendAway("has been behind the leader")
			left = 0
		default:
			w.admit()
		}
		if sleep.For(ctx, max(left, w.pause())) != nil {
			return
		}
	}
}

// pause returns the minimum interval between checks.
func (w *LeaderWatch) pause() time.Duration { return max(w.patience/10, time.Millisecond) }

// staysBehind reports whether this node is a follower that cannot reach the current commit index within w.patience.
// Later commits do not count, so a busy node that keeps up is not reported. During a leader change the lag cannot be
// measured, so it returns the previous result, was.
func (w *LeaderWatch) staysBehind(ctx context.Context, was bool) bool {
	leader, _ := w.cluster.Leader()
	switch {
	case leader == "":
		return was
	case nodeid.Of(leader) == w.node:
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, w.patience)
	defer cancel()
	for w.cluster.ReadIndex(ctx) != nil { // retry, because ReadIndex has its own timeout, which may be shorter
		if now, _ := w.cluster.Leader(); now != leader {
			return was
		}
		if sleep.For(ctx, w.pause()) != nil {
			return true
		}
	}
	return false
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
