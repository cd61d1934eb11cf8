package projection

import (
	"maps"
	"slices"

	"cairn/event"
)

// WholeEvents stands for all fields in a list of retained fields.
const WholeEvents = "*"

// RetainedFields returns the fields of e that stay on disk after its deletion, if the rows of g keep its effect. They are
// sorted, and have names such as "data.customer" and "meta.user". The list includes those that g reads but that e lacks.
func (c *Catalog) RetainedFields(g *Generation, e *event.Event) []string {
	x, ok := c.Extract(e, []*Generation{g})
	if !ok {
		return []string{WholeEvents}
	}
	all := newReads()
	for _, form := range append([]event.Extract{x}, x.OtherForms...) {
		all.add(&Reads{data: memberNames(form.Data, form.AbsentData), meta: memberNames(form.Meta, form.AbsentMeta)})
	}
	return all.names()
}

// RetainedFields is like Catalog.RetainedFields for future events of any type.
func (g *Generation) RetainedFields() []string {
	all := newReads()
	for _, rules := range g.code().numbered {
		if rules.folds() {
			unguarded := *rules
			unguarded.guards = nil
			all.add(g.reads(&unguarded))
		}
	}
	return all.names()
}

func (r *Reads) names() (names []string) {
	if r.all {
		return []string{WholeEvents}
	}
	for _, name := range r.dataFields() {
		names = append(names, "data."+name)
	}
	for _, name := range slices.Sorted(maps.Keys(r.meta)) {
		names = append(names, "meta."+name)
	}
	return names
}

// ReadsAllOf reports whether the generations read every field of x, the extract of an event of a type, under its name in x. It is
// a quick test, and may return false for fields that they read through a conversion.
func ReadsAllOf(generations []*Generation, typ string, x *event.Extract) bool {
	read := newReads()
	for _, g := range generations {
		read.add(g.foldReads(g.Receives(typ).Type))
	}
	return !slices.ContainsFunc(append([]event.Extract{*x}, x.OtherForms...), func(form event.Extract) bool {
		return !read.covers(&Reads{data: memberNames(form.Data, nil), meta: memberNames(form.Meta, nil)})
	})
}
