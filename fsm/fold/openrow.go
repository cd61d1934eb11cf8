package fold

import (
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// OpenRow applies a sequence of accepted events to one row. It has the results of a Change for each event, but parses the row's
// state at most once, and writes it only when that is needed. It is not safe for concurrent use.
type OpenRow struct {
	change        Change // of the current event; the states in its rows are not maintained
	state, before projection.State
	position      uint64 // of the current event
}

// Open returns an OpenRow that starts from row.
func Open(key string, row projection.Row) OpenRow {
	return OpenRow{change: ChangeOf(key, row), state: projection.StateFrom(row.State)}
}

// Row returns the row after the events so far.
func (r *OpenRow) Row() projection.Row {
	row := r.change.Row
	row.State = r.state.JSON()
	return row
}

// State returns the row's current state.
func (r *OpenRow) State() *projection.State { return &r.state }

// HasFailed reports whether the row ignores further events.
func (r *OpenRow) HasFailed() bool { return r.change.Row.Failed != nil }

// enter makes the event at position the current one, unless an earlier part of it has done so.
func (r *OpenRow) enter(position uint64) {
	if position == r.position {
		return
	}
	r.position = position
	r.before = r.state
	r.change.before = r.change.Row
	r.change.Changed = false
	r.change.folds = false
}

// Fold applies an event, or one part of it, and reports whether that changes the row. size is the event's SizeOf. An error stops
// the row, and is returned only for the caller's information.
func (r *OpenRow) Fold(g *projection.Generation, in *projection.Input, position, size uint64) (changed bool, cause error) {
	r.enter(position)
	if r.HasFailed() {
		return false, nil
	}
	changed, cause = g.Advance(&r.state, in)
	if cause != nil {
		r.Stop(position, cause.Error())
		return false, cause
	}
	r.change.folds = in.Folds()
	if changed {
		r.change.count(g, position, size, r.state.Exists())
	}
	return changed, nil
}

// Stop reverts the row to its state before the event at position, and marks it as failed, unless it has failed already.
func (r *OpenRow) Stop(position uint64, reason string) {
	r.enter(position)
	if !r.HasFailed() {
		r.state = r.before
		r.change.stop(position, reason)
	}
}

// FoldEvent upcasts an event of the row, applies those of its parts that belong to the row, and reports whether the row has
// changed. in is scratch space.
func (r *OpenRow) FoldEvent(c *projection.Catalog, g *projection.Generation, e *event.Event, in *projection.Input) bool {
	r.enter(e.Position)
	upcast, err := c.Upcast(g, e)
	if err != nil {
		if slices.Contains(c.Stranded(g, e), r.change.key) {
			r.Stop(e.Position, err.Error())
		}
		return false
	}
	in.Select(g.Projection, upcast)
	for more := true; more; more = in.NextPart() {
		if g.Parted() {
			if key, _, _ := g.Key(in); key != r.change.key { // a part without a key belongs to no row
				continue
			}
		}
		_, _ = r.Fold(g, in, e.Position, SizeOf(e)) // an error is recorded in the row as its failure
	}
	return r.change.Changed
}

// appendHistory completes the current event, like Change.appendHistory.
func (r *OpenRow) appendHistory(pairs []index.Pair, g *projection.Generation) (_ []index.Pair, changesRow bool) {
	row := &r.change.Row
	// A snapshot depends on the size of the state, so the JSON is needed whenever one is possible.
	if r.change.Changed && row.Events-row.Kept >= KeepEvents {
		row.State = r.state.JSON()
	}
	pairs, changesRow = r.change.appendHistory(pairs, g, r.position)
	if !Exists(row) {
		*row = projection.Row{} // a deleted row has no record from which the next event could read Last
	}
	return pairs, changesRow
}
