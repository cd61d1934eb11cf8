package client

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// turns serializes, in FIFO order, the Decide calls of one client that contend for a stream or query. Otherwise they
// would keep conflicting with each other, and one of them could starve. This is only an optimization: append conditions
// still guarantee correctness.
//
// A queue is created on the first conflict and removed when it is empty, so uncontended calls never wait. A call that
// contends for several keys must be at the head of all their queues. It joins them in key order to avoid deadlock.
type turns struct {
	// limit is how long one call may stay at the head of a queue. After that the queue is dissolved and all its calls
	// proceed, so that they are not stalled by a callback that blocks or that itself calls Decide on the same stream.
	limit time.Duration

	mu     sync.Mutex
	queues map[string]*turnQueue // keyed by stream name or queryKey; guarded by mu
}

// turnQueue holds the Decide calls that contend for one stream or query. Its fields are guarded by turns.mu.
type turnQueue struct {
	key     string
	places  []*place    // the first entry may proceed; empty once the queue is dissolved
	overdue *time.Timer // dissolves the queue if the first entry exceeds turns.limit
}

// place is one Decide call's entry in a turnQueue.
type place struct {
	queue *turnQueue
	ready chan struct{} // closed when the entry reaches the head of the queue or the queue is dissolved
}

// queryKey returns the queue key for a query. It starts with a NUL byte, so it cannot collide with a stream name.
func queryKey(q event.Query) string {
	w := appendjson.Encoder{B: []byte{0}}
	w.Query(q)
	return string(w.B)
}

// contested returns the key of a queue whose calls would conflict with an append of events, or "" if there is none.
// streams and query are what the caller read to produce the events.
func (t *turns) contested(streams []string, query event.Query, events []event.Event) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.queues) == 0 {
		return ""
	}
	matches := false
	for i := range events {
		e := &events[i]
		if t.queues[e.Stream] != nil && slices.Contains(streams, e.Stream) {
			return e.Stream
		}
		matches = matches || !query.IsZero() && query.Matches(e)
	}
	if matches {
		if key := queryKey(query); t.queues[key] != nil {
			return key
		}
	}
	return ""
}

// places holds the queue entries of one Decide call, sorted by key. The call must release them with turns.leave, even
// after an error.
type places []*place

// take waits until the caller is at the head of the queue for key, and reports whether it had to wait. To preserve the
// lock order, it releases and reacquires the caller's entries with greater keys.
func (t *turns) take(ctx context.Context, key string, own *places) (waited bool, err error) {
	index, found := slices.BinarySearchFunc(*own, key, func(p *place, key string) int { return strings.Compare(p.queue.key, key) })
	if found && t.isQueued((*own)[index]) {
		return false, nil
	}
	keys := []string{key}
	for _, p := range (*own)[index:] {
		keys = append(keys, p.queue.key)
	}
	t.leave((*own)[index:])
	*own = (*own)[:index]
	for _, key := range slices.Compact(keys) {
		p, mustWait := t.join(key)
		*own = append(*own, p)
		waited = waited || mustWait
		if mustWait {
			select {
			case <-p.ready:
			case <-ctx.Done():
				return true, context.Cause(ctx)
			}
		}
	}
	return waited, nil
}

// isQueued reports whether the queue that p belongs to has not been dissolved.
func (t *turns) isQueued(p *place) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(p.queue.places) > 0
}

func (t *turns) join(key string) (p *place, mustWait bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[key]
	if q == nil {
		q = &turnQueue{key: key}
		t.queues[key] = q
	}
	p = &place{queue: q, ready: make(chan struct{})}
	q.places = append(q.places, p)
	if len(q.places) == 1 {
		t.beginLocked(p)
	}
	return p, len(q.places) > 1
}

// leave removes the entries from their queues and wakes their successors.
func (t *turns) leave(own places) {
	for _, p := range own {
		t.mu.Lock()
		t.leaveLocked(p)
		t.mu.Unlock()
	}
}

func (t *turns) leaveLocked(p *place) {
	q := p.queue
	i := slices.Index(q.places, p)
	if i < 0 {
		return
	}
	q.places = slices.Delete(q.places, i, i+1)
	if i > 0 {
		return
	}
	q.overdue.Stop()
	if len(q.places) == 0 {
		delete(t.queues, q.key)
		return
	}
	t.beginLocked(q.places[0])
}

// beginLocked wakes p, which has reached the head of its queue, and starts its time limit.
func (t *turns) beginLocked(p *place) {
	q := p.queue
	close(p.ready)
	q.overdue = time.AfterFunc(t.limit, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if len(q.places) == 0 || q.places[0] != p { // p left the queue just as the timer fired
			return
		}
		for _, waiting := range q.places[1:] {
			close(waiting.ready)
		}
		q.places = nil
		delete(t.queues, q.key)
	})
}
