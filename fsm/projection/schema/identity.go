package schema

import "cairn/internal/eventtype"

// Identity returns the identity of the type that has the given name. Only a rename to an unused name
// (Registration.Continues) joins two names. A type that was merged into an existing one keeps its own identity.
func (g *Registry) Identity(name string) eventtype.ID {
	for g.older[name] != "" {
		name = g.older[name]
	}
	return eventtype.FromOriginal(name)
}
