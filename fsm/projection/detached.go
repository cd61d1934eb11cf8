package projection

import (
	"slices"

	"cairn/fsm/projection/schema"
)

// Detached returns a catalog with the given schemas and no projections. A client uses it to evaluate a cluster's rules.
func Detached(types *schema.Registry) *Catalog {
	c := NewCatalog()
	c.types = types
	c.coming = types
	return c
}

// WithLive returns a copy of a detached catalog in which g is the live generation of its projection.
func (c *Catalog) WithLive(g *Generation) *Catalog { return c.with(g.Name, named{live: g}) }

// ReadsEvent reports whether an expression may read a member of the variable event.
func (p *Projection) ReadsEvent(member string) bool {
	all := p.programs(p.code().others)
	for _, r := range p.code().rules {
		all = append(all, r.programs()...)
	}
	return slices.ContainsFunc(all, func(expression *program) bool { return expression.Reads("event", member) })
}
