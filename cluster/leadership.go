package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// leadership is a node's immutable view of the current leader. On any change a new value replaces it, and its changed
// channel is closed.
type leadership struct {
	leader raft.ServerID      // "" = unknown
	addr   raft.ServerAddress // the leader's address according to Raft
	since  time.Time          // when the leader field last changed
	won    uint64             // number of elections that this node has won, if it is the leader; otherwise 0
	// term is the Raft term in which this node accepts appends as the leader, having applied every entry committed
	// before its election. Otherwise it is 0.
	term    uint64
	forward *forwarder // sends commands to the leader; nil if the leader is unknown or is this node
	changed chan struct{}

	resigned bool // this node has given up leadership, but its Raft has not stepped down yet
}

// accepts reports whether this node accepts appends as the leader.
func (l *leadership) accepts() bool { return l.term != 0 }

// bound returns a child of ctx that is cancelled when the leadership changes. Its goroutine is tracked in running,
// which Close waits for.
func (l *leadership) bound(ctx context.Context, running *sync.WaitGroup) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() {
		select {
		case <-l.changed:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, cancel
}

// leaderTracker holds the current leadership. Raft's goroutines and the leader loop update it, and any goroutine may
// read it.
type leaderTracker struct {
	self         raft.ServerID
	newForwarder func(id raft.ServerID) *forwarder
	ending       <-chan struct{} // closed when the node shuts down

	mu      sync.Mutex    // serializes updates
	wins    uint64        // guarded by mu; elections that this node has won
	former  []*leadership // guarded by mu; past leaderships whose forwarders may still have batches in flight
	current atomic.Pointer[leadership]
}

func newLeaderTracker(self raft.ServerID, newForwarder func(raft.ServerID) *forwarder,
	ending <-chan struct{},
) *leaderTracker {
	t := &leaderTracker{self: self, newForwarder: newForwarder, ending: ending}
	t.current.Store(&leadership{since: time.Now(), changed: make(chan struct{})})
	return t
}

func (t *leaderTracker) load() *leadership { return t.current.Load() }

// refresh records the leader that Raft reports. It runs on Raft's main goroutine at each change and does not block. It
// queries Raft while holding the lock, so that a stale value cannot overwrite a newer one.
func (t *leaderTracker) refresh(leader func() (raft.ServerAddress, raft.ServerID)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	addr, id := leader()
	old := t.load()
	if old.leader == id && old.addr == addr && !old.resigned {
		return
	}
	next := &leadership{leader: id, addr: addr}
	switch {
	case id == t.self && old.won == 0:
		t.wins++
		next.won = t.wins
	case id == t.self:
		next.won, next.term = old.won, old.term
	case id != "":
		next.forward = t.newForwarder(id)
	}
	t.replaceLocked(old, next)
}

// resign ends the leadership that began with the election win won, although Raft has not stepped down yet.
func (t *leaderTracker) resign(won uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.load(); old.won == won {
		t.replaceLocked(old, &leadership{resigned: true})
	}
}

// accept records that this node accepts appends as the leader of term. A term of 0 records that it no longer does.
func (t *leaderTracker) accept(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.load()
	if old.term == term || term != 0 && old.leader != t.self {
		return // nothing changed, or this node lost leadership before it became ready
	}
	t.replaceLocked(old, &leadership{leader: old.leader, addr: old.addr, won: old.won, term: term, forward: old.forward})
}

func (t *leaderTracker) replaceLocked(old, next *leadership) {
	next.changed = make(chan struct{})
	next.since = old.since
	if next.leader != old.leader {
		next.since = time.Now()
	}
	t.current.Store(next)
	if old.forward != nil && old.forward != next.forward {
		old.forward.queue.shut()
		t.former = append(t.former, old)
	}
	close(old.changed)
	if next.leader == "" {
		return // keep in-flight batches, because the old leader may still be the leader and commit them
	}
	t.former = slices.DeleteFunc(t.former, func(f *leadership) bool {
		other := f.leader != next.leader || f.addr != next.addr // a different address means a different process
		if other {
			f.forward.abandon()
		}
		return other || f.forward.queue.idle()
	})
}

// close closes the queue of the current forwarder, if there is one.
func (t *leaderTracker) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.load().forward; f != nil {
		f.queue.shut()
	}
}

// await returns nil when old is no longer the current leadership or after d. It returns ctx.Err() if ctx is done, and
// ErrClosed on shutdown. The timeout d lets callers retry after changes that the tracker cannot see, such as a restored
// connection.
func (t *leaderTracker) await(ctx context.Context, old *leadership, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-old.changed:
		return nil
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-t.ending:
		return wire.ErrClosed
	}
}
