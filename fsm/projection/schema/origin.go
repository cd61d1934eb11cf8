package schema

import (
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// Origins returns the stored fields of e from which some fields of its conversion to version to are derived. retained holds
// those converted fields. A stored field that may reveal more than they do is omitted, unless it is a number: an upcast
// may reduce an address to its country, but may also round an amount.
func (g *Registry) Origins(e *event.Event, to Version, fields Fields, retained Partial) []string {
	stored := Version{e.Type, e.Schema}
	for _, s := range slices.Backward(g.Corrected(stored, to).steps) {
		if s.Passed(fields).All { // an edit does not list the fields of its result
			fields.Names = slices.Collect(maps.Keys(maps.Collect(retained.value.Members())))
		}
		fields = Fields{Names: s.inputs(fields)}
	}
	whole := Whole(e.Data)
	recovered, _ := g.Corrected(to, stored).Apply(e, retained)
	return slices.DeleteFunc(slices.Clone(fields.Names), func(name string) bool {
		value, isPresent := whole.value.Member(name)
		return isPresent && value.Kind() != expr.Number && !whole.Agrees(recovered, []string{name}, false /* all */)
	})
}

// inputs returns the named fields from which a step derives the given ones.
func (s Step) inputs(fields Fields) (names []string) {
	names = s.Passed(fields).Names
	if s.Reversed || s.Entries() == nil {
		names = slices.Clone(fields.Names)
	}
	for _, entry := range s.Entries() {
		switch {
		case s.Reversed && fields.Has(entry.CopyOf("data")):
			names = append(names, entry.Name)
		case !s.Reversed && fields.Has(entry.Name):
			names = append(names, InputsOf(entry).Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
