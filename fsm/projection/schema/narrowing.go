package schema

import (
	"errors"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"cairn/event"
)

// Narrows reports whether g forbids a value of the stored event e, such as a former member of an enum, that its new upcasts
// have not produced: they leave the data unchanged, or the earlier schemas before already forbade a value. Such an event
// still has the fields and types that readers expect.
func (g *Registry) Narrows(before *Registry, e *event.Event) bool {
	if !g.ForbidsOnlyValues(e) {
		return false
	}
	current, proposed := *e, *e
	if before.Upcast(&current, 0) != nil || g.Upcast(&proposed, 0) != nil {
		return false
	}
	sameData := event.SameContent(&event.Event{Data: current.Data}, &event.Event{Data: proposed.Data})
	return sameData || before.ForbidsOnlyValues(e)
}

// ForbidsOnlyValues reports whether the upcast of e violates the latest version, but only its restrictions of values.
func (g *Registry) ForbidsOnlyValues(e *event.Event) bool {
	violation := g.UpcastViolation(*e)
	converted := *e
	if violation == nil || g.Upcast(&converted, 0) != nil {
		return false
	}
	violated := g.types[violation.Type].steps[violation.Schema-1]
	d, err := violated.document.get() // ignores formats, which restrict values too
	return err == nil && d.acceptsStructure(converted.Data)
}

// acceptsStructure reports whether data is valid apart from restrictions of values.
func (d *document) acceptsStructure(data []byte) bool {
	v, measured, err := decode(data)
	if err != nil || measured.number != "" || d.work(measured) > maxCost {
		return false
	}
	budget := matching{left: maxMatching}
	if d.matches && !budget.affords(d.schema, v) {
		return false
	}
	invalid, ok := errors.AsType[*jsonschema.ValidationError](d.schema.Validate(v))
	return !ok || concernsOnlyValues(invalid)
}

// concernsOnlyValues decides outcomes in Apply, so a change needs a new cluster version.
func concernsOnlyValues(e *jsonschema.ValidationError) bool {
	switch e.ErrorKind.(type) {
	case *kind.Enum, *kind.Const, *kind.Pattern, *kind.MinLength, *kind.MaxLength,
		*kind.Minimum, *kind.Maximum, *kind.ExclusiveMinimum, *kind.ExclusiveMaximum, *kind.MultipleOf,
		*kind.MinItems, *kind.MaxItems, *kind.UniqueItems, *kind.Not:
		return true
	case *kind.AnyOf, *kind.OneOf:
		return slices.ContainsFunc(e.Causes, concernsOnlyValues)
	}
	concernsStructure := func(cause *jsonschema.ValidationError) bool { return !concernsOnlyValues(cause) }
	return len(e.Causes) > 0 && !slices.ContainsFunc(e.Causes, concernsStructure)
}
