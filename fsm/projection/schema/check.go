package schema

import (
	"errors"
	"fmt"

	"cairn/event"
)

// Check returns an error if a stored event cannot be converted to the latest schema of its type, because the upcast is
// missing, fails or produces invalid data. It returns nil for types without schemas.
func (g *Registry) Check(e *event.Event) error {
	if g.Newest(e.Type) == 0 || event.IsSystem(e.Stream) {
		return nil
	}
	if e.ContentType != "" {
		if g.acceptsBinary(e.Type) {
			return nil
		}
		return fmt.Errorf("has content of type %s, which schemas don't describe", e.ContentType)
	}
	brought := *e
	if err := g.Upcast(&brought, 0); err != nil {
		return err
	}
	c := g.types[brought.Type]
	newest := c.newest()
	if newest == 0 { // the type was renamed to one without schemas
		return nil
	}
	if brought.Schema > newest {
		return fmt.Errorf("has schema %d of type %s, which does not exist", brought.Schema, brought.Type)
	}
	const stuck = "is older than schema 1, which has no upcast"
	found := c.steps[newest-1].validate(brought.Data)
	switch left := brought.Schema < newest; {
	case left && found != nil:
		return fmt.Errorf(stuck+", and %w", &Violation{brought.Type, newest, found})
	case left && c.renamed != "":
		return fmt.Errorf(stuck+": it keeps its old name %s", brought.Type)
	case found != nil:
		return &Violation{brought.Type, newest, found}
	}
	return nil
}

// UpcastViolation returns how the result of upcasting e violates the latest schema of its type, or nil. An upcast that
// fails is no violation, because readers then get the stored event with an error.
func (g *Registry) UpcastViolation(e event.Event) *Violation {
	typ, number := e.Type, e.Schema
	if g.Upcast(&e, 0) != nil {
		return nil
	}
	isUnconverted := e.Type == typ && e.Schema == number
	// Data that predates the first schema can follow a rename without gaining a version.
	isUnversioned := e.Schema == 0 && (number == 0 || g.Newest(e.Type) > 0)
	if isUnconverted || isUnversioned {
		return nil
	}
	violation, _ := errors.AsType[*Violation](g.Validate(e.Type, 0, e.Data))
	return violation
}
