package work

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cairn/feature/work/dispatch"
	"cairn/internal/sleep"
)

// A worker that shuts down aborts its long poll and repeats the request with the same idempotency key and no wait. That
// returns any events that were leased to it, which it then releases. However, the node may notice the abort late, and
// the long poll may even arrive after the repeat. If the long poll then leased events, they would be stuck until the
// lease expired. The repeat therefore cancels long polls with the same key.
//
// This works only if both requests reach the same node. Clients send both to the leader, but a load balancer may not.

// errWithdrawn is the cancellation cause of a long poll that its worker has abandoned.
var errWithdrawn = errors.New("a later request has the same idempotency key")

const (
	// keptKeys is the minimum number of idempotency keys of recent non-blocking lease requests that are remembered.
	keptKeys = 4096
	// overtakenPause delays a long poll whose idempotency key was already seen in a non-blocking request. The delay
	// gives the node time to notice if the worker has disconnected.
	overtakenPause = time.Second
)

// Lease is like [Leaser.Lease], but also returns nil if the worker withdraws the request. stop must cancel ctx.
func (s *Groups) Lease(ctx context.Context, stop context.CancelCauseFunc, name string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	key := waitKey{name, want.ID}
	switch {
	case want.ID == "":
	case wait == 0:
		s.waits.withdraw(ctx, key)
	default:
		r, overtaken := s.waits.begin(key, stop)
		defer s.waits.end(r)
		if overtaken { // the worker may have stopped, or may just be reusing the key after an empty response
			pause := min(wait, overtakenPause)
			wait -= pause
			if sleep.For(ctx, pause) != nil {
				return nil, nil
			}
		}
	}
	l, err := s.Queue.Lease(ctx, name, want, wait)
	if l != nil || errors.Is(context.Cause(ctx), errWithdrawn) {
		return l, nil
	}
	return nil, err
}

// waitKey identifies lease requests by consumer group and idempotency key.
type waitKey struct{ group, id string }

// longPoll is a lease request that is long-polling for events.
type longPoll struct {
	key   waitKey
	stop  context.CancelCauseFunc
	ended chan struct{} // closed once the request can no longer lease events
}

// waits tracks this node's long-polling lease requests by idempotency key. The zero value is ready to use.
type waits struct {
	mu        sync.Mutex
	open      map[waitKey][]*longPoll
	withdrawn [2]map[waitKey]bool // keys of recent non-blocking requests that found no long poll to cancel; [0] is the newer set
}

// begin registers a long poll and reports whether a non-blocking request with the same key arrived first. The caller
// must call end.
func (w *waits) begin(key waitKey, stop context.CancelCauseFunc) (r *longPoll, overtaken bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	overtaken = w.withdrawn[0][key] || w.withdrawn[1][key]
	delete(w.withdrawn[0], key)
	delete(w.withdrawn[1], key)
	if w.open == nil {
		w.open = map[waitKey][]*longPoll{}
	}
	r = &longPoll{key, stop, make(chan struct{})}
	w.open[key] = append(w.open[key], r)
	return r, overtaken
}

// end unregisters a long poll that can no longer lease events.
func (w *waits) end(r *longPoll) {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(r.ended)
	w.open[r.key] = slices.DeleteFunc(w.open[r.key], func(other *longPoll) bool { return other == r })
	if len(w.open[r.key]) == 0 {
		delete(w.open, r.key)
	}
}

// withdraw cancels the long polls with the given key and waits until they have stopped or ctx is done.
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
