package wire

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// MaxRequests limits the unanswered requests of a pipeline, including commit notices.
	MaxRequests = 128
	// queuedWrites is how many requests with entries may be at a follower: one that it stores, and the next one.
	queuedWrites = 2
	// maxWindowBytes limits the entries that a pipeline retains until they are acknowledged, but for its last request.
	maxWindowBytes = maxMessage
)

// window is the flow control of a pipeline. A follower syncs each request separately, so requests that come faster than
// its disk would queue there. The window therefore admits only as many as the follower stores in one round trip. While
// it is full, Raft collects entries for one larger request.
type window struct {
	roundTrip func() time.Duration
	writes    Latency // how long the follower takes to store a request

	mu       sync.Mutex
	requests []sentRequest // those without a response, oldest first
	answered time.Time     // when the last response arrived
}

type sentRequest struct {
	at         time.Time
	hasEntries bool
	bytes      int
}

func (w *window) add(args *raft.AppendEntriesRequest) {
	r := sentRequest{at: time.Now(), hasEntries: len(args.Entries) > 0, bytes: entryBytes(args)}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests = append(w.requests, r)
}

// acknowledge removes the oldest request. The follower began to store it when it arrived, or after its predecessor.
func (w *window) acknowledge() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if r := w.requests[0]; r.hasEntries {
		w.writes.Record(min(now.Sub(r.at)-w.roundTrip(), now.Sub(w.answered)))
	}
	w.requests = w.requests[1:]
	w.answered = now
}

func (w *window) isEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.requests) == 0
}

// isFull reports whether the next request must wait for a response.
func (w *window) isFull() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) < queuedWrites {
		return false
	}
	// Each request renews the connection's deadline, so further ones would keep a dead connection open.
	if time.Since(w.requests[0].at) > keepAlive {
		return true
	}
	writes, bytes := 0, 0
	for _, r := range w.requests {
		if r.hasEntries {
			writes++
			bytes += r.bytes
		}
	}
	inTransit := int(w.roundTrip() / max(w.writes.Median(), time.Microsecond))
	return writes >= queuedWrites+inTransit || bytes >= maxWindowBytes
}
