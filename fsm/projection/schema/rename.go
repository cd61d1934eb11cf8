package schema

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"cairn/event"
)

// Renaming returns the schema version that introduced name as the new name of a type (Registration.Continues), or nil.
// It describes version 0 of that name.
func (g *Registry) Renaming(name string) *Registration {
	older := g.older[name]
	return g.Registration(older, g.Newest(older))
}

// IsAlias reports whether name was introduced under the rules of event.ClusterVersionAliases.
func (g *Registry) IsAlias(name string) bool {
	r := g.Renaming(name)
	return r != nil && r.Version >= event.ClusterVersionAliases
}

// Aliases returns the lists of names that projections treat as one type, each oldest first. It omits renames from before
// event.ClusterVersionAliases, because following them would change existing rows at the next rebuild.
func (g *Registry) Aliases() (all [][]string) {
	for _, first := range slices.Sorted(maps.Values(g.older)) {
		names := g.Names(first)
		names = names[slices.Index(names, first):]
		if !g.IsAlias(first) && g.IsAlias(names[1]) {
			all = append(all, names)
		}
	}
	return all
}

// KeepsData reports whether the upcast of r returns its input.
func (r *Registration) KeepsData() bool {
	return strings.TrimSpace(r.Upcast) == "data" && len(r.From) == 0
}

// validateRenamed checks data against the schema version that introduced name.
func (g *Registry) validateRenamed(name string, data []byte) error {
	r := g.Renaming(name)
	if found := g.types[r.Type].steps[r.Number-1].validate(data); found != nil {
		return &Violation{r.Type, r.Number, found}
	}
	return nil
}

// Pinned returns the schema version of a new event from a client that requests the given versions, or 0 to leave the
// decision to Choose. A client that requests a renaming version writes version 0 of the new name.
func (g *Registry) Pinned(e *event.Event, named map[string]uint32) uint32 {
	r := g.Renaming(e.Type)
	pinsRename := r != nil && named[r.Type] == r.Number && named[e.Type] == 0
	if pinsRename && g.validateRenamed(e.Type, e.Data) == nil {
		return event.BeforeSchemas
	}
	return named[e.Type]
}

// RenameErased gives an erased event the latest name of its type, which Upcast cannot do without the data.
func (g *Registry) RenameErased(e *event.Event) {
	if name := g.Current(e.Type); name != e.Type && g.IsAlias(name) {
		e.Type, e.Schema = name, g.Newest(name)
	}
}

// Name returns the name under which r presents a type.
func (r *Reader) Name(typ string) string {
	name, _ := r.place(typ)
	return cmp.Or(name, r.registry.Current(typ))
}

// Knowing returns a Reader for a client that handles only the given type names. If r would present a renamed type under
// another name, and the client has requested no version of it, the result uses the default version of the known name.
// It also returns the names for which that is so.
func (r *Reader) Knowing(known []string) (_ *Reader, adopted []string) {
	g, next := r.registry, &Reader{r.registry, map[string]uint32{}}
	maps.Copy(next.named, r.named)
	isPinned := func(name string) bool { _, ok := next.named[name]; return ok }
	for _, name := range known {
		if names := g.Names(name); len(names) == 1 || slices.Contains(known, r.Name(name)) || slices.ContainsFunc(names, isPinned) {
			continue
		}
		number := g.Unnamed(name)
		if last := g.Registration(name, number); last != nil && last.Renamed != "" {
			number--
		}
		next.named[name], adopted = number, append(adopted, name)
	}
	return next, adopted
}
