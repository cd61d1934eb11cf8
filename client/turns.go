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

// turns lets the decisions of one client that compete for a stream or a query go one after the other, in the order in
// which they came. Otherwise they would refuse each other, and the same one could lose each time. Turns only save
// work: the conditions of the appends still decide.
//
// A queue begins with a conflict, and ends when it is empty. So decisions without competition never wait. A decision
// that competes in several places needs all their turns at once. It takes them in the order of their keys, so no two
// decisions wait for each other.
type turns struct {
	// limit is how long one turn may take. Then the queue ends and all its decisions go on, so that they don't
	// depend on a function that blocks, or that decides about the same stream itself.
	limit time.Duration

	mu     sync.Mutex
	queues map[string]*turnQueue // under mu; by the name of a stream, or by queryKey
}

// turnQueue has the decisions that compete for one stream or query. Its fields are under turns.mu.
type turnQueue struct {
	key     string
	places  []*place    // the first one has the turn; none = the queue has ended
	overdue *time.Timer // of that turn
}

// place is that of one decision in a queue.
type place struct {
	queue *turnQueue
	ready chan struct{} // closed when it has the turn, or the queue has ended
}

// queryKey returns the key of a query's queue. No stream has such a name.
func queryKey(q event.Query) string {
	w := appendjson.Encoder{B: []byte{0}}
	w.Query(q)
	return string(w.B)
}

// contested returns the key of a queue whose decisions would lose against these events, or "" if there is none. streams
// and query are what the events depend on.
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

// places are those of one decision, in the order of their keys. The decision must leave them, also after an error.
type places []*place

// take waits for the turn in the queue with that key, and reports whether others were before it. The turns that the
// decision has had so far are its own again afterwards.
func (t *turns) take(ctx context.Context, key string, own *places) (waited bool, err error) {
	at, had := slices.BinarySearchFunc(*own, key, func(p *place, key string) int { return strings.Compare(p.queue.key, key) })
	if had && t.isQueued((*own)[at]) {
		return false, nil
	}
	keys := []string{key}
	for _, p := range (*own)[at:] {
		keys = append(keys, p.queue.key)
	}
	t.leave((*own)[at:])
	*own = (*own)[:at]
	for _, key := range slices.Compact(keys) {
		p, mustWait := t.join(key)
		*own, waited = append(*own, p), waited || mustWait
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

// isQueued reports whether the queue of a place has not ended.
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
	if q.places = append(q.places, p); len(q.places) == 1 {
		t.beginLocked(p)
	}
	return p, len(q.places) > 1
}

// leave gives up places.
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
	if q.places = slices.Delete(q.places, i, i+1); i > 0 {
		return
	}
	q.overdue.Stop()
	if len(q.places) == 0 {
		delete(t.queues, q.key)
		return
	}
	t.beginLocked(q.places[0])
}

// beginLocked begins the turn of the first place of a queue.
func (t *turns) beginLocked(p *place) {
	q := p.queue
	close(p.ready)
	q.overdue = time.AfterFunc(t.limit, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if len(q.places) == 0 || q.places[0] != p { // the turn has just ended
			return
		}
		for _, waiting := range q.places[1:] {
			close(waiting.ready)
		}
		q.places = nil
		delete(t.queues, q.key)
	})
}
