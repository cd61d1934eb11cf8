package groups

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// A worker that stops breaks off its request for events, and sends the same idempotency key once more without a wait. So it gets
// what was handed out, and gives that back. But the node may notice only later that the first request is over, and that
// request may even arrive second. If it still took events, nobody would handle them until their lease ends.
//
// A node knows only its own requests. Clients send both to the leader; a load balancer may not.

// errWithdrawn says that the worker no longer waits for the response.
var errWithdrawn = errors.New("a later request has the same idempotency key")

const (
	// keptKeys is how many keys of requests without a wait are remembered at least.
	keptKeys = 4096
	// overtakenPause is how long a request with such a key takes no events. If its worker has left, the node notices it by then.
	overtakenPause = time.Second
)

// waitKey identifies the requests with one idempotency key.
type waitKey struct{ group, id string }

// waiting is a request that waits for events.
type waiting struct {
	key   waitKey
	stop  context.CancelCauseFunc
	ended chan struct{} // closed when it takes no more events
}

// waits has the requests with an idempotency key that wait for events on this node. Its zero value has none.
type waits struct {
	mu        sync.Mutex
	open      map[waitKey][]*waiting
	withdrawn [2]map[waitKey]bool // keys of recent requests without a wait for which none was waiting; [0] has the newer ones
}

// begin notes a request that waits, and reports whether one without a wait may have overtaken it. The caller calls end.
func (w *waits) begin(key waitKey, stop context.CancelCauseFunc) (r *waiting, overtaken bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	overtaken = w.withdrawn[0][key] || w.withdrawn[1][key]
	delete(w.withdrawn[0], key)
	delete(w.withdrawn[1], key)
	if w.open == nil {
		w.open = map[waitKey][]*waiting{}
	}
	r = &waiting{key, stop, make(chan struct{})}
	w.open[key] = append(w.open[key], r)
	return r, overtaken
}

// end notes that a request takes no more events.
func (w *waits) end(r *waiting) {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(r.ended)
	w.open[r.key] = slices.DeleteFunc(w.open[r.key], func(other *waiting) bool { return other == r })
	if len(w.open[r.key]) == 0 {
		delete(w.open, r.key)
	}
}

// withdraw ends the wait of the requests with a key, and returns when they take no more events, or when ctx ends.
func (w *waits) withdraw(ctx context.Context, key waitKey) {
	w.mu.Lock()
	open := slices.Clone(w.open[key])
	if len(open) == 0 {
		if w.withdrawn[0] == nil || len(w.withdrawn[0]) == keptKeys {
			w.withdrawn = [2]map[waitKey]bool{{}, w.withdrawn[0]}
		}
		w.withdrawn[0][key] = true
	}
	w.mu.Unlock()
	for _, r := range open {
		r.stop(errWithdrawn)
		select {
		case <-r.ended:
		case <-ctx.Done():
		}
	}
}
