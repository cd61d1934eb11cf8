package projection

import (
	"bytes"

	"cairn/internal/positions"
)

// WithDeleted returns the catalog after streams were deleted. events are all events that were ever deleted.
func (c *Catalog) WithDeleted(events *positions.Set) *Catalog {
	next := *c
	next.deleted = events
	return &next
}

// Unseen returns the deleted events that a generation defined now with d would skip.
func (c *Catalog) Unseen(d *Definition) *positions.Set { return c.names[d.Name].unseen(d, c.deleted) }

// unseen returns the events that a new generation with definition d must skip. That is all deleted events, unless an
// existing generation has the same definition, in which case its set is inherited.
func (n named) unseen(d *Definition, deleted *positions.Set) *positions.Set {
	for _, g := range []*Generation{n.next, n.live} {
		if g != nil && bytes.Equal(g.Definition().Canonical(), d.Canonical()) {
			return g.Unseen
		}
	}
	return deleted
}
