package reads

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
	"cairn/internal/nodeid"
	"cairn/internal/sleep"
)

// leaderWatch disconnects subscribers when this node has had no leader, or has lagged behind the leader, for too long.
// Other nodes may then have events that arrive here late or never, so the clients should reconnect elsewhere.
type leaderWatch struct {
	cluster     request.Leadership
	node        string        // id of this node
	patience    time.Duration // how long the node may be leaderless or lagging before subscribers are disconnected
	subscribers atomic.Int64  // number of subscribers that did not request consistency=local

	mu    sync.Mutex
	lost  chan struct{} // guarded by mu; closed while subscriptions are being rejected
	away  bool          // guarded by mu; true while the lost channel is closed
	cause string        // guarded by mu; why subscribers were last disconnected
}

// run monitors leadership and lag until ctx is done. It contacts the leader only while there are subscribers or the
// node is lagging.
func (w *leaderWatch) run(ctx context.Context) {
	for behind := false; ; {
		if behind || w.subscribers.Load() > 0 {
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
func (w *leaderWatch) pause() time.Duration { return max(w.patience/10, time.Millisecond) }

// staysBehind reports whether this node is a follower that cannot reach the current commit index within w.patience.
// Later commits do not count, so a busy node that keeps up is not reported. During a leader change the lag cannot be
// measured, so it returns the previous result, was.
func (w *leaderWatch) staysBehind(ctx context.Context, was bool) bool {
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
func (w *leaderWatch) sendAway(cause string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.away {
		close(w.lost)
	}
	w.away, w.cause = true, cause
}

func (w *leaderWatch) admit() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.away {
		w.lost, w.away = make(chan struct{}), false
	}
}

// gone returns a channel that is closed when subscribers must move to another node.
func (w *leaderWatch) gone() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// problem returns the error sent to disconnected subscribers. It uses the no-leader code for lag too, because clients
// of every release fail over on that code.
func (w *leaderWatch) problem() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return request.Problemf(api.CodeNoLeader, "this node %s for %s and may be missing events: subscribe on another node, or use consistency=local to accept stale data", w.cause, w.patience)
}
