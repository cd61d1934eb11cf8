package client

import (
	"errors"
	"slices"

	"cairn/event"
)

// Writes is the outcome of a decision that sets or cancels timers. All of it commits together or not at all. Timers
// require at least one event, because the cluster recognizes a retry by its events.
type Writes struct {
	Events []event.Event
	Timers []NewTimer // their events have the same default stream as Events
	// CancelTimers has the IDs of timers to cancel. Those that have finished or do not exist are skipped. It requires
	// cluster version 10.
	CancelTimers []string
}

// Writes returns what [Decide] would append in a state, without contacting a node. It calls d.Decide or
// d.DecideWithTimers, and assigns events without a stream to d.Streams[0], if there is one.
func (d Decider[S]) Writes(state *S) (Writes, error) {
	var w Writes
	var err error
	switch {
	case (d.Decide == nil) == (d.DecideWithTimers == nil):
		err = errors.New("decide: set either Decide or DecideWithTimers")
	case d.Decide != nil:
		w.Events, err = d.Decide(state)
	default:
		w, err = d.DecideWithTimers(state)
	}
	if err != nil {
		return Writes{}, err
	}
	return w.addressed(d.Streams)
}

// addressed validates w, and returns a copy in which events without a stream are assigned to streams[0].
func (w Writes) addressed(streams []string) (Writes, error) {
	if len(w.Events) == 0 && len(w.Timers)+len(w.CancelTimers) > 0 {
		return Writes{}, invalidRequest("setting or cancelling a timer requires an event, by which retries are recognized: return one too, or call AppendAt or CancelTimer")
	}
	w.Events = withStream(w.Events, streams)
	w.Timers = slices.Clone(w.Timers)
	for i := range w.Timers {
		t := &w.Timers[i]
		if err := t.checkUnless(); err != nil {
			return Writes{}, err
		}
		t.Events = withStream(t.Events, streams)
		t.Unless = withStream(t.Unless, streams)
	}
	return w, nil
}

// answering returns a copy of w whose events, including those of its timers, are caused by the delivery d. If all events
// have IDs, w may repeat an append that had another cause, so its timers stay unchanged too.
func (w Writes) answering(d *Delivery) Writes {
	if d == nil || haveIDs(w.Events) {
		return w
	}
	w.Events = answering(d, w.Events)
	w.Timers = slices.Clone(w.Timers)
	for i := range w.Timers {
		w.Timers[i].Events = answering(d, w.Timers[i].Events)
	}
	return w
}
