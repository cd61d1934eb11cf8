package projection

import "cairn/event"

// A schema with an upcast changes how the events of a type are read. A projection that has folded
// no such event would get the same rows if it were rebuilt. So it keeps its rows, and uses the new
// schema for later events.

// AffectedTypes returns the stored event types that g may have applied to its rows and whose upcast result is changed
// by the latest schema of typ.
func (c *Catalog) AffectedTypes(g *Generation, typ string) []string {
	var types []string
	for _, stored := range c.coming.Types() {
		through, folds := false, g.Version < event.ClusterVersionStranded
		for t := stored; t != ""; t, _ = c.coming.Renamed(t) {
			through = through || t == typ
			changes, _ := g.Concerns(t)
			folds = folds || changes
		}
		if through && folds && g.MayMatchType(stored) {
			types = append(types, stored)
		}
	}
	return types
}

// keepingRows returns a projection that uses the pending schema from now on, and keeps its rows.
func (c *Catalog) keepingRows(n named) named {
	return named{live: c.keepRows(n.live), next: c.keepRows(n.next)}
}

func (c *Catalog) keepRows(g *Generation) *Generation {
	if g == nil {
		return nil
	}
	next := *g
	next.Schemas = c.Pins(g.Projection)
	for typ, number := range g.Schemas {
		if typ != c.pending.Type {
			next.Schemas[typ] = number
		}
	}
	return &next
}
