// Package decision reconstructs what the author of an event had read.
//
// A client can record the selection of a decision in the event's metadata. The conditions of its append guarantee that
// the selection was unchanged until then, so reading it at the position before the append returns what the author saw.
// Later erasures, deletions, schemas and redefinitions change that result, and the summary reports each of them. The
// record is the author's statement: the cluster does not verify it, and it grants the reader no permission.
//
// Package httpapi/decisions is the only caller. A Decision is not safe for concurrent use.
package decision

import (
	"context"
	"errors"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/projection"
)

// Decision is the part of an event's selection that one caller may read.
type Decision struct {
	view    *fsm.View
	catalog *projection.Catalog
	caller  *access.Caller
	event   event.Event
	asOf    uint64 // the position before the event's append
	record  record
	streams []string     // readable, sorted and unique
	query   *event.Query // nil if there is none, or if it is not readable
	missing []string     // permissions
}

// Of returns the decision that appended the event at a position. It is valid until v is closed. Summary makes v
// include deleted events.
func Of(v *fsm.View, catalog *projection.Catalog, position uint64, caller *access.Caller) (*Decision, error) {
	e, err := v.Event(position)
	if err != nil {
		return nil, err
	}
	d := &Decision{view: v, catalog: catalog, caller: caller, event: e, asOf: position - uint64(e.AppendPlace) - 1, record: recordOf(&e)}
	for _, stream := range slices.Compact(slices.Sorted(slices.Values(d.record.streams))) {
		if caller.MayRead(stream) {
			d.streams = append(d.streams, stream)
		} else {
			d.missing = append(d.missing, "read "+stream)
		}
	}
	if q := d.record.query; q != nil {
		if permission := caller.MissingQuery(q); permission != "" {
			d.missing = append(d.missing, permission)
		} else {
			d.query = new(catalog.WidenAsOf(*q, d.asOf))
		}
	}
	return d, nil
}

// Each calls visit for the selected events that are not deleted, newest first, until it returns false. If before is
// not zero, it starts below that position.
func (d *Decision) Each(ctx context.Context, before uint64, visit func(*event.Event) (more bool, err error)) error {
	return d.merge(ctx, before, func(e *event.Event) (bool, error) {
		if d.view.Deletions.Deleted(e.Position) {
			return true, nil
		}
		return visit(e)
	})
}

// merge is like Each, but includes deleted events if the view does.
func (d *Decision) merge(ctx context.Context, before uint64, visit func(*event.Event) (bool, error)) error {
	if before == 0 || before > d.asOf {
		before = d.asOf + 1
	}
	var cursors []*fsm.Cursor // those that have a current event
	for _, filter := range d.filters() {
		c, err := d.view.Select(fsm.Selection{Filter: filter, Before: before, Backward: true})
		if err != nil {
			return err
		}
		defer c.Close()
		if c.Next() {
			cursors = append(cursors, c)
		} else if err := c.Err(); err != nil {
			return err
		}
	}
	for len(cursors) > 0 {
		newest := 0
		for i, c := range cursors {
			if c.Event().Position > cursors[newest].Event().Position {
				newest = i
			}
		}
		c := cursors[newest]
		if e := c.Event(); e.Position < before { // otherwise another cursor has already returned it
			before = e.Position
			more, err := visit(e)
			if err != nil || !more {
				return err
			}
		}
		if !c.Next() {
			cursors = slices.Delete(cursors, newest, newest+1)
		}
		if err := errors.Join(c.Err(), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// filters returns filters whose union is the selection. Streams share one, because each cursor holds an event in memory.
func (d *Decision) filters() (all []event.Filter) {
	var ordinary []string
	for _, stream := range d.streams {
		if event.IsSystem(stream) { // no query matches it
			all = append(all, event.Filter{Stream: stream})
		} else {
			ordinary = append(ordinary, stream)
		}
	}
	if len(ordinary) > 0 {
		all = append(all, event.Filter{Query: event.Query{Streams: ordinary}})
	}
	if d.query != nil {
		all = append(all, event.Filter{Query: *d.query})
	}
	return all
}
