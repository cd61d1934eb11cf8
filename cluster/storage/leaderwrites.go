package storage

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// pendingWrites holds entries that the leader writes to its disk asynchronously while Raft is already replicating them.
// An append thus waits for the slower of the leader's and a follower's fsync instead of their sum (Ongaro's thesis,
// 10.2.1).
//
// The Raft library assumes that an entry is durable once StoreLogs returns. It may therefore consider an entry
// committed that a power failure could still remove from this node, and thus from the quorum. Until the entry is
// written, nothing may rely on its being committed:
//
//   - The state machine waits for the write (Await), so no append is acknowledged, no read sees the entry and no
//     snapshot includes it.
//   - Raft messages, read indexes and handshakes do not report it as committed or applied (see Written, and
//     membership.Raft, which caps the library's indexes).
//   - A node that loses leadership waits for the write before it votes or reports its log to a new leader (Lead). This
//     requires Raft to change state only on its main goroutine, so the transports disable its heartbeat fast path.
//   - The library completes non-command entries without the state machine, so StoreLogs writes them synchronously,
//     after all earlier entries.
//
// A failed write is fatal.
type pendingWrites struct {
	leads atomic.Bool
	first atomic.Uint64 // index of the first unwritten entry; math.MaxUint64 if all entries are written

	mu      sync.Mutex
	moved   sync.Cond   // uses mu; signalled when a write completes or fails
	waiting []*raft.Log // guarded by mu; entries of the next write
	err     error       // guarded by mu
}

func (b *pendingWrites) init() {
	b.moved.L = &b.mu
	b.first.Store(math.MaxUint64)
}

// mayDefer reports whether entries may be written after StoreLogs has returned.
func (b *pendingWrites) mayDefer(logs []*raft.Log) bool {
	return b.leads.Load() && !slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand })
}

// add queues entries for writing, and starts the writer goroutine if it is not running.
func (b *pendingWrites) add(logs []*raft.Log, write func([]*raft.Log) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return b.err
	}
	b.waiting = append(b.waiting, logs...)
	if b.first.CompareAndSwap(math.MaxUint64, logs[0].Index) {
		go b.run(write)
	}
	return nil
}

// run writes until the queue is empty. Entries that arrive during a write are batched into the next one.
func (b *pendingWrites) run(write func([]*raft.Log) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) > 0 && b.err == nil {
		logs := b.waiting
		b.waiting = nil
		b.mu.Unlock()
		err := write(logs)
		b.mu.Lock()
		switch {
		case err != nil:
			b.err = err
		case len(b.waiting) > 0:
			b.first.Store(b.waiting[0].Index)
		default:
			b.first.Store(math.MaxUint64)
		}
		b.moved.Broadcast()
	}
}

// Lead records whether this node is the leader. It must be called synchronously on every change. On loss of leadership
// it blocks until all pending entries are written.
func (s *Log) Lead(leads bool) {
	s.pendingWrites.leads.Store(leads)
	if !leads {
		_ = s.pendingWrites.wait(math.MaxUint64 - 1) // a failed write was already reported as fatal
	}
}

// Written returns the index up to which all entries are on disk. If no write is pending, it returns an index beyond the
// end of the log.
func (s *Log) Written() uint64 {
	return s.pendingWrites.written()
}

func (b *pendingWrites) written() uint64 { return b.first.Load() - 1 }

// Await waits until all entries up to an index are written, or returns the error of a failed write.
func (s *Log) Await(index uint64) error {
	return s.pendingWrites.wait(index)
}

func (b *pendingWrites) wait(index uint64) error {
	if index <= b.written() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for index > b.written() && b.err == nil {
		b.moved.Wait()
	}
	return b.err
}
