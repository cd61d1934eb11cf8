package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process/memory"
)

// Decide is a step that handles a command as [client.Decide] does. The events that d returns are appended atomically with the step's
// result, and only if the state that d read is unchanged. After a conflict, Decide reads and decides again. It reports whether it appended
// any events, and returns the same on replay. Unless d is Linearizable, its callbacks may first see a stale state, which includes
// everything that the workflow has written or received.
//
// The result is stored as an event of type typ whatever the decision is, so typ must differ from the types of the decided events.
//
// Decide returns a [Failure] if d does, or if a guard rejects the events. Other errors are handled as in [Do]. After d.Tries conflicts,
// 30 by default, the workflow is redelivered and tries again. d cannot settle deliveries or set timers, because the node acknowledges the
// workflow's delivery and manages its timeouts. Decide requires cluster version 10.
func Decide[S any](p *Process, typ string, d client.Decider[S]) (appended bool, err error) {
	tries := 0
	decide := func(ctx context.Context, s *Step) (any, error) {
		if d.Settles != nil {
			return nil, client.Park("a step cannot settle deliveries, because the node acknowledges those of the workflow")
		}
		if err := backOff(ctx, tries, cmp.Or(d.Tries, defaultTries)); err != nil {
			return nil, err
		}
		tries++
		mayBeLocal := !d.Linearizable && d.Row == client.RowKey{} && d.Tries != 1
		if mayBeLocal {
			appends, err := evaluate(ctx, p.w, d, s)
			if err == nil {
				d.Linearizable = true // for the attempts after a conflict
				p.unconfirmed = true
				return appends, nil
			}
			// No commit would confirm the state that caused the error, so a linearizable read must.
		}
		d.Linearizable = true
		return evaluate(ctx, p.w, d, s)
	}
	return decode[bool](p, p.step(api.ProcessStep{Type: typ, Decides: true}, decide))
}

// evaluate reads and decides once. If that succeeds, it adds the events and their conditions to s, and reports whether there are any events.
func evaluate[S any](ctx context.Context, w *worker, d client.Decider[S], s *Step) (bool, error) {
	state, conditions, err := load(ctx, w, d)
	if err != nil {
		return false, err
	}
	writes, err := d.Writes(&state)
	isConfirmed := len(writes.Events) == 0 && d.Linearizable // such an outcome needs no conditions
	if err != nil || isConfirmed {
		return false, err
	}
	if len(writes.Timers) > 0 || len(writes.CancelTimers) > 0 {
		return false, client.Park("a step cannot set or cancel timers, because they would outlive a cancelled workflow: use a wait with a timeout")
	}
	writes.Events, err = d.Record(w.client, writes.Events)
	if err != nil {
		return false, client.Park(err.Error())
	}
	for _, e := range writes.Events {
		e.Stream = cmp.Or(e.Stream, d.Row.Key)
		s.Also = append(s.Also, e)
	}
	s.conditions = conditions
	return len(writes.Events) > 0, nil
}

const defaultTries = 30

// backOff delays a decision that has had several conflicts, so that competing workflows spread out.
func backOff(ctx context.Context, conflicts, limit int) error {
	if conflicts >= max(limit, 1) {
		return client.RetryIn(time.Second, fmt.Sprintf("the selected events changed during each of %d tries", conflicts))
	}
	if conflicts < 2 {
		return nil
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(rand.N(firstPause)):
		return nil
	}
}

// load returns the state of a decision, and conditions that fail once that state is outdated.
func load[S any](ctx context.Context, w *worker, d client.Decider[S]) (S, []event.Condition, error) {
	if w.simulated != nil {
		return loadSimulated(w.simulated, d)
	}
	return client.LoadWithConditions(ctx, w.client, d)
}

// loadSimulated is load for a [Test].
func loadSimulated[S any](c *memory.Cluster, d client.Decider[S]) (state S, _ []event.Condition, _ error) {
	if d.Row != (client.RowKey{}) {
		selection, err := c.SelectRow(d.Row.Projection, d.Row.Key)
		if err != nil {
			return state, selection.Conditions, err
		}
		err = json.Unmarshal(selection.Row, &state)
		return state, selection.Conditions, err
	}

	if a := d.Aggregate; a != nil {
		d.Begin, d.Fold = a.Config().Begin, a.Config().Fold
	}
	if d.Fold == nil {
		return state, nil, errors.New("decide: set Fold, Aggregate or Row")
	}
	if d.Begin != nil {
		state = d.Begin()
	}

	selection, err := c.Select(d.Streams, d.Query)
	if err != nil {
		return state, selection.Conditions, err
	}
	for i := range selection.Events {
		e := &selection.Events[i]
		if d.FailOnErased && e.Erased {
			return state, nil, &client.ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
		}
		if err := d.Fold(&state, e); err != nil {
			return state, selection.Conditions, err
		}
	}
	return state, selection.Conditions, nil
}
