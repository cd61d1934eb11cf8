package schema

import (
	"slices"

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

func (f Fields) has(name string) bool { return f.All || slices.Contains(f.Names, name) }

// Intersect returns the fields that are in both sets.
func (f Fields) Intersect(other Fields) Fields {
	if f.All {
		return other
	}
	return Fields{Names: slices.DeleteFunc(slices.Clone(f.Names), func(name string) bool { return !other.has(name) })}
}

// entries returns the entries of the step's expression, or nil unless that is a map literal or an edit.
func (s conversionStep) entries() []expr.Field {
	u, err := s.expression.get()
	if err != nil {
		return nil
	}
	return u.program.Fields()
}

// passed returns those of the fields that an edit leaves as they are, without having entries for them. If fields.All is true, the
// result is a superset.
func (s conversionStep) passed(fields Fields) Fields {
	u, err := s.expression.get()
	if err != nil || u.program.Edited() == nil {
		return Fields{}
	}
	fields.Names = slices.DeleteFunc(slices.Clone(fields.Names), func(name string) bool { return !u.program.Passes(name) })
	return fields
}

func (s conversionStep) passes(name string) bool {
	return !s.passed(Fields{Names: []string{name}}).IsEmpty()
}

// inputsOf returns the fields from which an entry is derived.
func inputsOf(entry expr.Field) Fields {
	names, all := entry.MembersRead("data")
	return Fields{Names: names, All: all || entry.Reads("event", "data")}
}

// Keeps reports whether the conversion leaves the names and values of the fields unchanged.
func (c Conversion) Keeps(fields Fields) bool {
	for _, s := range c.steps {
		if fields.All {
			return false
		}
		for _, name := range fields.Names {
			copies := func(entry expr.Field) bool { return entry.Name == name && entry.CopyOf("data") == name }
			if !s.passes(name) && !slices.ContainsFunc(s.entries(), copies) {
				return false
			}
		}
	}
	return !c.impossible
}

// Lacks reports whether the result of a sequence of upcasts never has one of the named fields.
func (c Conversion) Lacks(fields Fields) bool {
	if len(c.steps) == 0 {
		return false
	}
	last := c.steps[len(c.steps)-1]
	entries := last.entries()
	return entries != nil && slices.ContainsFunc(fields.Names, func(name string) bool {
		return !last.passes(name) && !slices.ContainsFunc(entries, func(entry expr.Field) bool { return entry.Name == name })
	})
}

// Moves reports whether a sequence of upcasts reads a field by its name and omits it from the result, as a rename does.
func (c Conversion) Moves(name string) bool {
	names := func(entry expr.Field) bool { return slices.Contains(inputsOf(entry).Names, name) }
	isRead := slices.ContainsFunc(c.steps, func(s conversionStep) bool { return s.passes(name) || slices.ContainsFunc(s.entries(), names) })
	return isRead && c.Lacks(Fields{Names: []string{name}})
}

// Overrides reports whether one of a sequence of downcasts drops or changes a field. Upcasts that stand in for missing
// downcasts do not count.
func (c Conversion) Overrides(name string) bool {
	return slices.ContainsFunc(c.steps, func(s conversionStep) bool { return !s.reversed && !s.keeps(Fields{Names: []string{name}}) })
}

func (s conversionStep) keeps(fields Fields) bool {
	return Conversion{steps: []conversionStep{s}}.Keeps(fields)
}

// Adds reports whether one of a sequence of upcasts introduces one of the fields.
func (c Conversion) Adds(fields Fields) bool {
	isNew := func(entry expr.Field) bool { return fields.has(entry.Name) && !inputsOf(entry).has(entry.Name) }
	return slices.ContainsFunc(c.steps, func(s conversionStep) bool { return slices.ContainsFunc(s.entries(), isNew) })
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
func (s conversionStep) sources(fields Fields) (sources Fields, ok bool) {
	sources = s.passed(fields)
	for _, entry := range s.entries() {
		inputs := inputsOf(entry)
		if !fields.has(entry.Name) || inputs.IsEmpty() {
			continue
		}
		if entry.Computes() {
			return sources, false
		}
		sources.Names = append(sources.Names, inputs.Names...)
		sources.All = sources.All || inputs.All
	}
	return sources, s.entries() != nil
}

// destinations returns the fields to which an upcast moves the given ones. ok is false if it replaces one of them with a
// computed value.
func (s conversionStep) destinations(fields Fields) (destinations Fields, ok bool) {
	destinations = s.passed(fields)
	for _, entry := range s.entries() {
		inputs := inputsOf(entry).Intersect(fields)
		switch {
		case inputs.IsEmpty():
		case !entry.Computes():
			destinations.Names = append(destinations.Names, entry.Name)
		case !s.keeps(inputs):
			return destinations, false
		}
	}
	return destinations, s.entries() != nil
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
