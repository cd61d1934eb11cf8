package client

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"cairn/event"
)

// WorkOptions say how [Client.Work] handles events.
type WorkOptions struct {
	// Parallel is how many events are handled at the same time. 0 = 1.
	Parallel int
	// Worker is a name for people. The log notes which worker had an event. "" = host name and process id.
	Worker string
	// Grace is how long handlers may go on when the context of Work has ended. Then theirs ends, too.
	// 0 = 10 s; less than 0 = both end together.
	Grace time.Duration
	// Erased has the handler get events whose data were erased, too. Without it they are done at once, and
	// Failed is told: the handler could take the missing data for zeros.
	Erased bool
	// InheritTags adds the tags of an event to the events that answer it with [Settles], so that an erasure by tag
	// finds these, too. So do queries and groups: a group that selects events only by tags gets its own answers.
	InheritTags bool
	// Failed, if set, is called when an event was not handled: with the error of its handler, or with one
	// for which IsLeaseLost holds if the outcome no longer counted.
	Failed func(d *Delivery, err error)
	// Interrupted, if set, is called when no node has responded for Config.RetryFor, before Work tries
	// again.
	Interrupted func(err error)
	// Reconnected, if set, is called when a node responds again after Interrupted.
	Reconnected func()
}

const (
	defaultGrace = 10 * time.Second
	// leaseWait is how long a node waits for events. A node that hangs is noticed so much later.
	leaseWait = 10 * time.Second
	// workAhead is how long events may wait in this program for a handler. If handlers are quick, Work asks
	// for several events at once, which costs the cluster less. Others would have to wait for them.
	workAhead = 100 * time.Millisecond
	// maxAhead is how many events may wait.
	maxAhead = 500
)

// Work handles the events of a group, together with all other workers of the group. It calls handle for
// each event:
//
//   - nil: the event is done.
//   - An error: the event is handed out again. The pause before that grows with each attempt, and after
//     the last one the event is parked. [RetryIn] and [Park] decide that themselves.
//   - A panic counts as an error, and other events go on. Its stack is written to standard error.
//
// If the answer to an event is an append with [Settles], the event is answered exactly once. Everything
// else that handle does may happen again, for example after a crash: see Delivery.Redelivered. If handle
// returns the error of such an append, and the same one could never succeed, the event is parked at once:
// it is too large, for example, or a guard or a schema refuses it.
//
// Events of the same key are handled one after the other, in the order of the log, whichever worker has
// them. An event that is handled for long stays with its worker. If it was handed out to another one all
// the same, because no node could be reached in time, the context of handle ends.
//
// Work ends when ctx does, or with a *Problem if the cluster refuses: the group does not exist, for
// example. It gives back the events that no handler has begun, so that no other worker has to wait for
// them, and returns when all handlers have returned. It always returns an error, which wraps the reason.
//
// Handlers run in their own goroutines. No two calls of the functions in o run at once.
func (c *Client) Work(ctx context.Context, group string, handle func(ctx context.Context, d *Delivery) error, o WorkOptions) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	o.Parallel, o.Grace = max(o.Parallel, 1), cmp.Or(o.Grace, defaultGrace)
	if o.Worker == "" {
		host, _ := os.Hostname() // without one, the process id must do
		o.Worker = fmt.Sprintf("%s/%d", host, os.Getpid())
	}
	w := &work{c: c, group: group, handle: handle, o: o, key: event.NewID(), busy: map[runKey]*run{}, unsettled: map[*run]bool{},
		leased: make(chan leased), handled: make(chan handled), settled: make(chan settled)}
	w.calls, w.endCalls = context.WithCancel(context.WithoutCancel(ctx))
	defer w.endCalls()
	w.handlers, w.endHandlers = context.WithCancel(w.calls)
	w.asks, w.endAsks = context.WithCancel(w.calls)
	return w.run(ctx)
}

// work is one call of Work. The goroutine of its caller owns all fields. Calls of the cluster and of
// handlers run in their own goroutines, and each sends its outcome to one of the channels.
type work struct {
	c      *Client
	group  string
	handle func(context.Context, *Delivery) error
	o      WorkOptions

	// The contexts of requests for events, of handlers, and of all calls. They end in this order.
	asks, handlers, calls          context.Context
	endAsks, endHandlers, endCalls context.CancelFunc

	ready     []*run          // their next event can begin; the oldest first
	busy      map[runKey]*run // a handler has their next event
	unsettled map[*run]bool   // all that are not settled, also those in ready and busy
	results   []result        // that the cluster does not know yet, in their order
	open      int             // events in unsettled
	average   time.Duration   // how long a handler takes on average; 0 = none has returned yet

	key         string // of the next request for events: the same until it is answered
	interrupted bool   // no node responded to the last request for events
	asking      bool   // a request for events is under way
	sending     bool   // results are under way
	leased      chan leased
	handled     chan handled
	settled     chan settled

	err     error       // why Work ends; nil = it goes on
	endSoon *time.Timer // ends the context of handlers, and when all have returned that of calls
	last    bool        // all have returned
	untold  int         // events that were handled, and the cluster does not know it
}

