package projection

import (
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// A schema with an upcast changes how the events of a type are read. A projection that has folded
// no such event would get the same rows if it were rebuilt. So it keeps its rows, and uses the new
// schema for later events. So does a projection that skips the upcast; see Projection.skips.

// skips reports whether p never converts events to version r, because that cannot change what its rules read. The version
// may keep the data, or the rules may read none. Running the upcast could still fail and stop a row, so only skipping it
// makes the kept rows equal to rebuilt ones. r may be nil.
func (p *Projection) skips(r *schema.Registration) bool {
	if r == nil || r.Version < event.ClusterVersionSkippedUpcasts || r.Renamed != "" {
		return false
	}
	return !r.Converts() || r.KeepsData() || !p.rulesOf(r.Type).readsData
}

// lastUnskipped returns the latest version of a type, up to number, that p does not skip. It returns 0 if there is none.
func (p *Projection) lastUnskipped(types *schema.Registry, typ string, number uint32) uint32 {
	for p.skips(types.Registration(typ, number)) {
		number--
	}
	return number
}

// payloadGoal returns the version up to which g runs the upcasts for a payload of the named type.
func (g *Generation) payloadGoal(name string) uint32 {
	if g.IsPinned(name) {
		return g.goal(name)
	}
	return g.lastUnskipped(g.types, name, g.Schemas[name])
}

// hasCurrentSchemas reports whether a generation with the definition of g would convert events as g does if it were defined now.
func (c *Catalog) hasCurrentSchemas(g *Generation) bool {
	current := c.Pins(g.Projection)
	for _, versions := range []map[string]uint32{current, g.Schemas} {
		for typ := range versions {
			// A pending version is not in c.types, so it always counts as a difference.
			if g.lastUnskipped(c.types, typ, current[typ]) != g.lastUnskipped(c.types, typ, g.Schemas[typ]) {
				return false
			}
		}
	}
	return true
}

// changesOnlyGuards reports whether a build of next would store the same records as live, which may be nil, because the two
// differ only in their guards. A build does not evaluate guards. Both must have some, because Apply stores only such rows.
func (c *Catalog) changesOnlyGuards(live, next *Generation) bool {
	if live == nil || next.Version < event.ClusterVersionGuardChanges || !live.Guarding() || !next.Guarding() {
		return false
	}
	sameGuards := maps.EqualFunc(live.def.Guards, next.def.Guards, slices.Equal)
	sameRules := live.def.SameFold(next.def) && maps.EqualFunc(live.def.Indexes, next.def.Indexes, slices.Equal)
	sameEvaluation := live.Engine == next.Engine && live.Version >= event.ClusterVersionStranded
	sameEvents := live.UnseenThrough == next.UnseenThrough && !c.HasErased(live)
	return !sameGuards && sameRules && sameEvaluation && sameEvents && live.hasNamesOf(next.Projection) && c.convertsAlike(live, next)
}

// hasNamesOf reports whether p treats the names of renamed types as other does.
func (p *Projection) hasNamesOf(other *Projection) bool {
	sameAliases := slices.Equal(p.match.Types, other.match.Types) && maps.Equal(p.listed, other.listed)
	return sameAliases && maps.Equal(p.shown, other.shown) && maps.Equal(p.wasOther, other.wasOther)
}

// convertsAlike reports whether two generations with the same rules convert each event to the same version, and stop at the
// same unconvertible events. The latter depends on the fields that they read, including those of guards.
func (c *Catalog) convertsAlike(a, b *Generation) bool {
	for _, versions := range []map[string]uint32{a.Schemas, b.Schemas} {
		for typ := range versions {
			isPending := c.types.Newest(typ) != c.coming.Newest(typ)
			if isPending || a.lastUnskipped(c.types, typ, a.Schemas[typ]) != b.lastUnskipped(c.types, typ, b.Schemas[typ]) {
				return false
			}
			if HasOneVersion(c.types, typ) {
				continue
			}
			readsOfA := ReadsOf(typ, []*Generation{a})
			readsOfB := ReadsOf(typ, []*Generation{b})
			sameFields := slices.Equal(readsOfA.dataFields(), readsOfB.dataFields()) && maps.Equal(readsOfA.meta, readsOfB.meta)
			if !sameFields || readsOfA.all != readsOfB.all || a.Receives(typ) != b.Receives(typ) {
				return false
			}
		}
	}
	return true
}

// ConvertedTypes returns the stored event types whose upcast result the pending schemas change.
func (c *Catalog) ConvertedTypes() (types []string) {
	if c.pending == nil {
		return nil
	}
	converts := map[string]bool{}
	for _, r := range c.pending.Schemas {
		converts[r.Type] = converts[r.Type] || r.Converts()
	}
	for _, stored := range c.coming.Types() {
		for t := stored; t != ""; t, _ = c.coming.Renamed(t) {
			if converts[t] {
				types = append(types, stored)
				break
			}
		}
	}
	return types
}

// AffectedTypes returns those of ConvertedTypes that g may have applied to its rows, and that it would receive with other values.
func (c *Catalog) AffectedTypes(g *Generation) (types []string) {
	for _, stored := range c.ConvertedTypes() {
		folds := g.Version < event.ClusterVersionStranded
		for t := stored; t != ""; t, _ = c.coming.Renamed(t) {
			changes, _ := g.Concerns(t)
			folds = folds || changes
		}
		if folds && g.MayMatchType(stored) && c.mayChangeValues(g, stored) {
			types = append(types, stored)
		}
	}
	return types
}

// mayChangeValues reports whether the pending schemas can reach the rules of g for a stored type. A pin admits only corrections.
func (c *Catalog) mayChangeValues(g *Generation, stored string) bool {
	pin, isPinned := g.pins[stored]
	return slices.ContainsFunc(c.pending.Schemas, func(r *schema.Registration) bool {
		if isPinned {
			return c.coming.MayCorrect(r, pin)
		}
		return c.coming.Current(r.Type) == c.coming.Current(stored) && !g.skips(r)
	})
}

// keepingRows returns a projection that uses the pending schemas from now on, and keeps its rows.
func (c *Catalog) keepingRows(n named) named {
	return named{live: c.keepRows(n.live), next: c.keepRows(n.next)}
}

// keepRows returns a copy of g in which only the types with a pending schema move to a new schema version.
func (c *Catalog) keepRows(g *Generation) *Generation {
	if g == nil {
		return nil
	}
	next := *g
	next.Projection = c.WithAliases(g.Projection) // adds the new names; see LacksAliases
	next.Schemas = c.Pins(g.Projection)
	for typ, number := range g.Schemas {
		if c.types.Newest(typ) == c.coming.Newest(typ) {
			next.Schemas[typ] = number
		}
	}
	return &next
}
