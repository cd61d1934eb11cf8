package fsm

import (
	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
)

// An extract holds the fields of a deleted event that the projections in the catalog read. The index has only its current version,
// which was made for the current catalog and removals. A projection that an older view still has may need more, and rows that were
// computed without those fields are wrong. They must not be served. They must not be stored either, even though their projection is
// already deleted, because a crash can return the state to a savepoint at which it still exists.
//
// So a view may use the extracts only until Apply next adds, replaces or drops one.

// acceptChangingExtracts is accept for a system event whose pairs change extracts.
func (d *decider) acceptChangingExtracts(c *event.Command, now int64, pairs []index.Pair) (event.Outcome, error) {
	if len(pairs) > 0 {
		d.core.image.extractsChanged.Store(d.next()) // before a reader can see the pairs
	}
	return d.accept(c, now, pairs)
}

// Extracts returns a source of extracts that fails with the error overtaken once Apply has changed any after the view's position. The
// caller should then start again with a view of the newest position. The source stays usable after Close, as long as the image does.
func (v *View) Extracts(overtaken error) fold.Source {
	return viewExtracts{v.image, v.position, overtaken}
}

type viewExtracts struct {
	image     *image
	position  uint64
	overtaken error
}

// Row implements fold.Source.
func (x viewExtracts) Row(key []byte) (value []byte, position uint64, err error) {
	value, position, err = x.image.index.Row(key)
	if err == nil && x.image.extractsChanged.Load() > x.position {
		return nil, 0, x.overtaken
	}
	return value, position, err
}
