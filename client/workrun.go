package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/client/internal/caught"
)

// run is a batch of events with the same ordering key that were leased together. Each event is handled only after the
// previous one has been settled.
type run struct {
	events []*Delivery // remaining leased events; never empty while the run is tracked
	lease  time.Duration
	until  time.Time // when the lease expires, by the local clock

	begun     time.Time               // when the latest handler started; zero if none has
	cancel    context.CancelCauseFunc // cancels the running handler's context
	settling  bool                    // the first event's outcome is waiting to be confirmed by the cluster
	extending bool                    // a lease extension is pending
	lost      error                   // why the lease was lost; nil while it is held
}

// runKey identifies events that must not be handled at the same time.
type runKey struct {
	key   string
	alone uint64 // position of an event that has no ordering key
}

func keyOf(d *Delivery) runKey {
	if d.Key == "" {
		return runKey{alone: d.Event.Position}
	}
	return runKey{key: d.Key}
}

func (r *run) key() runKey { return keyOf(r.events[0]) }

// result is the outcome of a run's first event, waiting to be reported to the cluster.
type result struct {
	run     *run
	event   *Delivery
	outcome error     // nil, the handler's error, errExtend or errGiveBack
	sent    time.Time // when the result was first sent
}

// errGiveBack is the outcome that releases leased events that no handler has started. errInterrupted is the outcome of
// a handler that was canceled by shutdown.
var (
	errGiveBack    = &verdict{result: api.WorkRetry, idle: true}
	errInterrupted = RetryIn(0, "")
)

// begin starts handlers for ready events, up to the Parallel limit.
func (w *work) begin() {
	now := time.Now()
	for i := 0; i < len(w.ready) && len(w.busy) < w.o.Parallel; {
		r := w.ready[i]
		if w.busy[r.key()] != nil { // the key was leased again while the handler for its lost lease is still running
			i++
			continue
		}
		w.ready = slices.Delete(w.ready, i, i+1)
		if now.After(r.until) { // the lease has expired, so another worker may have these events
			w.drop(r)
			continue
		}

		w.busy[r.key()] = r
		ctx, cancel := context.WithCancelCause(w.handlers)
		r.begun = now
		r.cancel = cancel
		d := r.events[0]
		w.c.underWay.begin(ctx, d, w.o.InheritTags)
		go caught.Run(func() error {
			if w.skips(d) {
				return nil
			}
			return w.handle(w.c.cfg.Tracing.handlerContext(ctx, &d.Event), d)
		}, func(err error) {
			cancel(nil)
			w.handled <- handled{r, err}
		})
	}
}

// skips reports whether d is an erased event that is acknowledged without calling the handler.
func (w *work) skips(d *Delivery) bool { return d.Event.Erased && !w.o.Erased }

var errErased = errors.New("its data were erased, so the event was acknowledged without calling the handler")

// finish processes the result of a handler.
func (w *work) finish(h handled) {
	r := h.run
	d := r.events[0]
	delete(w.busy, r.key())

	took := max(time.Since(r.begun), 1)
	if w.average == 0 {
		w.average = took
	}
	const smoothing = 8 // the latest duration contributes an eighth
	w.average += (took - w.average) / smoothing

	settledByAppend, appendErr := w.c.underWay.end(d)
	if h.err != nil {
		w.notHandled(d, h.err)
	} else if w.skips(d) {
		w.notHandled(d, errErased)
	}
	if appendErr != nil && errors.Is(h.err, appendErr) && !errors.As(h.err, new(*verdict)) {
		h.err = Park(h.err.Error()) // a redelivery would be rejected in the same way
	}

	switch {
	case settledByAppend:
		w.next(r)
	case r.lost != nil:
		if h.err == nil {
			w.notHandled(d, r.lost)
		}
		w.drop(r)
	default:
		r.settling = true
		if h.err != nil && w.handlers.Err() != nil && !errors.As(h.err, new(*verdict)) {
			h.err = errInterrupted // a shutdown does not count as a failed attempt
		}
		w.tell(r, h.err)
	}
}

func (w *work) notHandled(d *Delivery, err error) {
	if w.o.Failed != nil {
		w.o.Failed(d, err)
		return
	}
	isDeliberate := errors.As(err, new(*verdict))
	isShutdown := w.handlers.Err() != nil && errors.Is(err, context.Canceled)
	if isDeliberate || isShutdown || errors.Is(err, errErased) {
		return
	}
	// %+v includes the stack of an error that has recorded one.
	w.c.Logger().Error("cairn handler failed", "group", w.group, "position", d.Event.Position, "attempt", d.Attempt, "error", fmt.Sprintf("%+v", err))
}

// next advances a run to its next event after the first one has been acknowledged.
func (w *work) next(r *run) {
	if !w.unsettled[r] {
		return
	}
	r.events = r.events[1:]
	r.settling = false
	w.open--
	switch {
	case len(r.events) == 0 || r.lost != nil:
		w.drop(r)
	case w.err != nil:
		w.giveBack(r)
	default:
		w.ready = slices.Insert(w.ready, 0, r)
	}
}

// drop stops tracking a run that is finished or whose lease has ended.
func (w *work) drop(r *run) {
	if w.unsettled[r] {
		w.open -= len(r.events)
		delete(w.unsettled, r)
	}
}

// tell queues the outcome of a run's first event for the next settle request.
func (w *work) tell(r *run, outcome error) {
	w.results = append(w.results, result{run: r, event: r.events[0], outcome: outcome})
}

