package schema

import (
	"maps"
	"slices"

	"cairn/event"
	"cairn/internal/eventtype"
)

// Identity returns the identity of the type that has the given name. Only a rename to an unused name
// (Registration.Continues) joins two names. A type that was merged into an existing one keeps its own identity.
func (g *Registry) Identity(name string) eventtype.ID {
	for g.older[name] != "" {
		name = g.older[name]
	}
	return eventtype.FromOriginal(name)
}

// Names returns all names of an event type, oldest first. Only renames with Registration.Continues count, so most types
// have one name.
func (g *Registry) Names(typ string) []string {
	names := []string{g.Identity(typ).Original()}
	for {
		next, _ := g.Renamed(names[len(names)-1])
		if next == "" || g.older[next] != names[len(names)-1] {
			return names
		}
		names = append(names, next)
	}
}

// RenamedTypes returns the types that have several names, ordered by their first.
func (g *Registry) RenamedTypes() (ids []eventtype.ID) {
	for _, name := range slices.Sorted(maps.Values(g.older)) {
		if g.older[name] == "" {
			ids = append(ids, g.Identity(name))
		}
	}
	return ids
}

// StoredNames returns every name under which events of the given types may be stored. The log and its index hold
// names, so a lookup by type must use all of these.
func (g *Registry) StoredNames(types []string) (names []string) {
	seen := make(map[eventtype.ID]bool, len(types))
	for _, typ := range types {
		if id := g.Identity(typ); !seen[id] {
			seen[id] = true
			names = append(names, g.Names(typ)...)
		}
	}
	return names
}

// Widen extends a query to the StoredNames of its types, so that it selects by identity.
func (g *Registry) Widen(q event.Query) event.Query {
	if len(g.older) == 0 {
		return q
	}
	q.Items = slices.Clone(q.Items)
	for i := range q.Items {
		q.Items[i].Types = g.StoredNames(q.Items[i].Types)
	}
	return q
}
