package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"cairn/cluster/wire"
	"cairn/event"
)

// How a command gets its result.
//
// Commands that are proposed together form a group. queue.propose enqueues the group and waits for it. On the leader
// the queue belongs to the proposer, which builds Raft entries. On a follower it belongs to the forwarder, which sends
// batches to the leader.
//
// Every command gets exactly one result. queue.finishLocked sets the first and ignores later ones, so a late outcome
// cannot overwrite the result of a caller that has stopped waiting. These methods set results:
//
//	put            the queue is closed or full
//	refuseWaiting  the disks have become full
//	finish         the batch was applied or failed
//	abandon        the caller's context is done, the node is closing, or it has given way to another leader
//	shut           the leader has changed
//
// The error of a result indicates whether the command was written:
//
//	nil                 the state machine accepted or rejected it: see the outcome
//	*retryError         not written; Node.proposeWithRetries retries it
//	*wire.UnknownError  it may have been written
//	any other           not written; the caller may retry

// result is the outcome or error of one proposed command.
type result struct {
	outcome event.Outcome
	err     error
}

// retryError indicates that a command was not written, and that a retry may succeed once a leader is ready.
type retryError struct{ cause error }

func (e *retryError) Error() string { return e.cause.Error() }
func (e *retryError) Unwrap() error { return e.cause }

// sameError returns n results that all carry err.
func sameError(n int, err error) []result {
	return slices.Repeat([]result{{err: err}}, n)
}

// group is a sequence of commands that are proposed together, in order. A group that fits into one batch is never
// split, so its commands are written together or not at all.
type group struct {
	proposals  []proposal
	bytes      int           // total size of the encoded commands
	needsSpace bool          // reject the group if the disks fill up before it is sent
	fence      bool          // no later batch is built while this group is in flight
	stripped   uint64        // the commands have no payload of the erasures up to this position
	left       int           // number of proposals without a result; guarded by the queue's mutex
	done       chan struct{} // closed when left is 0; from then on the results don't change
}

// newGroup returns a group of the commands at the indexes in ready. Each result is stored at its command's index in
// results.
func newGroup(commands [][]byte, ready []int, results []result) *group {
	g := &group{proposals: make([]proposal, len(ready)), left: len(ready), done: make(chan struct{})}
	for k, i := range ready {
		g.proposals[k] = proposal{command: commands[i], group: g, result: &results[i]}
		g.bytes += len(commands[i])
	}
	return g
}

// proposal is one command of a group.
type proposal struct {
	command []byte
	group   *group
	state   proposalState // guarded by the queue's mutex
	result  *result       // guarded by the queue's mutex; valid once the proposal is finished
}

type proposalState uint8

const (
	waiting  proposalState = iota // queued and not yet sent
	sent                          // in a batch that is in flight
	finished                      // the result is set
)

// finishedKept is how many abandoned proposals the queue tolerates, beyond one per live proposal, before it compacts
// itself.
const finishedKept = 1024

// queue collects proposals into batches. The next batch accumulates until the pacer has a slot for it. The queue
// is bounded by count and by bytes.
type queue struct {
	maxCount   int
	maxBytes   int64
	batchBytes int                           // maximum size of a batch, unless a single proposal is larger
	send       func()                        // called when another batch may be sent; must call nextBatch
	needsFence func(proposal) bool           // may be nil
	stopped    <-chan struct{}               // closed at shutdown to release waiting callers; may be nil
	released   atomic.Pointer[chan struct{}] // closed and replaced by releaseCallers

	mu        sync.Mutex
	closed    bool        // guarded by mu
	waiting   []*proposal // guarded by mu; oldest first; may include finished proposals
	count     int         // guarded by mu; number of unfinished proposals in waiting
	bytes     int64       // guarded by mu; total size of the unfinished proposals in waiting
	pacer     pacer       // guarded by mu; a delayed batch also holds a slot
	sentBytes int         // guarded by mu; total size of the batches in flight
	fenced    bool        // guarded by mu; a batch in flight has a fence
	batchDelay
}

// newQueue returns a queue that may always have so many batches in flight. The caller must set send.
func newQueue(slots int, stopped <-chan struct{}) *queue {
	q := &queue{maxCount: queueAppends, maxBytes: queueBytes, batchBytes: entryBytes, stopped: stopped}
	q.released.Store(new(make(chan struct{})))
	q.pacer = pacer{slots: slots, wake: func() {
		q.mu.Lock()
		send := q.acquireLocked()
		q.mu.Unlock()
		if send {
			q.send()
		}
	}}
	return q
}

// acquireLocked takes a slot if proposals are waiting and may be sent now.
func (q *queue) acquireLocked() bool {
	return q.count > 0 && !q.fenced && q.pacer.acquire(q.sentBytes < overlapBytes)
}

// completed records that a batch is no longer in flight. The caller still holds its slot.
func (q *queue) completed(batch []*proposal, t timing) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pacer.completed(t)
	for _, p := range batch {
		q.sentBytes -= len(p.command)
		q.fenced = q.fenced && !p.group.fence
	}
}

// renew releases the caller's slot. If it returns true, the caller holds a new one and must call nextBatch.
func (q *queue) renew() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pacer.release()
	return q.acquireLocked()
}

// propose enqueues g and blocks until each of its commands has a result.
func (q *queue) propose(ctx context.Context, g *group) {
	g.fence = q.needsFence != nil && slices.ContainsFunc(g.proposals, q.needsFence)
	released := *q.released.Load()
	if q.put(g) {
		q.send()
	}
	select {
	case <-g.done:
	case <-ctx.Done():
		q.abandon(g, ctx.Err())
	case <-q.stopped:
		q.abandon(g, wire.ErrClosed)
	case <-released:
		q.abandon(g, errDeposed)
	}
}

