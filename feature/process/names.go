package process

import (
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// A stored wait, a stored event and the worker may each use a different name of a renamed event type. The rules therefore compare
// identities. Only this file chooses a name, when it presents an event to the worker.

// Renames resolves the names of event types.
type Renames interface {
	eventtype.Resolver
	// Names returns all names of a type, oldest first.
	Names(name string) []string
}

// FollowRenames makes g treat all names of a renamed event type as one type.
func (g *Group) FollowRenames(r Renames) {
	var all []string
	for _, name := range g.Types {
		all = append(all, r.Names(name)...)
	}
	slices.Sort(all)
	g.renames = r
	g.Types = slices.Compact(all)
}

// Identity implements [eventtype.Resolver].
func (g *Group) Identity(name string) eventtype.ID {
	if g.renames == nil {
		return eventtype.NoRenames{}.Identity(name)
	}
	return g.renames.Identity(name)
}

// namesOf returns all names of an event type, oldest first.
func (g *Group) namesOf(name string) []string {
	if g.renames == nil {
		return []string{name}
	}
	return g.renames.Names(name)
}

// nameAmong returns the first of names that belongs to typ, or "".
func (g *Group) nameAmong(typ eventtype.ID, names []string) string {
	for _, name := range names {
		if g.Identity(name) == typ {
			return name
		}
	}
	return ""
}

// isAmong reports whether one of names has the same identity as name.
func (g *Group) isAmong(name string, names ...string) bool {
	return g.nameAmong(g.Identity(name), names) != ""
}

// isNamed reports whether e needs no conversion for code that expects one of names.
func isNamed(e *event.Event, names []string) bool { return slices.Contains(names, e.Type) }

// present encodes e for code that expects one of names. If the code uses another name of e's type, it receives the event under that name,
// in a schema version of that name. If no such conversion exists, the delivery is retried until a new schema provides one.
func (t *turn) present(e *event.Event, names ...string) ([]byte, error) {
	name := t.nameAmong(t.Identity(e.Type), names)
	if name == "" || isNamed(e, names) {
		return event.AppendJSON(nil, e), nil
	}
	named, err := t.log.Named(t.ctx, e.Position, name)
	if err != nil {
		return nil, err
	}
	if named == nil || named.Type != name {
		return nil, t.unconvertible(e, name)
	}
	return event.AppendJSON(nil, named), nil
}

// presentStep returns the outcome of a step once for each name of its type, because the function may use any of them. It omits a name to
// which the result cannot be converted. A function that uses that name then asks to start the step, and checkRenamed stops it.
func (t *turn) presentStep(o *outcome) (forms []api.ProcessOutcome, err error) {
	for _, name := range t.namesOf(o.step) {
		if name != o.step && t.byID[t.id(name, o.n)] != nil { // releases before 0.7 ran the step once under each name
			continue
		}
		f := t.form(o)
		f.Step = name
		if name != o.Type && !isNothing(f.Data) {
			named, err := t.log.Named(t.ctx, o.Position, name)
			if err != nil {
				return nil, err
			}
			if named == nil {
				continue
			}
			f.Data = named.Data
		}
		forms = append(forms, f)
	}
	return forms, nil
}

// checkRenamed returns an error if step s already has an outcome, which presentStep could not convert to the name that s uses.
func (t *turn) checkRenamed(s *api.ProcessStep) error {
	names := t.namesOf(s.Type)
	for _, name := range names {
		if o := t.byID[t.id(name, s.N)]; o != nil && len(names) > 1 {
			return t.unconvertible(&o.Event, s.Type)
		}
	}
	return nil
}

func (t *turn) unconvertible(e *event.Event, name string) error {
	return t.later(e, "the %s at position %d cannot be converted to %s, the name that this worker uses: register a schema with an upcast or downcast for it, or update the worker",
		e.Type, e.Position, name)
}
