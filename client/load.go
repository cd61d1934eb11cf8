package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/event"
)

// Load returns the state that [Decide] would pass to d.Decide, and the log position at which it was read. The read is
// linearizable, unless Config.SessionReads is set. d.Decide is not called and may be nil.
func Load[S any](ctx context.Context, c *Client, d Decider[S]) (state S, position uint64, err error) {
	r, err := newDeciding(c, d)
	if err != nil {
		return state, 0, err
	}
	if err := r.read(ctx); err != nil {
		return state, 0, err
	}
	return r.made.State, r.made.Position, nil
}

// LoadWithConditions is like [Load], but returns append conditions that fail once the state is outdated. Use it if something other
// than [Decide] appends the events, as a workflow step does. Like the first read of Decide, it may return a stale
// state (see Decider.Linearizable), which only a successful append with the conditions confirms.
func LoadWithConditions[S any](ctx context.Context, c *Client, d Decider[S]) (state S, conditions []event.Condition, err error) {
	r, err := newDeciding(c, d)
	if err != nil {
		return state, nil, err
	}
	r.model.local = !d.Linearizable && d.Row == RowKey{} && c.hasBasis.Load()
	if err := r.read(c.withoutSession(ctx)); err != nil {
		return state, nil, err
	}
	return r.made.State, r.model.conditions(), nil
}

// resume starts from the cached state, or from the initial state if there is none.
func (d *deciding[S]) resume() {
	if a := d.Aggregate; a != nil {
		d.Begin, d.Fold = a.cfg.Begin, a.cfg.Fold
		d.key = stateKey{d.c, fmt.Sprintf("%q", d.Streams), queryKey(d.Query), d.FailOnErased}
		d.made.State, d.model.cursor, d.model.provisional = a.get(d.key)
	}
	if !d.model.provisional {
		d.begin()
	}
}

// begin resets the state, so that the next read starts from the first event.
func (d *deciding[S]) begin() {
	d.model = model{c: d.c, query: d.Query, row: d.Row}
	for _, name := range d.Streams {
		d.model.streams = append(d.model.streams, event.StreamVersion{Stream: name})
	}
	d.made.State = *new(S)
	d.changed = true
	if d.Begin != nil {
		d.made.State = d.Begin()
	}
}

// read brings the state up to date. It starts again from the first event if the selected events were rewritten.
func (d *deciding[S]) read(ctx context.Context) error {
	if d.model.position > 0 && d.model.basis == "" { // only a basis (see model) allows a read to continue
		d.begin()
	}

	begun := time.Now()
	for reads := 1; ; reads++ {
		err := d.readOnce(ctx)
		if err == nil {
			d.made.Position = d.model.position
			if d.Aggregate != nil && d.model.basis != "" {
				d.Aggregate.put(d.key, d.made.State, d.model.cursor)
			}
			return nil
		}

		if IsUnavailable(err) {
			return err
		}
		if d.Aggregate != nil {
			d.Aggregate.drop(d.key)
		}
		// A provisional state may cause any error. That cannot recur, because the next read is complete and linearizable.
		if !d.model.provisional && !errors.Is(err, errStale) && !IsDeleted(err) {
			return err
		}
		if reads >= defaultTries && time.Since(begun) >= d.c.cfg.RetryFor {
			return staleProblem(fmt.Sprintf("during each of %d reads; select fewer events", reads))
		}
		d.begin()
	}
}

func (d *deciding[S]) readOnce(ctx context.Context) (err error) {
	if d.Row != (RowKey{}) {
		err = d.readRow(ctx)
	} else {
		err = d.model.read(ctx, d.fold)
	}
	isUnchecked := d.model.position > 0 && d.model.basis == ""
	if isUnchecked && !IsUnavailable(err) && !errors.Is(err, errStale) { // a stale read may also be the cause of an error from Fold
		return cmp.Or(d.model.validate(ctx), err)
	}
	return err
}

func (d *deciding[S]) fold(e *event.Event) error {
	if d.FailOnErased && e.Erased {
		return &ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
	}
	d.changed = true
	return d.Fold(&d.made.State, e)
}