// releaseCallers abandons the groups whose callers are waiting now.
func (q *queue) releaseCallers() { close(*q.released.Swap(new(make(chan struct{})))) }

// proposeAll proposes commands as one group and returns their results.
func (q *queue) proposeAll(ctx context.Context, commands ...[]byte) []result {
	g, results := groupOfAll(commands)
	q.propose(ctx, g)
	return results
}

func groupOfAll(commands [][]byte) (*group, []result) {
	all := make([]int, len(commands))
	results := make([]result, len(commands))
	for i := range all {
		all[i] = i
	}
	return newGroup(commands, all, results), results
}

// put enqueues g, or fails its proposals if the queue is closed or full. If it returns true, the caller holds an
// in-flight slot and must ensure that nextBatch is called.
func (q *queue) put(g *group) (send bool) {
	bytes := int64(g.bytes)
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		q.refuseLocked(g, &retryError{wire.ErrNoLeader})
		return false
	case q.count > 0 && (q.count+len(g.proposals) > q.maxCount || q.bytes+bytes > q.maxBytes):
		q.refuseLocked(g, wire.ErrOverloaded)
		return false
	}
	for i := range g.proposals {
		q.waiting = append(q.waiting, &g.proposals[i])
	}
	q.count += len(g.proposals)
	q.bytes += bytes
	return q.acquireLocked() || q.endDelayLocked()
}

func (q *queue) refuseLocked(g *group, err error) {
	for i := range g.proposals {
		q.finishLocked(&g.proposals[i], result{err: err})
	}
}

// finishLocked sets the result of a proposal that has none yet.
func (q *queue) finishLocked(p *proposal, r result) {
	if p.state == finished {
		return
	}
	p.state = finished
	*p.result = r
	p.group.left--
	if p.group.left == 0 {
		close(p.group.done)
	}
}

// refuseWaiting fails with err every queued group that needs disk space, unless part of the group has already been
// sent.
func (q *queue) refuseWaiting(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.waiting {
		g := p.group
		startsGroup := p == &g.proposals[0]
		if g.needsSpace && startsGroup && p.state == waiting {
			q.count -= len(g.proposals)
			q.bytes -= int64(g.bytes)
			q.refuseLocked(g, err)
		}
	}
}

// nextBatch dequeues the next batch. If none can be sent, it releases the caller's in-flight slot and returns nil.
func (q *queue) nextBatch() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	overBudget := q.sentBytes >= overlapBytes && q.pacer.inFlight > q.pacer.slots
	if q.fenced || overBudget { // other batches were built since the caller took its slot
		q.pacer.release()
		return nil
	}

	dequeued := 0 // includes finished proposals, which are dropped
	size := 0
	var batch []*proposal
	for _, p := range q.waiting {
		if p.state == waiting {
			if len(batch) > 0 && size+q.sizeWithGroup(p) > q.batchBytes {
				break
			}
			if batch == nil {
				batch = make([]*proposal, 0, min(q.count, 1024))
			}
			size += len(p.command)
			p.state = sent
			q.fenced = q.fenced || p.group.fence
			batch = append(batch, p)
		}
		dequeued++
	}

	clear(q.waiting[:dequeued])
	q.waiting = q.waiting[dequeued:]
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	q.count -= len(batch)
	q.bytes -= int64(size)
	q.sentBytes += size
	if batch == nil {
		q.pacer.release()
	}
	if wait, ok := q.pacer.untilNext(); ok && q.count > 0 { // the rest did not fit into the batch
		q.pacer.wakeAfter(wait)
	}
	return batch
}

// sizeWithGroup is how many bytes must be free in a batch for p to go into it. The first proposal of
// a group that fits into one batch needs space for the whole group.
func (q *queue) sizeWithGroup(p *proposal) int {
	if g := p.group; p == &g.proposals[0] && g.bytes <= q.batchBytes {
		return g.bytes
	}
	return len(p.command)
}

// finish sets the results of a batch that was sent.
func (q *queue) finish(batch []*proposal, results []result) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, p := range batch {
		q.finishLocked(p, results[i])
	}
}

// abandon fails the unfinished proposals of g after its caller stops waiting. Unsent proposals fail with
// wire.ErrTimeout and are never written. Sent proposals fail with wire.UnknownError, because they may still commit.
func (q *queue) abandon(g *group, cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range g.proposals {
		p := &g.proposals[i]
		switch p.state {
		case waiting:
			q.count--
			q.bytes -= int64(len(p.command))
			p.command = nil
			q.finishLocked(p, result{err: fmt.Errorf("%w: %w", wire.ErrTimeout, cause)})
		case sent:
			q.finishLocked(p, result{err: &wire.UnknownError{Cause: cause}})
		}
	}
	// Compact the queue, because abandoned proposals would otherwise accumulate while no batch is dequeued.
	if len(q.waiting) > 2*q.count+finishedKept {
		q.waiting = slices.DeleteFunc(q.waiting, func(p *proposal) bool { return p.state == finished })
	}
}

// shut closes the queue until reopen, and fails the queued proposals with a retryable error. In-flight batches are
// unaffected.
func (q *queue) shut() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, p := range q.waiting {
		q.finishLocked(p, result{err: &retryError{wire.ErrNoLeader}})
	}
	q.waiting = nil
	q.count = 0
	q.bytes = 0
}

// reopen makes the queue accept proposals again after shut.
func (q *queue) reopen() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = false
}

// idle reports whether no batch is in flight. The next put can invalidate the result.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.pacer.inFlight == 0
}

// depth returns the number and total size of the queued proposals.
func (q *queue) depth() (count int, bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.count, q.bytes
}
