package client

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"cairn/event"
)

// WorkOptions configures [Client.Work].
type WorkOptions struct {
	// Parallel is the maximum number of concurrent handlers. Zero means 1.
	Parallel int
	// Worker is a human-readable name that is recorded in the log with each lease. It defaults to the host name and
	// process ID.
	Worker string
	// Grace is how long running handlers may continue after the context of Work is done, before their own contexts are
	// canceled. Zero means 10 seconds, and a negative value cancels them immediately.
	Grace time.Duration
	// Erased passes events whose payload was erased to the handler. By default such events are acknowledged without
	// calling the handler and reported to Failed, because a handler could mistake missing data for zero values.
	Erased bool
	// InheritTags copies the tags of the delivered event to events appended with [Settles], so that an erasure by tag
	// covers them too. Queries and consumer groups also see these tags, so a group that matches only by tag will
	// receive its own output.
	InheritTags bool
	// Failed, if set, is called when an event was not handled successfully. It receives the handler's error, or an
	// error that satisfies [IsLeaseLost] if the handler finished too late. If it is nil, errors other than [RetryIn]
	// and [Park] are logged to Config.Logger.
	Failed func(d *Delivery, err error)
	// Interrupted, if set, is called when no node has responded for Config.RetryFor, before Work tries
	// again. If it is nil, outages are logged to Config.Logger.
	Interrupted func(err error)
	// Reconnected, if set, is called when a node responds again after Interrupted.
	Reconnected func()
}

const (
	defaultGrace = 10 * time.Second
	// leaseWait is the long-poll timeout of a lease request. It delays the detection of a hung node by the same amount.
	leaseWait = 10 * time.Second
	// workAhead is how much work to prefetch, measured in handler time. Leasing in batches is cheaper for the cluster
	// when handlers are fast, but prefetched events are unavailable to other workers.
	workAhead = 100 * time.Millisecond
	// maxAhead is the maximum number of prefetched events.
	maxAhead = 500
)

// Work runs a worker of a consumer group. It competes with the group's other workers for events and calls handle for
// each event that it leases. The handler's result determines what happens next:
//
//   - nil acknowledges the event.
//   - An error causes a redelivery with increasing backoff. After the last attempt the event is parked (dead-lettered).
//     Return [RetryIn] or [Park] to choose explicitly.
//   - A panic is treated as an error and does not affect other events. Its stack trace is written to standard error.
//
// Delivery is at least once, so a handler's side effects may be repeated, for example after a crash (see
// Delivery.Redelivered). An append with [Settles] is the exception: it commits at most once per event, atomically with
// the acknowledgment. If handle returns the error of such an append and the rejection is permanent, for example because
// of its size, a guard or a schema, the event is parked immediately.
//
// Events with the same ordering key are handled one at a time and in log order, across all workers. Work renews the
// lease while a handler runs. If the lease is lost anyway, because no node could be reached in time, the handler's
// context is canceled.
//
// Work runs until ctx is done or the cluster rejects it with a *[Problem], for example because the group does not
// exist. It then releases prefetched events so that other workers can take them, waits for running handlers, and
// returns a non-nil error that wraps the cause.
//
// Each handler runs in its own goroutine. The callbacks in o are never called concurrently.
func (c *Client) Work(ctx context.Context, group string, handle func(ctx context.Context, d *Delivery) error, o WorkOptions) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	o.Parallel = max(o.Parallel, 1)
	o.Grace = cmp.Or(o.Grace, defaultGrace)
	if o.Worker == "" {
		host, _ := os.Hostname() // on failure, the process ID alone identifies the worker
		o.Worker = fmt.Sprintf("%s/%d", host, os.Getpid())
	}

	w := &work{
		c:         c,
		group:     group,
		handle:    handle,
		o:         o,
		key:       event.NewID(),
		busy:      map[runKey]*run{},
		unsettled: map[*run]bool{},
		leased:    make(chan leased),
		handled:   make(chan handled),
		settled:   make(chan settled),
	}
	w.outage = c.newOutage("group "+group, o.Interrupted)
	w.calls, w.endCalls = context.WithCancel(context.WithoutCancel(ctx))
	defer w.endCalls()
	w.handlers, w.endHandlers = context.WithCancel(w.calls)
	w.asks, w.endAsks = context.WithCancel(w.calls)
	return w.run(ctx)
}

