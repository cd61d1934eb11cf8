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

// TypeNames returns the values of event.type that differ from the name under which the definition lists a type. The caller must
// not modify the result.
func (p *Projection) TypeNames() map[string]string { return p.shown }

// WithTypeNames returns a copy of p with the TypeNames that a node has reported. A detached catalog cannot derive them, because
// it lacks the projection's history.
func (p *Projection) WithTypeNames(names map[string]string) *Projection {
	next := *p
	next.shown = names
	return &next
}

// ReadsEvent reports whether an expression may read a member of the variable event.
func (p *Projection) ReadsEvent(member string) bool {
	all := p.programs(p.code().others)
	for _, r := range p.code().rules {
		all = append(all, r.programs()...)
	}
	return slices.ContainsFunc(all, func(expression *program) bool { return expression.Reads("event", member) })
}
