package projection

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// The rules of a generation receive each event in the schema version that the generation pins. An event that cannot be
// brought to that version stops its rows, unless the upcasts that it misses leave the fields that the rules read
// unchanged. A deleted event whose payload is wiped (overwritten) is represented by its extract, the fields that were
// retained for projections.

// UnconvertedError reports that an event has missed an upcast that matters to a projection's rules. Rows store its text,
// so the text must never change.
type UnconvertedError struct {
	Type    string
	Wiped   bool   // the event was deleted, and only its extract remains
	Renamed string // the name that the rules expect, if the missed upcast is a rename
}

func (e *UnconvertedError) Error() string {
	switch {
	case e.Renamed != "":
		return fmt.Sprintf("no upcast converts this event of type %s to type %s: add rules for %[1]s to the projection", e.Type, e.Renamed)
	case e.Wiped:
		return fmt.Sprintf("this event of type %s was deleted, and its remaining fields cannot be upcast: "+
			"register a schema with \"from\" that needs only those fields, or change the projection", e.Type)
	}
	return fmt.Sprintf("this event violates the first schema of type %s, so no upcast converts it: "+
		"register a schema with \"from\" for version 0", e.Type)
}

// ExtractSchema returns the value of Event.Schema that marks an event whose payload is an extract in the given schema
// version. These values count down from event.BeforeSchemas, so no stored event has one.
func ExtractSchema(version uint32) uint32 { return event.BeforeSchemas - version }

// ExtractVersion returns the schema version to store with the extract of an upcast event. The current generations must
// get the same rows from the extract as from the payload, so no existing upcast may apply to it. ok is false if no version
// ensures that, which can happen to an unconverted event of a renamed type.
func (c *Catalog) ExtractVersion(upcast *event.Event) (version uint32, ok bool) {
	latest := c.types.Registration(upcast.Type, c.types.Newest(upcast.Type))
	if latest == nil || upcast.ContentType != "" {
		return 0, true
	}
	mayViolateFirst := upcast.Schema == 0 && latest.Number == 1
	if latest.Version >= event.ClusterVersionReleases && !mayViolateFirst {
		version = latest.Number
	}
	conversion := c.types.Conversion(upcast.Type, version, true /* conforms */, c.types.Newest)
	return version, conversion.Type == upcast.Type
}

// Upcast returns e converted to the schema version that g expects, or to an earlier one from which its rules read the same
// (see Projection.skips). The result is e itself if no conversion is needed, and a copy otherwise.
func (c *Catalog) Upcast(g *Generation, e *event.Event) (*event.Event, error) {
	return c.UpcastWithin(g, e, nil)
}

