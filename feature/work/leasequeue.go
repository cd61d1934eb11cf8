package work

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
)

const (
	// searchShare limits the CPU spent polling for work. Each search of all groups with waiting workers must be paid for with
	// searchShare times its duration. The node saves up to maxSearchCredit while it does not search, because a lone job causes
	// several searches in quick succession, and a pause after each would delay it.
	searchShare     = 20
	maxSearchCredit = 100 * time.Millisecond
	// maxAsked is the maximum number of lease requests in one RPC to the leader.
	maxAsked = 256
	// never is the fallback delay before the next search if nothing is known to become due.
	never = time.Hour
	// maxMisses caps the backoff between RPCs at 2^maxMisses milliseconds.
	maxMisses = 10
)

// LeaseQueue holds this node's long-polling lease requests. After a request's first attempt, it searches the local
// state and contacts the leader only if work may be available.
type LeaseQueue struct {
	machine    *fsm.Machine
	cluster    Cluster
	dispatcher *Dispatcher
	id         string

	mu     sync.Mutex
	groups map[string]*groupQueue // groups with waiting requests; guarded by mu
	wakeup chan struct{}          // signalled when a request arrives or is requeued
	asks   sync.WaitGroup         // in-flight RPCs to the leader

	// Only the loop goroutine accesses these fields.
	changed     <-chan struct{} // ends the wait for the next step; nil if changes of the state do not matter
	next        time.Time       // latest time of the next step
	searchErr   error           // result of the last search
	pausedUntil time.Time       // earliest time of the next search
	searched    uint64          // last position searched

	steps atomic.Int64 // number of loop iterations
	*task.Loop
}

// groupQueue holds the waiting lease requests of one consumer group. LeaseQueue.mu guards its fields.
type groupQueue struct {
	waiting []*waiter
	asking  bool      // an RPC to the leader is in flight
	unasked bool      // some request has not been sent to the leader yet
	retryAt time.Time // end of the backoff after a failed or empty RPC
	misses  int       // consecutive failed or empty RPCs
	err     error     // result of the last RPC
}

// waiter is a waiting lease request.
type waiter struct {
	request dispatch.Request
	until   time.Time            // long-poll deadline; applies only after the leader has responded once
	lease   chan *dispatch.Lease // receives the single result

	// LeaseQueue.mu guards the remaining fields.
	asked bool  // the leader has responded at least once
	left  bool  // the caller has cancelled, and waits only for an in-flight RPC
	err   error // error from the last RPC to the leader
}

// StartLeaseQueue starts the queue for the server with the given ID. While that server is the leader, the queue calls
// dispatcher directly.
func StartLeaseQueue(tasks *task.Runner, machine *fsm.Machine, c Cluster, dispatcher *Dispatcher, id string) *LeaseQueue {
	q := &LeaseQueue{machine: machine, cluster: c, dispatcher: dispatcher, id: id}
	q.groups = map[string]*groupQueue{}
	q.wakeup = make(chan struct{}, 1)
	q.Loop = tasks.Start(task.Task{Name: "leases", Step: q.step, Wait: q.wait})
	return q
}

// Lease leases events of a consumer group to a worker. It returns nil if none become available within wait. It always
// consults the leader at least once, and returns an error if that does not succeed before ctx is done.
func (q *LeaseQueue) Lease(ctx context.Context, name string, r dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	if r.ID == "" { // the ID lets a new leader find a lease that its predecessor granted
		r.ID = event.NewID()
	}
	w := &waiter{request: r, until: time.Now().Add(wait), lease: make(chan *dispatch.Lease, 1)}
	q.mu.Lock()
	g := q.groups[name]
	if g == nil {
		g = &groupQueue{}
		q.groups[name] = g
	}

	g.waiting = append(g.waiting, w)
	g.unasked = true
	g.retryAt = time.Time{}
	q.mu.Unlock()
	q.wake()
	timeout := time.NewTimer(wait)
	defer timeout.Stop()

	for {
		select {
		case l := <-w.lease:
			return l, nil
		case <-timeout.C:
			if q.leave(name, w, false /* must */) {
				return nil, nil
			}
		case <-ctx.Done():
			if q.leave(name, w, true /* must */) {
				return nil, w.failure(ctx)
			}
			if l := <-w.lease; l != nil { // an RPC is in flight, and any lease it grants must reach the worker
				return l, nil
			}
			return nil, w.failure(ctx)
		}
	}
}

