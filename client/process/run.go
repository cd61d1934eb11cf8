package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/client/internal/caught"
	"cairn/event"
)

// run is the state of one execution (replay) of the workflow function. feature/process/DESIGN.md describes the protocol
// between worker and node.
//
// Each execution calls the function from its start. Steps and waits that have a stored outcome (past) return it, and the
// others are reported to the node (tell). To suspend the function, the worker ends its goroutine (leave).
type run struct {
	w        *worker
	ctx      context.Context
	delivery *client.Delivery  // the delivery that woke the instance
	report   api.ProcessReport // fields common to all reports to the node

	past    []api.ProcessOutcome
	steps   map[stepID]int  // index in past of each stored step outcome
	left    map[uint64]bool // log positions of stored outcomes that the replay has not reached yet
	next    int             // index in past after the most recently replayed outcome
	ahead   bool            // the node's last reply allows starting a step without reporting it first
	lateAt  uint64          // position of the last outcome if it did not advance workflow time, or 0
	changes map[string]uint32

	keyNames       map[string]string // for each renamed or repeated step type, the name from which its idempotency keys derive
	clusterVersion uint32            // the highest in any reply; 0 if the nodes are older than release 0.8
	position       uint64            // includes everything that the workflow has appended or received

	counts     map[string]uint32      // number of steps reached so far, by event type
	asked      map[string]uint32      // number of calls to FromNowOn, by name
	sites      map[string]markerSites // by the marker's name
	iterations map[string]int         // of the latest call to FromNowOnAt, by name
	undo       []undoStep
	undoing    bool // the workflow has failed and is running its compensations
	// unconfirmed is set while a decision on a local read is reported. A node rejects invalid events before it evaluates their
	// conditions, so the step then decides again instead of parking.
	unconfirmed bool
	unsure      *api.ProcessStep // the step that has been called but has not returned, if any

	sequence []string // steps and waits reached in this and earlier replays on this worker; nil once the instance ends
	came     int      // number of entries in sequence that this replay has reached

	// These fields are synchronized, because a workflow function may mistakenly use several goroutines.
	busy    atomic.Bool            // a step or wait is in progress
	inStep  atomic.Pointer[string] // the type of the running step, or nil
	origins origins
	calls   sync.WaitGroup
	mu      sync.Mutex
	name    string // name for the next wait; guarded by mu
	over    bool   // this execution has ended; guarded by mu
	broke   bool   // the execution was ended by a panic or runtime.Goexit, not by leave; guarded by mu
	outcome error  // handler result for the consumer group, or a cancellation; guarded by mu
}

type stepID struct {
	typ string
	n   uint32
}

// cancellation is the outcome of an execution whose workflow instance was canceled. Its value is the reason.
type cancellation string

func (c cancellation) Error() string { return string(c) }

// Context returns a context that is canceled when the worker shuts down or loses its lease on the instance.
func (p *Process) Context() context.Context { return p.ctx }

// handle runs the workflow function until it finishes or is suspended at a wait.
func (p *Process) handle() error {
	err := p.beside(func() {
		p.open()
		err := p.w.def.Run(p)
		if err != nil && !errors.As(err, new(Failure)) {
			p.leave(err)
		}
		p.end(err)
	})
	if cancelled, ok := err.(cancellation); ok {
		// Reopen the execution for the compensations, which replace the rest of the recorded sequence.
		p.over = false
		p.sequence = slices.Clip(p.sequence[:p.came])
		err = p.beside(func() { p.end(cancelled) })
	}

	unfinished := p.unsure
	switch {
	case unfinished == nil || !p.broke: // no step panicked
	case !unfinished.Once:
		err = fmt.Errorf("%s: %w", unfinished.Type, err)
	default: // report why the DoOnce step panicked, for the operator who must resolve it
		p.over = false
		unfinished.Error = text(err)
		err = p.beside(func() {
			p.tell(api.ProcessReport{Did: unfinished})
			p.leave(err)
		})
	}

	if p.Begun.Position > 0 {
		p.w.callSequences.keep(instanceID{p.delivery.Log, p.Begun.Position}, p.sequence)
	}
	return err
}

