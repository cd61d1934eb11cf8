package projection

import (
	"cmp"

	"cairn/internal/positions"
)

// deletedEvents holds the events that were deleted up to some position.
type deletedEvents struct {
	Unseen *positions.Set
	// UnseenThrough is the position of the last of those deletions. Catalog.With must compare it instead of Unseen, which a
	// restart restores only for the generations that still exist.
	UnseenThrough uint64
	// firstRules are the rules that first skipped these events, if a redefinition has kept the later ones since. The extracts
	// from before event.ClusterVersionRetainedFields were made for them.
	firstRules *Projection
}

// WithDeleted returns the catalog after the deletion at a position. events are all events that were ever deleted.
func (c *Catalog) WithDeleted(events *positions.Set, position uint64) *Catalog {
	next := *c
	next.deleted = deletedEvents{Unseen: events, UnseenThrough: position}
	return &next
}

// Unseen returns the deleted events that a generation defined now with d would skip.
func (c *Catalog) Unseen(d *Definition) *positions.Set {
	return c.names[d.Name].unseen(d, c.deleted).Unseen
}

// Inherit completes a result of NewGeneration with its aliases, and with what it takes over from the projection's existing
// generations. keepsDeleted is as in event.ProjectionDefined.
func (c *Catalog) Inherit(g *Generation, keepsDeleted bool) {
	entry := c.names[g.Name]
	live := entry.live
	g.deletedEvents = entry.unseen(g.def, c.deleted)
	g.firstSchemas, g.firstVersion = g.Schemas, g.Version
	sameFold := live != nil && live.def.SameFold(g.def)
	if sameFold {
		g.firstSchemas, g.firstVersion = live.firstSchemas, live.firstVersion
	}
	if keepsDeleted && live != nil {
		g.deletedEvents = live.deletedEvents
		g.firstRules = cmp.Or(live.firstRules, live.Projection)
	}
	sameExpressions := keepsDeleted && sameFold && g.hasTypeGuardsOf(live.Projection)
	if sameExpressions || c.keepsGuardedNames(live, g) { // no expression was written for a later name
		g.Projection = new(*g.Projection)
		g.written = live.written
	}
	g.Projection = c.WithAliases(g.Projection)
}

// KeepsDeletedOf reports whether g applies the deleted events of the generation live, but with other rules.
func (g *Generation) KeepsDeletedOf(live *Generation) bool {
	return g.firstRules != nil && g.UnseenThrough == live.UnseenThrough && !g.def.SameRows(live.def)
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
