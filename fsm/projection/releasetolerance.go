package projection

import (
	"cairn/event"
	"cairn/fsm/projection/schema"
)

// Tolerance determines which existing events keep new schemas from being activated. The dry run, the leader's check and
// Apply share it. Its fields are those of event.ReleaseStaged.
type Tolerance struct {
	Single          bool
	AllowsNarrowing bool
}

// RejectsStored reports whether the schemas that after adds to before must be refused because of the stored event e.
func (t Tolerance) RejectsStored(before, after *schema.Registry, e *event.Event) bool {
	if !t.Single {
		return t.missesUpcast(before, after, e)
	}
	return !e.Erased && isMisread(after, e) && t.isNewFault(before, after, e, !isMisread(before, e))
}

// RejectsScheduled is like RejectsStored for an event of a pending timer, whose upcast must never fail.
func (t Tolerance) RejectsScheduled(before, after *schema.Registry, e event.Event) bool {
	if e.Schema == event.BeforeSchemas {
		e.Schema = 0
	}
	return after.NeedsUpcast(e.Type, e.Schema) && t.missesUpcast(before, after, &e)
}

func (t Tolerance) missesUpcast(before, after *schema.Registry, e *event.Event) bool {
	if !t.AllowsNarrowing {
		return after.MissesUpcast(before, e)
	}
	return !e.Erased && !after.Converts(e) && t.isNewFault(before, after, e, before.Converts(e))
}

// isNewFault judges an event that after does not convert to valid data. An earlier narrowing does not exempt it from the check.
func (t Tolerance) isNewFault(before, after *schema.Registry, e *event.Event, wasAcceptable bool) bool {
	if !t.AllowsNarrowing {
		return wasAcceptable
	}
	return (wasAcceptable || before.ForbidsOnlyValues(e)) && !after.Narrows(before, e)
}

// isMisread reports whether readers receive e in the wrong format, and without an error.
func isMisread(types *schema.Registry, e *event.Event) bool {
	converted := *e
	if types.Upcast(&converted, 0) != nil {
		return false
	}
	if converted.Schema == 0 && e.Schema == 0 {
		return types.Misreads(e)
	}
	return !types.Converts(e)
}

// Tolerance returns that of the staged release. Without one, it returns that of a single schema, for its dry run.
func (c *Catalog) Tolerance() Tolerance {
	if release := c.release(); release != nil {
		return release.Tolerance
	}
	return Tolerance{Single: true, AllowsNarrowing: true}
}