// failure returns the error for a cancelled request, or nil if the leader responded and had no work. It always
// wraps the cause of the cancellation, so that a leader that could not be reached in time counts as a timeout.
func (w *waiter) failure(ctx context.Context) error {
	if w.asked {
		return nil
	}
	if w.err == nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("%w; the last attempt: %w", context.Cause(ctx), w.err)
}

func (q *LeaseQueue) wake() {
	select {
	case q.wakeup <- struct{}{}:
	default:
	}
}

// leave removes w from the queue and reports whether it did. It cannot remove a request whose RPC is in flight. Unless
// must is true, it also keeps a request that the leader has not yet responded to.
func (q *LeaseQueue) leave(name string, w *waiter, must bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.left = must
	g := q.groups[name]
	if g == nil || !must && !w.asked {
		return false
	}
	at := slices.Index(g.waiting, w)
	if at < 0 {
		return false
	}
	g.waiting = slices.Delete(g.waiting, at, at+1)
	q.removeEmptyLocked(name, g)
	return true
}

func (q *LeaseQueue) removeEmptyLocked(name string, g *groupQueue) {
	if len(g.waiting) == 0 && !g.asking {
		delete(q.groups, name)
	}
}

// step sends new requests to the leader, and searches locally for work for the others.
func (q *LeaseQueue) step(ctx context.Context) error {
	q.steps.Add(1)
	begun := time.Now()
	q.changed = q.machine.Changed()
	q.next = begun.Add(never)
	asked, unasked, askErr := q.names(begun)
	for _, name := range unasked {
		q.ask(ctx, name)
	}

	switch {
	case len(asked) == 0:
		q.changed = nil
		q.searchErr = nil
	case begun.Before(q.pausedUntil):
		q.changed = nil
		q.next = q.pausedUntil
	default:
		q.next, q.searchErr = q.search(ctx, asked, begun)
		q.pausedUntil = pauseAfterSearch(q.pausedUntil, begun, time.Since(begun))
	}
	return errors.Join(askErr, q.searchErr)
}

// pauseAfterSearch returns the earliest time of the next search, given that of the last one, and when it began and how long it took.
func pauseAfterSearch(pausedUntil, begun time.Time, took time.Duration) time.Time {
	credit := min(begun.Sub(pausedUntil), maxSearchCredit)
	return begun.Add(searchShare*took - credit)
}

// wait blocks until more work may be available.
func (q *LeaseQueue) wait(ctx context.Context) {
	due := time.NewTimer(time.Until(q.next))
	defer due.Stop()
	select {
	case <-q.changed:
	case <-due.C:
	case <-q.wakeup:
	case <-ctx.Done():
	}
}

// names returns the groups with waiting requests and no RPC in flight. Those in unasked should be sent to the leader
// immediately. Those in asked wait until this node finds work locally. err is set if the last RPC of some group failed.
func (q *LeaseQueue) names(now time.Time) (asked, unasked []string, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for name, g := range q.groups {
		err = cmp.Or(err, g.err)
		switch {
		case len(g.waiting) == 0 || g.asking:
		case g.unasked && !now.Before(g.retryAt):
			unasked = append(unasked, name)
		default:
			asked = append(asked, name)
		}
	}
	return asked, unasked, err
}

// search contacts the leader for each named group that may have work. It returns when to search again if the state does
// not change first.
func (q *LeaseQueue) search(ctx context.Context, names []string, now time.Time) (next time.Time, failure error) {
	next = now.Add(never)
	_, position := q.machine.Applied()
	registry := q.machine.Groups()
	logTime := q.cluster.LogTime() // log time may be ahead of the wall clock
	var groups []*group.Group
	for _, name := range names {
		if g := registry.Find(name); g != nil {
			groups = append(groups, g)
		} else {
			q.dismiss(name)
		}
	}

	failure = dispatch.SkipIdle(ctx, q.machine, groups, q.searched, position)
	q.searched = position
	if registry.StoppedByRestore() {
		return next, failure
	}

	for _, g := range groups {
		at := q.retryAt(g.Name)
		if !now.Before(at) {
			hasWork := false
			due := logTime + int64(min(never, g.PauseLeft(logTime)))
			var err error
			if !g.Paused(logTime) {
				hasWork, due, err = dispatch.HasWork(ctx, q.machine, g, position, logTime)
			}
			if err != nil {
				failure = fmt.Errorf("search for work of group %s: %w", g.Name, err)
			}
			if hasWork {
				q.ask(ctx, g.Name)
				continue
			}
			at = now.Add(time.Duration(due - logTime))
		}
		if at.Before(next) {
			next = at
		}
	}
	return next, failure
}