// These are outcomes of calls.
type (
	leased struct {
		deliveries []*Delivery
		err        error
	}
	handled struct {
		run *run
		err error
	}
	settled struct {
		results []result
		each    []error
		err     error // of the request
	}
)

func (w *work) run(ctx context.Context) error {
	done := ctx.Done()
	check, checking := time.NewTimer(time.Hour), false
	w.endSoon = time.AfterFunc(time.Hour, func() {})
	defer check.Stop()
	defer func() { w.endSoon.Stop() }()
	for {
		w.begin()
		w.ask()
		w.send()
		if w.err != nil && len(w.busy) == 0 {
			if !w.asking && !w.sending && len(w.results) == 0 {
				return w.ended()
			}
			if !w.last {
				w.last = true
				w.endSoon.Stop()
				w.endSoon = time.AfterFunc(w.c.cfg.AttemptTimeout, w.endCalls)
			}
		}
		if !checking && len(w.unsettled) > 0 {
			checking = true
			check.Reset(w.checkEvery())
		}
		select {
		case l := <-w.leased:
			w.add(l)
		case h := <-w.handled:
			w.finish(h)
		case s := <-w.settled:
			w.note(s)
		case <-check.C:
			checking = false
			w.extend()
		case <-done:
			done = nil
			w.stop(context.Cause(ctx))
		}
	}
}

// stop makes Work end with err. Handlers go on for a while.
func (w *work) stop(err error) {
	if w.err != nil {
		return
	}
	w.err = err
	w.endAsks()
	for _, r := range w.ready {
		w.giveBack(r)
	}
	w.ready = nil
	w.endSoon = time.AfterFunc(max(w.o.Grace, 0), w.endHandlers)
}

// ended returns the error of Work.
func (w *work) ended() error {
	if w.untold > 0 {
		return fmt.Errorf("%s handled, and the cluster could not be told, so it will hand them out again: %w", count(w.untold, "event"), w.err)
	}
	return w.err
}

// ask asks for events if handlers could begin them soon.
func (w *work) ask() {
	if w.asking || w.err != nil {
		return
	}
	ahead, free := w.ahead(), w.o.Parallel-len(w.busy)
	most := w.o.Parallel + ahead
	wanted := most - w.open
	idle := len(w.ready) == 0 && free > 0
	if idle {
		wanted = max(wanted, free)
	}
	if !idle && 2*wanted < most || wanted <= 0 {
		return
	}
	w.asking = true
	o := LeaseOptions{Worker: w.o.Worker, Max: wanted, Run: 1 + ahead/w.o.Parallel, Wait: leaseWait, Key: w.key}
	go func() {
		begun := time.Now()
		all, err := w.c.Lease(w.asks, w.group, o)
		if err != nil && w.asks.Err() != nil && !isFatal(err) {
			// A node may have handed out events when the request ended. The same key gets them.
			o.Max, o.Wait = 1, 0
			all, err = w.c.Lease(w.calls, w.group, o)
		} else if err != nil && !isFatal(err) {
			_ = sleep(w.asks, w.c.cfg.MaxBackoff)
		} else if err == nil && len(all) == 0 && time.Since(begun) < w.c.cfg.MaxBackoff { // a node that stops does not wait for events
			_ = sleep(w.asks, w.c.cfg.MaxBackoff)
		}
		w.leased <- leased{all, err}
	}()
}

// ahead returns how many events may wait for a handler.
func (w *work) ahead() int {
	took := w.average
	for _, r := range w.busy {
		took = max(took, time.Since(r.begun))
	}
	if w.average == 0 {
		return 0
	}
	return min(int(time.Duration(w.o.Parallel)*workAhead/took), maxAhead)
}

// add adds events that the group has handed out.
func (w *work) add(l leased) {
	w.asking = false
	if l.err != nil {
		w.failed(l.err)
		return
	}
	if w.interrupted && w.o.Reconnected != nil {
		w.o.Reconnected()
	}
	w.interrupted = false
	w.key = event.NewID()
	runs := map[runKey]*run{}
	for _, d := range l.deliveries {
		r := runs[keyOf(d)]
		if r == nil {
			r = &run{lease: time.Until(d.Expires), until: d.Expires}
			runs[keyOf(d)] = r
			w.unsettled[r] = true
			w.ready = append(w.ready, r)
		}
		r.events = append(r.events, d)
		w.open++
	}
	if w.err != nil {
		for _, r := range w.ready {
			w.giveBack(r)
		}
		w.ready = nil
	}
}

// failed notes that the cluster could not be asked, or has refused.
func (w *work) failed(err error) {
	switch {
	case w.err != nil:
	case isFatal(err):
		w.stop(err)
	default:
		w.interrupted = true
		if w.o.Interrupted != nil {
			w.o.Interrupted(err)
		}
	}
}