// work is the event loop of one call to Work. The calling goroutine owns all fields. Requests and handlers run in their
// own goroutines and send their outcomes to the channels.
//
// An event passes through three stages. For each, one method starts a goroutine and another processes its outcome:
//
//	lease it from the cluster         ask    add
//	call the handler                  begin  finish
//	settle it (report the outcome)    send   note
type work struct {
	c      *Client
	group  string
	handle func(context.Context, *Delivery) error
	o      WorkOptions

	// These are the contexts of lease requests, of handlers, and of all requests. Shutdown cancels them in that order.
	asks, handlers, calls          context.Context
	endAsks, endHandlers, endCalls context.CancelFunc

	ready     []*run          // per-key batches whose next event is ready for a handler, oldest first
	busy      map[runKey]*run // per-key batches that have a running handler
	unsettled map[*run]bool   // all leased batches, including those in ready and busy
	results   []result        // outcomes not yet sent to the cluster, in order
	open      int             // total number of events in unsettled
	average   time.Duration   // moving average of handler duration; zero until the first handler returns

	key         string // idempotency key of the next lease request; reused until a response arrives
	outage      outage
	interrupted bool // the cluster has been unreachable since the last successful lease request
	asking      bool // a lease request is in flight
	sending     bool // a settle request is in flight
	leased      chan leased
	handled     chan handled
	settled     chan settled

	err     error       // reason for shutting down; nil while running
	endSoon *time.Timer // during shutdown, cancels the handlers and, once they have returned, the remaining requests
	last    bool        // all handlers have returned during shutdown
	untold  int         // number of handled events whose acknowledgment could not be sent
}

// These types carry the outcomes of lease requests, handlers and settle requests to the event loop.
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
		err     error // error of the request as a whole
	}
)

func (w *work) run(ctx context.Context) error {
	done := ctx.Done()
	leaseCheck := time.NewTimer(time.Hour)
	isCheckScheduled := false
	w.endSoon = time.AfterFunc(time.Hour, func() {})
	defer leaseCheck.Stop()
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

		if !isCheckScheduled && len(w.unsettled) > 0 {
			isCheckScheduled = true
			leaseCheck.Reset(w.checkEvery())
		}
		select {
		case l := <-w.leased:
			w.add(l)
		case h := <-w.handled:
			w.finish(h)
		case s := <-w.settled:
			w.note(s)
		case <-leaseCheck.C:
			isCheckScheduled = false
			w.extend()
		case <-done:
			done = nil
			w.stop(context.Cause(ctx))
		}
	}
}

// stop starts shutting down with err as the cause. Running handlers get the grace period to finish.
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

// ended returns the error that Work reports after shutdown.
func (w *work) ended() error {
	if w.untold > 0 {
		return fmt.Errorf("%s handled but not acknowledged, so the cluster will redeliver them: %w", count(w.untold, "event"), w.err)
	}
	return w.err
}

// ask starts a lease request if handlers will soon have capacity for more events.
func (w *work) ask() {
	if w.asking || w.err != nil {
		return
	}
	ahead := w.ahead()
	free := w.o.Parallel - len(w.busy)
	capacity := w.o.Parallel + ahead
	wanted := capacity - w.open
	idle := len(w.ready) == 0 && free > 0
	if idle {
		wanted = max(wanted, free)
	}
	isSmallBatch := 2*wanted < capacity // worth a request only if a handler has nothing to do
	if wanted <= 0 || isSmallBatch && !idle {
		return
	}

	w.asking = true
	o := LeaseOptions{Worker: w.o.Worker, Max: wanted, Run: 1 + ahead/w.o.Parallel, Wait: leaseWait, Key: w.key}
	go func() { w.leased <- w.requestLease(o) }()
}

// requestLease leases events, and backs off if the next request should not follow immediately. It runs outside the event
// loop.
func (w *work) requestLease(o LeaseOptions) leased {
	begun := time.Now()
	deliveries, err := w.c.Lease(w.asks, w.group, o)
	isRetryable := err != nil && !isFatal(err)
	switch {
	case isRetryable && w.asks.Err() != nil:
		// The node may have leased events just as the request was canceled. Fetch them with the same idempotency
		// key, so that they can be released.
		o.Max, o.Wait = 1, 0
		deliveries, err = w.c.Lease(w.calls, w.group, o)
	case isRetryable:
		_ = sleep(w.asks, w.c.cfg.MaxBackoff)
	case err == nil && len(deliveries) == 0 && time.Since(begun) < w.c.cfg.MaxBackoff:
		// A node that is shutting down does not long-poll, so avoid a busy loop.
		_ = sleep(w.asks, w.c.cfg.MaxBackoff)
	}
	return leased{deliveries, err}
}

// ahead returns the number of events to prefetch, based on how long handlers take.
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

// add processes a lease response and queues its deliveries, grouped by ordering key.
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
	w.outage.recovered()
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

// failed handles a request error. A permanent rejection stops the worker, and any other error is reported to
// Interrupted.
func (w *work) failed(err error) {
	switch {
	case w.err != nil:
	case isFatal(err):
		w.stop(err)
	default:
		w.interrupted = true
		w.outage.failed(err)
	}
}