// retryAt returns the end of a group's RPC backoff.
func (q *LeaseQueue) retryAt(name string) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if g := q.groups[name]; g != nil {
		return g.retryAt
	}
	return time.Time{}
}

// dismiss completes a deleted group's requests without a lease. Workers learn of the deletion on their next request.
func (q *LeaseQueue) dismiss(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := q.groups[name]
	if g == nil {
		return
	}
	for _, w := range g.waiting {
		w.lease <- nil
	}
	g.waiting = nil
	q.removeEmptyLocked(name, g)
}

// ask sends a batch of the group's waiting requests to the leader asynchronously.
func (q *LeaseQueue) ask(ctx context.Context, name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := q.groups[name]
	if g == nil || len(g.waiting) == 0 {
		return
	}

	unasked := g.unasked
	n := min(len(g.waiting), maxAsked)
	asked := slices.Clone(g.waiting[:n])
	g.waiting = slices.Delete(g.waiting, 0, n)
	g.asking = true
	g.unasked = unasked && len(g.waiting) > 0
	q.asks.Go(func() {
		call := dispatchCall{Group: name}
		for _, w := range asked {
			call.Requests = append(call.Requests, w.request)
		}
		leases, err := q.askLeader(ctx, call)
		if err != nil {
			leases = make([]*dispatch.Lease, len(asked))
		}
		q.serve(name, g, asked, leases, err, unasked)
	})
}

// serve passes the granted leases to their waiters, and requeues the other requests at the front. unasked is true if a
// new request triggered the RPC, rather than a local search.
func (q *LeaseQueue) serve(name string, g *groupQueue, asked []*waiter, leases []*dispatch.Lease, err error, unasked bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	var requeued []*waiter
	served := false
	for i, w := range asked {
		w.err = err
		w.asked = w.asked || err == nil
		served = served || leases[i] != nil
		timedOut := w.asked && !now.Before(w.until)
		if leases[i] != nil || w.left || timedOut {
			w.lease <- leases[i]
			continue
		}
		requeued = append(requeued, w)
	}

	switch {
	case served:
		g.misses = 0
	case err != nil || !unasked: // back off: the RPC failed, or the leader saw no work, perhaps due to clock skew
		g.misses = min(g.misses+1, maxMisses)
		g.retryAt = now.Add(time.Millisecond << g.misses)
		g.unasked = g.unasked || err != nil
	}

	g.waiting = append(requeued, g.waiting...)
	g.asking = false
	g.err = err
	q.removeEmptyLocked(name, g)
	q.wake()
}

// askLeader requests leases from the leader, which may be this node.
func (q *LeaseQueue) askLeader(ctx context.Context, call dispatchCall) ([]*dispatch.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, dispatchTime)
	defer cancel()
	leader, _ := q.cluster.Leader()
	switch leader {
	case "":
		return nil, cluster.ErrNoLeader
	case q.id:
		answer, err := q.dispatcher.dispatch(ctx, call)
		return answer.Leases, err
	}

	body, err := json.Marshal(call)
	if err != nil {
		return nil, err
	}
	reply, err := q.cluster.AskServer(ctx, leader, CallDispatch, body)
	if err != nil {
		return nil, err
	}

	var answer dispatchAnswer
	if err := json.Unmarshal(reply, &answer); err != nil {
		return nil, err
	}
	if len(answer.Leases) != len(call.Requests) {
		return nil, errors.New("the leader's response does not match the number of lease requests")
	}

	q.adoptSearch(call.Group, &answer)
	return answer.Leases, nil
}

// adoptSearch saves this node from searching the events that the leader has searched. The result applies only after the
// leader's cursor. A node that lacks the leases up to there would skip their events, and count them neither as waiting nor
// as leased.
func (q *LeaseQueue) adoptSearch(name string, answer *dispatchAnswer) {
	g := q.machine.Groups().Find(name)
	if g == nil || g.Begin != answer.Begin || g.Matched != answer.Match {
		return
	}
	cursor, err := cursorOf(q.machine, g)
	if err != nil || cursor < answer.Cursor { // this node's own search reads the cursor too, and reports an error
		return
	}
	dispatch.AdoptSearched(q.machine, g, answer.Seen, answer.Names)
}

// Close stops the loop, and cancels and waits for in-flight RPCs.
func (q *LeaseQueue) Close() {
	if q != nil {
		q.Loop.Close()
		q.asks.Wait()
	}
}
