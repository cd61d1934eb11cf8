package fsm

import (
	"cairn/event"
	"cairn/fsm/index"
)

// An extract holds the fields of a deleted event that the projections in the catalog read. When a projection or a stream is deleted,
// or the event is erased, Apply reduces or drops the extract. The index keeps no earlier versions of it, so a view that predates that
// change reads an extract that no longer suffices for the view's own catalog and removals.
//
// Rows that were computed from such an extract are wrong. They must not be stored even if their projection is already deleted,
// because a crash can return the state to a savepoint at which it still exists.

// acceptReplacingExtracts is accept for a system event whose pairs replace or drop extracts.
func (d *decider) acceptReplacingExtracts(c *event.Command, now int64, pairs []index.Pair) (event.Outcome, error) {
	if len(pairs) > 0 {
		d.core.image.extractsReplaced.Store(d.next()) // before a reader can see the pairs
	}
	return d.accept(c, now, pairs)
}

// PredatesExtracts reports whether Apply has replaced or dropped an extract after the view's position. Call it after reading
// extracts, and discard what was computed from them if it returns true.
func (v *View) PredatesExtracts() bool { return v.image.extractsReplaced.Load() > v.position }

// currentExtracts is a fold.Source that returns errInterrupted once its view predates the extracts. The view may be closed.
type currentExtracts struct{ view *View }

// Row implements fold.Source.
func (x currentExtracts) Row(key []byte) (value []byte, position uint64, err error) {
	value, position, err = x.view.image.index.Row(key)
	if err == nil && x.view.PredatesExtracts() {
		return nil, 0, errInterrupted
	}
	return value, position, err
}
