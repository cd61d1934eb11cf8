package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/client/internal/caught"
)

// run has the events of one key that a group has handed out together. They are handled one after the
// other, each when the one before it is settled.
type run struct {
	events []*Delivery // that are not settled, at least one
	lease  time.Duration
	until  time.Time // when the lease ends, by the clock of this machine

	begun     time.Time               // when the handler began that has the first event; zero = there was none yet
	cancel    context.CancelCauseFunc // of its context
	settling  bool                    // the handler has returned, and the cluster does not know it yet
	extending bool                    // a longer lease was asked for
	lost      error                   // why the group has taken the events back; nil = it has not
}

// runKey identifies events that must not be handled at the same time.
type runKey struct {
	key   string
	alone uint64 // position of an event that waits for no other one
}

func keyOf(d *Delivery) runKey {
	if d.Key == "" {
		return runKey{alone: d.Event.Position}
	}
	return runKey{key: d.Key}
}

func (r *run) key() runKey { return keyOf(r.events[0]) }

// result is what the cluster has to be told about the first event of a run.
type result struct {
	run     *run
	event   *Delivery
	outcome error     // as for resultOf, or errGiveBack
	sent    time.Time // when it was sent first
}

// errGiveBack stands for the outcome that a run goes back to the group before a handler began it, and
// errInterrupted for the outcome of a handler that had to end.
var (
	errGiveBack    = &verdict{result: api.WorkRetry, idle: true}
	errInterrupted = RetryIn(0, "")
)

// begin has handlers begin events.
func (w *work) begin() {
	now := time.Now()
	for i := 0; i < len(w.ready) && len(w.busy) < w.o.Parallel; {
		r := w.ready[i]
		if w.busy[r.key()] != nil { // it was taken back and handed out again, and its first handler still runs
			i++
			continue
		}
		w.ready = slices.Delete(w.ready, i, i+1)
		if now.After(r.until) { // another worker may have it
			w.drop(r)
			continue
		}
		w.busy[r.key()] = r
		ctx, cancel := context.WithCancelCause(w.handlers)
		r.begun, r.cancel = now, cancel
		d := r.events[0]
		w.c.underWay.begin(ctx, d, w.o.InheritTags)
		go caught.Run(func() error {
			if w.skips(d) {
				return nil
			}
			return w.handle(ctx, d)
		}, func(err error) {
			cancel(nil)
			w.handled <- handled{r, err}
		})
	}
}

// skips reports whether an event is done without the handler.
func (w *work) skips(d *Delivery) bool { return d.Event.Erased && !w.o.Erased }

var errErased = errors.New("its data were erased, so the event is done without a handler")

// finish notes that a handler has returned.
func (w *work) finish(h handled) {
	r := h.run
	d := r.events[0]
	delete(w.busy, r.key())
	took := max(time.Since(r.begun), 1)
	if w.average == 0 {
		w.average = took
	}
	w.average += (took - w.average) / 8
	answered, refused := w.c.underWay.end(d)
	if h.err != nil {
		w.notHandled(d, h.err)
	} else if w.skips(d) {
		w.notHandled(d, errErased)
	}
	if refused != nil && errors.Is(h.err, refused) && !errors.As(h.err, new(*verdict)) {
		h.err = Park(h.err.Error()) // the handler would get the same refusal again
	}
	switch {
	case answered:
		w.next(r)
	case r.lost != nil:
		if h.err == nil {
			w.notHandled(d, r.lost)
		}
		w.drop(r)
	default:
		r.settling = true
		if h.err != nil && w.handlers.Err() != nil && !errors.As(h.err, new(*verdict)) {
			h.err = errInterrupted // which is no attempt
		}
		w.tell(r, h.err)
	}
}

func (w *work) notHandled(d *Delivery, err error) {
	if w.o.Failed != nil {
		w.o.Failed(d, err)
	}
}

