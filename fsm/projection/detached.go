package projection

import "cairn/fsm/projection/schema"

// Detached returns a catalog with the given schemas and no projections. A client uses it to evaluate a cluster's rules.
func Detached(types *schema.Registry) *Catalog {
	c := NewCatalog()
	c.types = types
	c.coming = types
	return c
}