// beside runs f in a new goroutine, which leave can terminate, and returns the execution's outcome. A panic in f
// becomes the outcome unless leave was called first.
func (p *Process) beside(f func()) error {
	p.outcome = caught.ErrExited
	ended := make(chan error)
	go caught.Run(func() error { f(); return caught.ErrExited }, func(err error) { ended <- err })
	err := <-ended

	p.mu.Lock()
	if !p.over {
		p.over = true
		p.broke = true
		p.outcome = err
	}
	p.mu.Unlock()
	p.calls.Wait() // wait for steps and waits that were started from other goroutines
	return p.outcome
}

// open fetches the instance's first event and stored outcomes, and prepares the replay.
func (p *Process) open() {
	reply := p.tell(api.ProcessReport{Opens: true})
	var err error
	if p.Begun, err = event.DecodeEvent(reply.Begun); err != nil {
		p.leave(err)
	}
	needsNewNodes := p.w.def.Strict || len(p.w.def.Removed) > 0
	if needsNewNodes && p.clusterVersion < event.ClusterVersionStrictReplay {
		p.leave(client.RetryIn(time.Minute, "Strict and Removed require cluster version 11: upgrade all nodes, then run 'cairn cluster upgrade'"))
	}
	p.past = reply.Past
	p.changes = reply.Changes
	p.report.Now = time.Unix(0, p.Begun.Time).UTC()
	p.keyNames = reply.KeyNames
	p.steps = map[stepID]int{}
	p.left = map[uint64]bool{}
	p.counts = map[string]uint32{}
	p.asked = map[string]uint32{}
	p.sites = map[string]markerSites{}
	p.iterations = map[string]int{}
	for i := range p.past {
		o := &p.past[i]
		p.left[o.At] = true
		if o.Step != "" {
			p.steps[stepID{o.Step, o.N}] = i
		}
	}
	p.sequence = p.w.callSequences.find(instanceID{p.delivery.Log, p.Begun.Position})

	// The node may have stored a marker that returned false in an earlier replay, so a sequence is valid only for the same markers.
	// A rerun may also take another path than the failed run.
	markers := fmt.Sprint(len(p.changes), " markers in rerun ", reply.Rerun)
	if len(p.sequence) == 0 || p.sequence[0] != markers {
		p.sequence = []string{markers}
	}
	p.came = 1
}

// end runs the compensations if failure is non-nil, and then reports that the workflow has finished.
func (p *Process) end(failure error) {
	var ends api.ProcessEnd
	if failure != nil {
		ends.Failure = text(failure)
		p.undoing = true
		var fails api.ProcessFailure
		for _, s := range p.undo {
			fails.Undo = append(fails.Undo, s.typ)
		}
		func() {
			defer p.call("its failure")()
			p.tell(api.ProcessReport{Fails: &fails})
		}()
		for _, s := range slices.Backward(p.undo) {
			p.step(api.ProcessStep{Type: s.typ}, s.do)
		}
	}
	defer p.call("its end")()
	p.finish(api.ProcessReport{Ends: &ends})
}

// finish sends the final report of an end or a restart. On success it discards the recorded call sequence, which will
// not be replayed again.
func (p *Process) finish(r api.ProcessReport) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.outcome == nil {
			p.sequence = nil
		}
	}()
	p.tell(r)
	p.leave(errors.New("the node has not ended the function"))
}

// leave aborts the workflow function with runtime.Goexit. err becomes the result of the [client.Client.Work] handler.
// If leave is called more than once, the first error wins.
func (p *Process) leave(err error) {
	p.mu.Lock()
	if !p.over {
		p.over = true
		p.outcome = err
	}
	p.mu.Unlock()
	runtime.Goexit()
}

// park aborts the workflow function and parks the instance for manual intervention.
func (p *Process) park(format string, args ...any) {
	p.leave(client.Park(fmt.Sprintf(format, args...)))
}

// call marks the start of a step, wait or other workflow operation, and returns a function that marks its end. It parks
// the instance if operations overlap or if their order differs from an earlier replay.
func (p *Process) call(operation string) (end func()) {
	p.mu.Lock()
	over := p.over
	if !over {
		p.calls.Add(1)
	}
	p.mu.Unlock()
	if over { // called after the execution ended, from a deferred function or another goroutine
		runtime.Goexit()
	}

	if !p.busy.CompareAndSwap(false, true) {
		defer p.calls.Done()
		p.park("the function came to %s before the last step or wait had ended: do one after the other, and none inside of a step", operation)
	}
	end = func() {
		p.busy.Store(false)
		p.calls.Done()
	}

	if p.came == len(p.sequence) {
		p.sequence = append(p.sequence, operation)
	} else if recorded := p.sequence[p.came]; recorded != operation {
		defer end()
		p.park("the function took another way than before: it comes to %s, and came to %s. %s", operation, recorded, advice)
	}
	p.came++
	return end
}

