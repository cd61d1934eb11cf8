package projection

import "cairn/internal/positions"

// WithDeleted returns the catalog after streams were deleted. events are all events that were ever deleted.
func (c *Catalog) WithDeleted(events *positions.Set) *Catalog {
	next := *c
	next.deleted = events
	return &next
}

// Unseen returns the deleted events that a generation defined now with d would skip.
func (c *Catalog) Unseen(d *Definition) *positions.Set { return c.names[d.Name].unseen(d, c.deleted) }

// unseen returns the events that a new generation with definition d must skip. That is all deleted events, unless an
// existing generation defines the same rows, in which case its set is inherited.
func (n named) unseen(d *Definition, deleted *positions.Set) *positions.Set {
	if g := n.withSameRows(d); g != nil {
		return g.Unseen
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
