package projection

import (
	"cmp"
	"math"
	"slices"

	"cairn/event"
)

// A generation still applies the payloads of events erased after its definition, because some nodes already have and
// all must agree. It skips events erased before its definition. An erasure therefore outdates every generation that may
// include one of its events, and rebuilt generations replace them.

// erase marks the projections that must be rebuilt because of an erasure.
func (c *Catalog) erase(body *event.PayloadsErased, position uint64) (*Catalog, error) {
	if body.Wiped { // these payloads were never in this log, so no row contains them
		return c, nil
	}
	next := c
	for _, name := range c.Names() {
		n := c.names[name]
		if slices.Contains(body.Projections, name) || n.newest().ID > body.Through {
			n.erased = position
			next = next.with(name, n)
		}
	}
	return next, nil
}

// HasErased reports whether a generation may have folded payloads that were erased since.
func (c *Catalog) HasErased(g *Generation) bool { return g.ID < c.names[g.Name].erased }

// Erased returns the position of the newest erasure of an event that a projection may have folded, or 0.
func (c *Catalog) Erased(name string) uint64 { return c.names[name].erased }

// Erasing returns the generations that must be rebuilt because they may include an event that was later erased. It
// omits projections with a build in progress, because a steady flow of erasures would otherwise restart that build
// forever.
func (c *Catalog) Erasing() []*Generation {
	return slices.DeleteFunc(c.Generations(), func(g *Generation) bool { return !c.HasErased(g) || c.names[g.Name].next != nil })
}

// MayRefold reports whether g is live, and a rebuild would differ from it only by erased events.
func (c *Catalog) MayRefold(g *Generation) bool {
	sameRules := g.Version >= event.ClusterVersionStranded && c.hasCurrentSchemas(g)
	return g.Live > 0 && c.HasErased(g) && sameRules
}

// Origin returns the ID under which the records of g are stored: that of the last generation built from the whole log.
func (g *Generation) Origin() uint64 { return cmp.Or(g.origin, g.ID) }

// SharesRecords reports whether g continues the records of its predecessor instead of being built from the whole log.
func (g *Generation) SharesRecords() bool { return g.origin != 0 }

// HasOrigin reports whether a generation stores its records under this ID.
func (c *Catalog) HasOrigin(id uint64) bool {
	return slices.ContainsFunc(c.Generations(), func(g *Generation) bool { return g.Origin() == id })
}

// InsteadOf returns the live generation whose definition must be resubmitted in place of blocked, which cannot go live
// and is holding up an erasure. all lists the generations that would go live together with blocked. It returns nil if
// no erasure is waiting, or if a rebuild of the live generation would be blocked too.
func (c *Catalog) InsteadOf(blocked *Generation, all []*Generation) *Generation {
	live := c.names[blocked.Name].live
	if live == nil {
		return nil
	}
	sameRules := live.Engine == blocked.Engine && live.Version == blocked.Version
	if sameRules && c.Defines(live.Definition()) {
		return nil
	}
	erasureWaits := slices.ContainsFunc(all, func(g *Generation) bool {
		old := c.names[g.Name].live
		return old != nil && c.HasErased(old)
	})
	if !erasureWaits {
		return nil
	}
	return live
}

// ErasuresAppliedBefore returns the position before which all erasures have taken effect in every current generation.
func (c *Catalog) ErasuresAppliedBefore() uint64 {
	before := uint64(math.MaxUint64)
	for _, n := range c.names { // the order does not matter for a minimum
		for _, g := range [...]*Generation{n.live, n.next} {
			if g != nil && g.ID < n.erased {
				before = min(before, g.ID)
			}
		}
	}
	return before
}

// Has reports whether there is a generation with this ID.
func (c *Catalog) Has(id uint64) bool {
	return slices.ContainsFunc(c.Generations(), func(g *Generation) bool { return g.ID == id })
}

// KeysOf returns the distinct keys of the rows that an event affects in g, in order of first occurrence.
func (c *Catalog) KeysOf(g *Generation, e *event.Event) (keys []string) {
	upcasted, err := c.Upcast(g, e)
	if err != nil {
		return slices.DeleteFunc(c.Stranded(g, e), func(key string) bool { return key == "" })
	}
	in := NewInput(upcasted)
	seen := map[string]bool{}
	for more := true; more; more = in.NextPart() {
		key, ok, err := g.Key(in)
		if ok && err == nil && !seen[key] {
			seen[key] = true
			keys = append(keys, key)
		}
	}
	return keys
}

// ErasedPayloadsNeededUntil returns the position of the last event that retired a generation built from since-erased payloads.
// Replaying from an earlier state may still need those payloads.
func (c *Catalog) ErasedPayloadsNeededUntil() uint64 { return c.neededUntil }