// giveBack releases the lease on a run, so that the group can redeliver its events immediately.
func (w *work) giveBack(r *run) {
	r.settling = true
	w.tell(r, errGiveBack)
}

// checkEvery returns how often leases are checked.
func (w *work) checkEvery() time.Duration {
	every := time.Second
	for r := range w.unsettled {
		every = min(every, r.lease/8)
	}
	return max(every, 10*time.Millisecond)
}

// extend renews leases of which a third has elapsed. Runs that no handler has started by then are released instead,
// because other workers may be idle.
func (w *work) extend() {
	now := time.Now()
	for r := range w.unsettled {
		isBusy := r.settling || r.extending
		if isBusy || r.lost != nil || r.until.Sub(now) > r.lease*2/3 {
			continue
		}
		if at := slices.Index(w.ready, r); at >= 0 && r.begun.IsZero() {
			w.ready = slices.Delete(w.ready, at, at+1)
			w.giveBack(r)
			continue
		}
		r.extending = true
		w.tell(r, errExtend)
	}
}

// maxResults is the maximum number of results in one settle request.
const maxResults = 1000

// send starts a request that reports the queued outcomes, unless one is already in flight. Outcomes that arrive in the
// meantime are batched into the next request.
func (w *work) send() {
	if w.sending || len(w.results) == 0 {
		return
	}

	// A request refers to one log, so the batch ends before the first result from another.
	log := w.results[0].event.Log
	n := slices.IndexFunc(w.results, func(r result) bool { return r.event.Log != log })
	if n < 0 {
		n = len(w.results)
	}
	batch := settled{results: slices.Clone(w.results[:min(n, maxResults)])}
	w.results = slices.Delete(w.results, 0, len(batch.results))

	form := api.SettleRequest{Worker: w.o.Worker, Results: make([]api.WorkResult, len(batch.results))}
	now := time.Now()
	for i := range batch.results {
		r := &batch.results[i]
		if r.sent.IsZero() {
			r.sent = now
		}
		form.Results[i] = resultOf(r.event, r.outcome)
	}

	w.sending = true
	go func() {
		batch.each, batch.err = w.c.settle(w.calls, w.group, log, form)
		if batch.err != nil && !isFatal(batch.err) {
			_ = sleep(w.calls, w.c.cfg.MaxBackoff)
		}
		w.settled <- batch
	}()
}

// note processes the response to a settle request.
func (w *work) note(s settled) {
	w.sending = false
	var p *Problem
	switch {
	case s.err == nil:
	case errors.As(s.err, &p) && p.Code == CodeLogChanged:
		w.noteRestored(s.results, p)
		return
	case isFatal(s.err) || w.calls.Err() != nil:
		for _, r := range s.results {
			if r.outcome == nil {
				w.untold++
			}
			w.lose(r.run, s.err)
		}
		w.failed(s.err)
		return
	default: // retry the whole batch; the cluster recognizes results that it has already recorded
		w.results = append(s.results, w.results...)
		w.failed(s.err)
		return
	}
	for i, r := range s.results {
		w.noteOne(r, s.each[i])
	}
}

// noteOne processes the response to one result. refusal is nil if the cluster recorded it.
func (w *work) noteOne(r result, refusal error) {
	if errors.Is(r.outcome, errExtend) {
		r.run.extending = false
		if refusal == nil {
			r.run.until = r.sent.Add(r.run.lease)
		} else if IsLeaseLost(refusal) || time.Now().After(r.run.until) { // otherwise the handler's own append has just acknowledged the event
			w.lose(r.run, refusal)
		}
		return
	}
	// While the lease was valid, only this worker could have settled the event, either in an earlier attempt of this
	// request or in an append with an unknown outcome.
	isSettled := IsAlreadySettled(refusal) && r.sent.Before(r.run.until)
	switch {
	case r.outcome == nil && refusal == nil, isSettled:
		w.next(r.run)
		return
	case r.outcome == nil:
		w.notHandled(r.event, refusal)
	case refusal == nil && w.unsettled[r.run] && len(r.run.events) > 1 && resultOf(r.event, r.outcome).In == "":
		// The event may have been parked, explicitly or after its last attempt. This worker would then still hold the
		// key's later events, so release them.
		r.run.events = r.run.events[1:]
		w.open--
		w.giveBack(r.run)
		return
	}
	w.drop(r.run)
}

// noteRestored handles results that were rejected because the cluster's log was replaced. Leases in the prefix that
// both logs share are still valid, so their results are resent.
func (w *work) noteRestored(all []result, p *Problem) {
	var resend []result
	for _, r := range all {
		if r.event.Fence <= p.CommonPosition {
			resend = append(resend, r)
			continue
		}
		w.lose(r.run, p)
		if r.outcome == nil {
			w.notHandled(r.event, p)
		}
	}
	w.results = append(resend, w.results...)
}

// lose handles the loss of a run's lease, canceling its handler if one is running.
func (w *work) lose(r *run, cause error) {
	if !w.unsettled[r] {
		return
	}
	r.lost = cause
	r.extending = false
	if w.busy[r.key()] == r {
		r.cancel(cause) // finish drops the run when the handler returns
		return
	}
	if at := slices.Index(w.ready, r); at >= 0 {
		w.ready = slices.Delete(w.ready, at, at+1)
	}
	w.drop(r)
}