const advice = "Outside of steps it must not depend on the time, on chance or on settings that change: make these the result of a step"

// got marks an outcome as consumed by the workflow function and advances the workflow's clock to it.
func (p *Process) got(o *api.ProcessOutcome) *api.ProcessOutcome {
	if o == nil {
		p.leave(errors.New("the reply of the node has no outcome"))
	}
	if p.left[o.At] {
		delete(p.left, o.At)
		at, _ := slices.BinarySearchFunc(p.past, o.At, func(o api.ProcessOutcome, at uint64) int { return cmp.Compare(o.At, at) })
		p.next = at + 1
	}
	p.report.At = cmp.Or(o.At, p.report.At)
	p.report.Now = o.Time
	p.lateAt = 0
	if o.Late {
		p.lateAt = o.At
	}
	return o
}

const (
	firstPause = 50 * time.Millisecond
	maxPause   = 2 * time.Second
)

// tell sends a report to the node, and aborts the workflow function if the reply demands it. It keeps retrying while
// the cluster is unavailable, because giving up would repeat a step's side effects.
func (p *Process) tell(r api.ProcessReport) api.ProcessReply {
	common := &p.report
	r.Begins = common.Begins
	r.Hears = common.Hears
	r.Worker = common.Worker
	r.Position = common.Position
	r.Fence = common.Fence
	r.Attempt = common.Attempt
	r.Last = common.Last
	r.At = common.At
	r.Now = common.Now
	r.Left = slices.Collect(maps.Keys(p.left))
	if p.clusterVersion >= event.ClusterVersionStrictReplay {
		r.Strict = p.w.def.Strict
		r.Removed = p.w.def.Removed
		r.Compensations = append([]string{}, common.Compensations...) // nil would mean unknown
		r.Markers = p.asked
	}

	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		reply, err := p.send(&r)
		hasResult := r.Did != nil && r.Did.Data != nil
		switch {
		case err == nil:
			common.Last = reply.Last
			p.ahead = reply.Ahead
			p.clusterVersion = max(p.clusterVersion, reply.ClusterVersion) // a lagging node must not switch options off
			p.position = max(p.position, reply.Position, reply.Last, r.Fence)
			if p.unconfirmed && reply.Leave != nil && reply.Leave.How == api.LeavePark {
				return api.ProcessReply{Conflict: true}
			}
			p.follow(reply.Leave)
			return reply
		case client.IsUnknown(err) || client.IsUnavailable(err) || client.IsDiskFull(err):
			// Send the same report again.
		case hasResult && isUnstorable(err):
			// Report the reason in place of the result.
			r.Did.Data = nil
			r.Did.Also = nil
			r.Did.Conditions = nil
			r.Did.Unstorable = text(err)
		default:
			p.leave(err)
		}

		select {
		case <-p.ctx.Done():
			p.leave(err)
		case <-time.After(pause):
		}
	}
}

// isUnstorable reports whether a report was rejected for its size or content.
func isUnstorable(err error) bool {
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && (problem.Code == client.CodeTooLarge || problem.Code == client.CodeInvalidRequest)
}

// send makes one attempt to send a report. A step's result is sent even after the worker's context is canceled.
// Otherwise the delivery would be released without it, and a later cancellation of the workflow would not compensate
// the step.
func (p *Process) send(r *api.ProcessReport) (api.ProcessReply, error) {
	reply, err := p.w.report(p.ctx, p.delivery, r)
	if err == nil || r.Did == nil || p.ctx.Err() == nil {
		return reply, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), maxPause)
	defer cancel()
	return p.w.report(ctx, p.delivery, r)
}

// follow ends the execution as the node's reply demands. It returns only if l is nil.
func (p *Process) follow(l *api.ProcessLeave) {
	if l == nil {
		return
	}
	switch l.How {
	case api.LeaveDone, api.LeaveSettled:
		p.leave(nil)
	case api.LeaveUndo:
		p.leave(cancellation(l.Reason))
	case api.LeaveRetry:
		delay, _ := event.ParseDuration(l.In) // a missing delay means an immediate retry
		p.leave(client.RetryIn(delay, l.Reason))
	}
	p.leave(client.Park(l.Reason))
}
