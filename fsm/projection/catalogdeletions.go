package projection

import "cairn/internal/positions"

// deletedEvents holds the events that were deleted up to some position.
type deletedEvents struct {
	Unseen *positions.Set
	// UnseenThrough is the position of the last of those deletions. Catalog.With must compare it instead of Unseen, which a
	// restart restores only for the generations that still exist.
	UnseenThrough uint64
}

// WithDeleted returns the catalog after the deletion at a position. events are all events that were ever deleted.
func (c *Catalog) WithDeleted(events *positions.Set, position uint64) *Catalog {
	next := *c
	next.deleted = deletedEvents{events, position}
	return &next
}

// Unseen returns the deleted events that a generation defined now with d would skip.
func (c *Catalog) Unseen(d *Definition) *positions.Set {
	return c.names[d.Name].unseen(d, c.deleted).Unseen
}

// unseen returns the events that a new generation with definition d must skip. That is all deleted events, unless an
// existing generation defines the same rows, in which case its set is inherited.
func (n named) unseen(d *Definition, deleted deletedEvents) deletedEvents {
	if g := n.withSameRows(d); g != nil {
		return g.deletedEvents
	}
	return deleted
}

// withSameRows returns the newest generation whose definition equals d except for its indexes, or nil.
func (n named) withSameRows(d *Definition) *Generation {
	for _, g := range []*Generation{n.next, n.live} {
		if g != nil && g.Definition().SameRows(d) {
			return g
		}
	}
	return nil
}
