package schema

import (
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// This file derives from the syntax of upcasts and downcasts what they do to the fields that a projection reads. It looks at
// no events. An expression that is neither a map literal nor an edit, such as data.with({…}), may do anything to any field.

// Fields is a set of top-level fields of event data.
type Fields struct {
	Names []string
	All   bool // the set includes every field
}

// IsEmpty reports whether the set has no field.
func (f Fields) IsEmpty() bool { return !f.All && len(f.Names) == 0 }

// Has reports whether the set includes a field.
func (f Fields) Has(name string) bool { return f.All || slices.Contains(f.Names, name) }

// Intersect returns the fields that are in both sets.
func (f Fields) Intersect(other Fields) Fields {
	if f.All {
		return other
	}
	return Fields{Names: slices.DeleteFunc(slices.Clone(f.Names), func(name string) bool { return !other.Has(name) })}
}

// Entries returns the entries of the step's expression, or nil unless that is a map literal or an edit.
func (s Step) Entries() []expr.Field {
	u, err := s.expression.get()
	if err != nil {
		return nil
	}
	return u.program.Fields()
}

// Passed returns those of the fields that an edit leaves as they are, without having entries for them. If fields.All is true, the
// result is a superset.
func (s Step) Passed(fields Fields) Fields {
	u, err := s.expression.get()
	if err != nil || u.program.Edited() == nil {
		return Fields{}
	}
	fields.Names = slices.DeleteFunc(slices.Clone(fields.Names), func(name string) bool { return !u.program.Passes(name) })
	return fields
}

func (s Step) passes(name string) bool {
	return !s.Passed(Fields{Names: []string{name}}).IsEmpty()
}

// InputsOf returns the fields from which an entry is derived.
func InputsOf(entry expr.Field) Fields {
	names, all := entry.MembersRead("data")
	return Fields{Names: names, All: all || entry.Reads("event", "data")}
}

// NeedsData reports whether an entry may yield no result for data without any fields.
func NeedsData(entry expr.Field) bool {
	withoutFields := partialRun{event: &event.Event{}, data: Whole([]byte("{}"))}
	return !withoutFields.eval(entry.Program).knows(nil, true /* all */)
}

// Keeps reports whether the conversion leaves the names and values of the fields unchanged.
func (c Conversion) Keeps(fields Fields) bool {
	for _, s := range c.steps {
		if fields.All {
			return false
		}
		for _, name := range fields.Names {
			copies := func(entry expr.Field) bool { return entry.Name == name && entry.CopyOf("data") == name }
			if !s.passes(name) && !slices.ContainsFunc(s.Entries(), copies) {
				return false
			}
		}
	}
	return !c.impossible
}

// Keeps is like Conversion.Keeps, for one step.
func (s Step) Keeps(fields Fields) bool {
	return Conversion{steps: []Step{s}}.Keeps(fields)
}

// SameUnits reports whether the given fields of version v have the same values in version other, possibly under other
// names. Fields that only one of the versions has do not count.
func (g *Registry) SameUnits(fields Fields, v, other Version) bool {
	ok := true
	if g.Precedes(v, other) {
		for _, s := range g.Between(v, other).steps {
			if ok && !fields.IsEmpty() {
				fields, ok = s.destinations(fields)
			}
		}
		return ok
	}
	for _, s := range slices.Backward(g.Between(other, v).steps) {
		if ok && !fields.IsEmpty() {
			fields, ok = s.sources(fields)
		}
	}
	return ok
}

// sources returns the fields from which an upcast takes the given ones. ok is false if it computes one of them from data.
func (s Step) sources(fields Fields) (sources Fields, ok bool) {
	sources = s.Passed(fields)
	for _, entry := range s.Entries() {
		inputs := InputsOf(entry)
		if !fields.Has(entry.Name) || inputs.IsEmpty() {
			continue
		}
		if entry.Computes() {
			return sources, false
		}
		sources.Names = append(sources.Names, inputs.Names...)
		sources.All = sources.All || inputs.All
	}
	return sources, s.Entries() != nil
}

// destinations returns the fields to which an upcast moves the given ones. ok is false if it replaces one of them with a
// computed value.
func (s Step) destinations(fields Fields) (destinations Fields, ok bool) {
	destinations = s.Passed(fields)
	for _, entry := range s.Entries() {
		inputs := InputsOf(entry).Intersect(fields)
		switch {
		case inputs.IsEmpty():
		case !entry.Computes():
			destinations.Names = append(destinations.Names, entry.Name)
		case !s.Keeps(inputs):
			return destinations, false
		}
	}
	return destinations, s.Entries() != nil
}

// CanDowncast reports whether the given fields of version to can be derived from the examples of the later version from.
func (g *Registry) CanDowncast(fields Fields, from, to Version) bool {
	// A version that keeps the data may have examples that show only its new fields. Those of the version that converts it count.
	for from.Number > 1 && g.Precedes(to, from) {
		r := g.Registration(from.Type, from.Number)
		if r == nil || !r.KeepsData() || r.Downcast != "" {
			break
		}
		from.Number--
	}
	conversion := g.Between(from, to)
	r := g.describing(from.Type, from.Number)
	if r != nil && !r.Converts() {
		r = g.Renaming(from.Type) // a first schema without an upcast describes the same data as the rename
	}
	return r == nil || !slices.ContainsFunc(r.Examples, func(example Example) bool {
		data, _ := conversion.Convert(specimen(from.Type, from.Number, example.New), fields)
		return data == nil
	})
}
