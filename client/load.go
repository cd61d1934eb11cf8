package client

import (
	"context"
	"errors"
	"fmt"

	"cairn/event"
)

// Load returns the state that [Decide] would pass to d.Decide, and the log position at which it was read. The read is
// linearizable. d.Decide is not called and may be nil.
func Load[S any](ctx context.Context, c *Client, d Decider[S]) (state S, position uint64, err error) {
	r, err := newDeciding(c, d)
	if err == nil {
		err = r.read(ctx)
	}
	if err != nil {
		return state, 0, err
	}
	return r.made.State, r.made.Position, nil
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
	d.model = model{c: d.c, query: d.Query}
	for _, name := range d.Streams {
		d.model.streams = append(d.model.streams, event.StreamVersion{Stream: name})
	}
	d.made.State, d.changed = *new(S), true
	if d.Begin != nil {
		d.made.State = d.Begin()
	}
}

// read brings the state up to date.
func (d *deciding[S]) read(ctx context.Context) error {
	if d.Row != (RowKey{}) {
		return d.readRow(ctx)
	}
	for {
		local := d.model.local
		err := d.model.read(ctx, d.fold)
		if err == nil && local && !d.model.local {
			continue // see model.check
		}
		if err == nil {
			d.made.Position = d.model.position
			if d.Aggregate != nil && !d.model.unchecked {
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
		switch {
		case d.model.provisional, errors.Is(err, errRewritten):
			// Stale state may have caused the error. That cannot recur, because the next read is complete and linearizable.
		case IsDeleted(err) && d.restarts < d.Tries:
			d.restarts++
		default:
			return err
		}
		d.begin()
	}
}

func (d *deciding[S]) fold(e *event.Event) error {
	if d.FailOnErased && e.Erased {
		return &ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
	}
	d.changed = true
	return d.Fold(&d.made.State, e)
}
