package schema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/event"
)

// A rename is the last schema version of the old name. If version 2 of Bought continues the type under the new name
// Ordered, then Bought:2 also describes version 0 of Ordered, and the next schema is Ordered:1.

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
	renameStep := g.types[r.Type].steps[r.Number-1]
	violations := renameStep.validate(data)
	if violations != nil {
		return &Violation{r.Type, r.Number, violations}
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

// RenameUnconverted gives the latest name of its type to an event that Upcast left under an older one. See renameUnconverted.
func (g *Registry) RenameUnconverted(e *event.Event) {
	name := g.Current(e.Type)
	g.renameUnconverted(e, name, g.Newest(name))
}

// renameUnconverted presents an event that no upcast converts under a later name of its type, so that a client which
// handles that name does not ignore it. An erased event has no data, and so fits version number of that name. Data that is
// binary or violates the first schema gets no version, and does not pass a rename that converts data.
func (g *Registry) renameUnconverted(e *event.Event, name string, number uint32) {
	if event.IsSystem(e.Stream) {
		return
	}
	if e.Erased && e.Type != name && g.IsAlias(name) {
		e.Type, e.Schema = name, number
	}
	for e.Type != name {
		r := g.Registration(e.Type, g.Newest(e.Type))
		if !r.Continues || !r.KeepsData() || !g.IsAlias(r.Renamed) {
			return
		}
		e.Type, e.Schema = r.Renamed, 0
	}
}

// DefaultName returns the name under which clients that request no version read a type.
func (g *Registry) DefaultName(typ string) string { return (&Reader{registry: g}).Name(typ) }

// CheckName returns nil if r presents a type under the given name. Otherwise it tells a decision that appends this name
// what to change.
func (r *Reader) CheckName(name string) *Violation {
	g := r.registry
	readName := r.Name(name)
	if readName == name {
		return nil
	}
	message := fmt.Sprintf("this client reads %s events under the name %s, so the decision might not recognize its own event: append %[2]s", name, readName)
	pin := g.describing(name, g.defaultVersion(name))
	if pin != nil {
		message += fmt.Sprintf(", or pin %s:%d with the client's schemas option", pin.Type, pin.Number)
	}
	message += "; a decision that queries by type may instead list both names, if its fold handles both"
	placedName, number := r.place(name)
	if placedName == "" {
		number = g.Newest(readName)
	}
	registration := cmp.Or(g.describing(readName, number), g.Registration(name, g.Newest(name)))
	return &Violation{registration.Type, registration.Number, []event.ViolationError{{Message: message}}}
}

// describing returns the registration that describes a version of a name, or nil. For version 0, that is the rename.
func (g *Registry) describing(name string, number uint32) *Registration {
	return cmp.Or(g.Registration(name, number), g.Renaming(name))
}

// defaultVersion returns the default among the versions in which a type has the given name.
func (g *Registry) defaultVersion(name string) uint32 {
	number := g.Unnamed(name)
	if r := g.Registration(name, number); r != nil && r.Renamed != "" {
		return number - 1
	}
	return number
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
	g := r.registry
	next := &Reader{r.registry, map[string]uint32{}}
	maps.Copy(next.named, r.named)
	isPinned := func(name string) bool {
		_, ok := next.named[name]
		return ok
	}
	for _, name := range known {
		names := g.Names(name)
		if len(names) == 1 || slices.Contains(known, r.Name(name)) || slices.ContainsFunc(names, isPinned) {
			continue
		}
		next.named[name] = g.defaultVersion(name)
		adopted = append(adopted, name)
	}
	return next, adopted
}