// UpcastWithin is Upcast with a budget. When it is used up, UpcastWithin fails with ErrBudget.
func (c *Catalog) UpcastWithin(g *Generation, e *event.Event, b *Budget) (_ *event.Event, err error) {
	switch {
	case e.Schema == sufficientExtract:
	case e.Schema == insufficientExtract:
		err = &UnconvertedError{Type: e.Type, Wiped: true}
	case e.Schema >= ExtractSchema(maxSchemas):
		e, err = c.upcastExtract(g, e)
	default:
		e, err = c.convertPayload(g, e, b)
	}
	if err != nil {
		return nil, err
	}
	if g.former[e.Type] {
		return nil, &UnconvertedError{Type: e.Type, Renamed: g.Listed(e.Type)}
	}
	if e.Schema == 0 && e.ContentType == "" && g.payloadGoal(e.Type) > 1 {
		if err := c.checkUnconverted(g, e, b); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// convertPayload upcasts or downcasts an event that has its payload.
func (c *Catalog) convertPayload(g *Generation, e *event.Event, b *Budget) (*event.Event, error) {
	if c.coming.NeedsUpcast(e.Type, e.Schema) {
		goal := g.payloadGoal
		if correction := g.CorrectionFor(e); correction.Ordinal > 0 {
			goal = c.coming.Goal(correction.Version)
		}
		e = new(*e)
		took, upcastErr := c.coming.UpcastTo(e, goal, b.most())
		if err := cmp.Or(b.spend(took), upcastErr); err != nil {
			return nil, err
		}
	}
	return c.downcast(g, e, b)
}

// checkUnconverted returns an error if the upcasts that skipped e would have changed a field that the rules of g read.
func (c *Catalog) checkUnconverted(g *Generation, e *event.Event, b *Budget) error {
	missed := c.coming.Conversion(e.Type, 0, true /* conforms */, g.payloadGoal)
	folds, guarded := g.Concerns(e.Type)
	if missed.KeepsData() || !folds && !guarded {
		return nil
	}
	if missed.Type != e.Type && g.def.Rules(e.Type) && g.def.Rules(missed.Type) {
		return nil // only unconverted events reach the rules for the old name, so those rules exist for them
	}
	stored := schema.Whole(e.Data)
	converted, took := missed.Apply(e, stored)
	if err := b.spend(took + textSteps(e.Data)); err != nil {
		return err
	}
	reads := ReadsOf(e.Type, []*Generation{g})
	if !stored.Agrees(converted, reads.dataFields(), reads.all) {
		return &UnconvertedError{Type: e.Type}
	}
	return nil
}

// upcastExtract converts an extract from before event.ClusterVersionRetainedFields that was made for the rules of g, and so
// includes all that they read from its type.
func (c *Catalog) upcastExtract(g *Generation, e *event.Event) (*event.Event, error) {
	version := event.BeforeSchemas - e.Schema
	// The payload that would show whether the event conformed to a first schema is gone, so both cases must agree.
	conversion := c.coming.Conversion(e.Type, version, true /* conforms */, g.goal)
	alternative := c.coming.Conversion(e.Type, version, false /* conforms */, g.goal)
	keepsData := conversion.KeepsData() && alternative.KeepsData()
	extractedAs := e.Type // the type whose rules determined the retained fields
	if g.WasOther(e.Type) && conversion.Type != e.Type {
		extractedAs = "*"
	}
	if e.ContentType != "" || keepsData && g.rulesOf(conversion.Type) == g.rulesOf(extractedAs) {
		return e, nil
	}

	extracted := ReadsOf(extractedAs, []*Generation{g})
	needed := ReadsOf(conversion.Type, []*Generation{g})
	retained := schema.Retained(e.Data, extracted.data)
	data, _ := conversion.Apply(e, retained)
	alternativeData, _ := alternative.Apply(e, retained)
	lacksMeta := slices.ContainsFunc(slices.Collect(maps.Keys(needed.meta)), func(name string) bool { return !extracted.meta[name] })
	if !needed.all && !lacksMeta && data.Agrees(alternativeData, needed.dataFields(), false /* all */) {
		converted := *e
		converted.Type = conversion.Type
		converted.Data = data.Select(needed.dataFields(), false /* all */)
		return &converted, nil
	}
	if conversion.OnlyRenames && alternative.OnlyRenames && g.def.Rules(e.Type) {
		return e, nil // the rules for the old name were written for this version
	}
	return nil, &UnconvertedError{Type: e.Type, Wiped: true}
}

func (r *Reads) dataFields() []string { return slices.Sorted(maps.Keys(r.data)) }

// Stranded returns the keys of the rows affected by an event that could not be upcast. It computes them from the stored
// event, and uses "" for a key that cannot be computed. The result is empty only if g has no rule for the event's type.
func (c *Catalog) Stranded(g *Generation, e *event.Event) (keys []string) {
	if g.Version < event.ClusterVersionStranded {
		return []string{""}
	}
	typ := e.Type
	for {
		r := c.coming.Registration(typ, g.goal(typ))
		if r == nil || r.Renamed == "" {
			break
		}
		typ = r.Renamed
	}
	if !g.rulesOf(typ).folds() {
		return nil
	}

	in := NewInput(e)
	for more := true; more; more = in.NextPart() {
		key, _, err := g.Key(in)
		if err != nil {
			key = g.FailureKey(e)
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}
