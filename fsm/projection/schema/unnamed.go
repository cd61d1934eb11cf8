package schema

import "cairn/event"

// Unnamed returns the default schema version for clients that do not specify one, or 0 if the type has no schemas.
func (g *Registry) Unnamed(typ string) uint32 {
	c := g.types[typ]
	if c != nil && c.unnamed != 0 {
		return c.unnamed
	}
	return g.Newest(typ)
}

// Choose selects the schema version for a new event whose client did not specify one. It prefers the default version
// (Unnamed), and falls back to the latest version that the data conforms to and can be upcast from. The fallback
// applies only if the type has a schema registered at event.ClusterVersionForms or later.
//
// If no version fits and the type's first schema renamed it, the result may be event.BeforeSchemas. Otherwise Choose
// returns the error from validating against the default version.
func (g *Registry) Choose(e *event.Event) (uint32, error) {
	defaultVersion := g.Unnamed(e.Type)
	err := g.ValidateEvent(e, defaultVersion)
	if err == nil || e.Erased {
		return defaultVersion, nil
	}

	c := g.types[e.Type]
	if c == nil || c.steps[len(c.steps)-1].Version < event.ClusterVersionForms {
		return 0, err
	}
	readable := func(number uint32) bool {
		candidate := *e
		candidate.Schema = number
		return g.Check(&candidate) == nil
	}

	for n := c.newest(); n > 0; n-- {
		if n != defaultVersion && g.ValidateEvent(e, n) == nil && readable(n) {
			return n, nil
		}
	}
	if c.steps[0].Renamed != "" && readable(0) {
		return event.BeforeSchemas, nil
	}
	return 0, err
}