// next goes on after the first event of a run was settled.
func (w *work) next(r *run) {
	if !w.unsettled[r] {
		return
	}
	r.events, r.settling = r.events[1:], false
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

// drop forgets a run: it is settled, or the group has it again.
func (w *work) drop(r *run) {
	if w.unsettled[r] {
		w.open -= len(r.events)
		delete(w.unsettled, r)
	}
}

// tell has the cluster be told the outcome of the first event of a run.
func (w *work) tell(r *run, outcome error) {
	w.results = append(w.results, result{run: r, event: r.events[0], outcome: outcome})
}

// giveBack has the group hand out a run again at once.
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

// extend asks for more time for runs of whose lease a third is over. Those that no handler has begun
// by then go back, because other workers may be free.
func (w *work) extend() {
	now := time.Now()
	for r := range w.unsettled {
		if r.settling || r.extending || r.lost != nil || r.until.Sub(now) > r.lease*2/3 {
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

// maxResults is how many results one request may have.
const maxResults = 1000

// send tells the cluster what it does not know yet. Results that come meanwhile go together in the next
// request.
func (w *work) send() {
	if w.sending || len(w.results) == 0 {
		return
	}
	log := w.results[0].event.Log
	n := slices.IndexFunc(w.results, func(r result) bool { return r.event.Log != log })
	if n < 0 {
		n = len(w.results)
	}
	s := settled{results: slices.Clone(w.results[:min(n, maxResults)])}
	w.results = slices.Delete(w.results, 0, len(s.results))
	form := api.SettleRequest{Worker: w.o.Worker, Results: make([]api.WorkResult, len(s.results))}
	now := time.Now()
	for i := range s.results {
		r := &s.results[i]
		if r.sent.IsZero() {
			r.sent = now
		}
		form.Results[i] = resultOf(r.event, r.outcome)
	}
	w.sending = true
	go func() {
		s.each, s.err = w.c.settle(w.calls, w.group, log, form)
		if s.err != nil && !isFatal(s.err) {
			_ = sleep(w.calls, w.c.cfg.MaxBackoff)
		}
		w.settled <- s
	}()
}

// note takes the answer to results.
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
	default: // the same again: what counted already, the cluster knows
		w.results = append(s.results, w.results...)
		w.failed(s.err)
		return
	}
	for i, r := range s.results {
		w.noteOne(r, s.each[i])
	}
}

// noteOne takes the answer to one result; nil = it counted.
func (w *work) noteOne(r result, refusal error) {
	if errors.Is(r.outcome, errExtend) {
		r.run.extending = false
		if refusal == nil {
			r.run.until = r.sent.Add(r.run.lease)
		} else if IsLeaseLost(refusal) || time.Now().After(r.run.until) { // else an append of the handler has settled it just now
			w.lose(r.run, refusal)
		}
		return
	}
	// While the worker had the event, only it could settle it: in an earlier attempt of the same request,
	// or in an append whose outcome was unknown.
	isSettled := IsAlreadySettled(refusal) && r.sent.Before(r.run.until)
	switch {
	case r.outcome == nil && refusal == nil, isSettled:
		w.next(r.run)
		return
	case r.outcome == nil:
		w.notHandled(r.event, refusal)
	case refusal == nil && w.unsettled[r.run] && len(r.run.events) > 1 && resultOf(r.event, r.outcome).In == "":
		// The event may be parked, also after its last attempt. Then this worker still has the later ones of the key.
		r.run.events = r.run.events[1:]
		w.open--
		w.giveBack(r.run)
		return
	}
	w.drop(r.run)
}

// noteRestored takes the refusal of results because the cluster has another log. Deliveries that are in
// both logs still count.
func (w *work) noteRestored(all []result, p *Problem) {
	var again []result
	for _, r := range all {
		if r.event.Fence <= p.CommonPosition {
			again = append(again, r)
			continue
		}
		w.lose(r.run, p)
		if r.outcome == nil {
			w.notHandled(r.event, p)
		}
	}
	w.results = append(again, w.results...)
}

// lose notes that the group has taken a run back.
func (w *work) lose(r *run, why error) {
	if !w.unsettled[r] {
		return
	}
	r.lost, r.extending = why, false
	if w.busy[r.key()] == r {
		r.cancel(why) // finish drops it
		return
	}
	if at := slices.Index(w.ready, r); at >= 0 {
		w.ready = slices.Delete(w.ready, at, at+1)
	}
	w.drop(r)
}
