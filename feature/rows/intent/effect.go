package intent

import (
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// This file derives from the syntax of upcasts and downcasts which fields they add, move and drop. It looks at no events.

// lacks reports whether the result of a sequence of upcasts never has one of the named fields.
func lacks(c schema.Conversion, fields schema.Fields) bool {
	if len(c.Steps()) == 0 {
		return false
	}
	last := c.Steps()[len(c.Steps())-1]
	entries := last.Entries()
	return entries != nil && slices.ContainsFunc(fields.Names, func(name string) bool {
		return !passes(last, name) && !slices.ContainsFunc(entries, func(entry expr.Field) bool { return entry.Name == name })
	})
}

// moves reports whether a sequence of upcasts reads a field by its name and omits it from the result, as a rename does.
func moves(c schema.Conversion, name string) bool {
	names := func(entry expr.Field) bool { return slices.Contains(schema.InputsOf(entry).Names, name) }
	isRead := slices.ContainsFunc(c.Steps(), func(s schema.Step) bool { return passes(s, name) || slices.ContainsFunc(s.Entries(), names) })
	return isRead && lacks(c, schema.Fields{Names: []string{name}})
}

// overrides reports whether one of a sequence of downcasts drops or changes a field. Upcasts that stand in for missing
// downcasts do not count.
func overrides(c schema.Conversion, name string) bool {
	return slices.ContainsFunc(c.Steps(), func(s schema.Step) bool { return !s.Reversed && !s.Keeps(schema.Fields{Names: []string{name}}) })
}

// adds reports whether one of a sequence of upcasts introduces one of the fields.
func adds(c schema.Conversion, fields schema.Fields) bool {
	isNew := func(entry expr.Field) bool { return fields.Has(entry.Name) && !schema.InputsOf(entry).Has(entry.Name) }
	return slices.ContainsFunc(c.Steps(), func(s schema.Step) bool { return slices.ContainsFunc(s.Entries(), isNew) })
}

func passes(s schema.Step, name string) bool {
	return !s.Passed(schema.Fields{Names: []string{name}}).IsEmpty()
}
