package groups

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// A worker that stops breaks off its request for events, and sends the same idempotency key once more without a wait. So it gets
// what was handed out, and gives that back. But the node may notice only later that the first request is over, above all behind a
// proxy. The first request may even arrive second. If it still took events, nobody would handle them until their lease ends.

// errWithdrawn says that the worker no longer waits for the response.
var errWithdrawn = errors.New("a later request has the same idempotency key")

// keptWithdrawals is how many requests without a wait are remembered at least.
const keptWithdrawals = 4096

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
	withdrawn [2]map[waitKey]bool // before their request came: the latest, and those before them
}

// begin notes a request that waits. It returns nil if the request was withdrawn before it came. Otherwise the caller calls end.
func (w *waits) begin(key waitKey, stop context.CancelCauseFunc) *waiting {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.withdrawn[0][key] || w.withdrawn[1][key] {
		// Only once, because a program may go on with a key for which it has got nothing.
		delete(w.withdrawn[0], key)
		delete(w.withdrawn[1], key)
		return nil
	}
	if w.open == nil {
		w.open = map[waitKey][]*waiting{}
	}
	r := &waiting{key, stop, make(chan struct{})}
	w.open[key] = append(w.open[key], r)
	return r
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
		if w.withdrawn[0] == nil || len(w.withdrawn[0]) == keptWithdrawals {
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
