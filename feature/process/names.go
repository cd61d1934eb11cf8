package process

import "slices"

// FollowRenames makes g treat all names of a renamed event type as one type. names returns them, oldest first.
func (g *Group) FollowRenames(names func(typ string) []string) {
	var all []string
	for _, typ := range g.Types {
		all = append(all, names(typ)...)
	}
	slices.Sort(all)
	g.names, g.Types = names, slices.Compact(all)
}

// namesOf returns all names of an event type, oldest first.
func (g *Group) namesOf(typ string) []string {
	if g.names == nil {
		return []string{typ}
	}
	return g.names(typ)
}

// isAmong reports whether types contains any name of typ. A stored wait, a stored event and the worker may each use a
// different one.
func (g *Group) isAmong(typ string, types ...string) bool {
	return slices.Contains(types, typ) || slices.ContainsFunc(g.namesOf(typ), func(name string) bool { return slices.Contains(types, name) })
}
