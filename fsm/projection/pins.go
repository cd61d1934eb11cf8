package projection

import (
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// A definition pins a type by recording in Definition.Schemas the version that its rules were written for. The rules then
// receive every event of that type in this version, as a pinned client does, and later schemas do not change the rows.
// Only a correction does, because it declares that the conversion to this version was wrong (see schema.Correction).
// The rules for any other type follow the latest version.
//
// Generation.Schemas still lists the latest versions, because it tells the catalog which schemas a generation knows.

func (d *Definition) decodeSchemas(dec *event.Decoder) error {
	return object(dec, func(typ string, dec *event.Decoder) error {
		var number uint32
		err := dec.Uint32(&number)
		d.SetPin(schema.Version{Type: typ, Number: number})
		return err
	})
}

// SetPin records a version in d.Schemas.
func (d *Definition) SetPin(v schema.Version) {
	if d.Schemas == nil {
		d.Schemas = map[string]uint32{}
	}
	d.Schemas[v.Type] = v.Number
}

func (d *Definition) decodeReaders(dec *event.Decoder) error {
	return object(dec, func(typ string, dec *event.Decoder) error {
		return dec.Array("must be an array of schema versions", func() error {
			var number uint32
			err := dec.Uint32(&number)
			if d.Readers == nil {
				d.Readers = map[string][]uint32{}
			}
			d.Readers[typ] = append(d.Readers[typ], number)
			return err
		})
	})
}

// pinsByName returns the pinned version for every name of each type that d pins.
func (d *Definition) pinsByName(types *schema.Registry) map[string]schema.Version {
	pins := map[string]schema.Version{}
	for typ := range d.Schemas {
		version, _ := types.PinOf(d.Schemas, typ)
		if r := types.Registration(version.Type, version.Number); r != nil && r.Renamed != "" {
			continue // this version merges the events into an existing type, whose version then applies
		}
		for _, name := range types.Names(typ) {
			pins[name] = version
		}
	}
	return pins
}

// pinsBefore reports whether d pins a version in which a type did not have the given name yet.
func (d *Definition) pinsBefore(types *schema.Registry, name string) bool {
	version, ok := types.PinOf(d.Schemas, name)
	return ok && types.Precedes(version, schema.Version{Type: name})
}

// IsPinned reports whether the rules receive the events of a stored type in a fixed version.
func (p *Projection) IsPinned(typ string) bool {
	_, ok := p.pins[typ]
	return ok
}

// goal returns the version up to which g upcasts events that have the given name.
func (g *Generation) goal(name string) uint32 {
	pin, ok := g.pins[name]
	switch {
	case ok && pin.Type == name:
		return pin.Number
	case ok && g.types.Precedes(pin, schema.Version{Type: name}):
		return 0
	}
	return g.Schemas[name]
}

// Receives returns the version in which the rules of g receive the events of a stored type.
func (g *Generation) Receives(typ string) schema.Version {
	for {
		if pin, ok := g.pins[typ]; ok {
			return pin
		}
		r := g.types.Registration(typ, g.Schemas[typ])
		if r == nil || r.Renamed == "" {
			return schema.Version{Type: typ, Number: g.Schemas[typ]}
		}
		typ = r.Renamed
	}
}

// CorrectionFor returns the correction through which g converts the stored event e to the version that it pins. g knows only
// the corrections for which it was built, so its rows do not depend on when a node computes them.
func (g *Generation) CorrectionFor(e *event.Event) schema.Correction {
	return g.correctionFrom(schema.Version{Type: e.Type, Number: e.Schema})
}

func (g *Generation) correctionFrom(v schema.Version) schema.Correction {
	if len(g.pins) == 0 || g.types.Corrections() == 0 {
		return schema.Correction{}
	}
	return g.types.CorrectionOf(v, g.Receives(v.Type)) // no correction is later than the version of an unpinned type
}

// downcast returns e in the version that g pins, if e has a later one. Only the fields that the rules read must convert.
func (c *Catalog) downcast(g *Generation, e *event.Event, b *Budget) (*event.Event, error) {
	pin, ok := g.pins[e.Type]
	stored := schema.Version{Type: e.Type, Number: e.Schema}
	if !ok || !c.coming.Precedes(pin, stored) {
		return e, nil
	}
	converted := *e
	converted.Type, converted.Schema = pin.Type, pin.Number
	fields := g.FieldsRead(pin.Type)
	if e.ContentType != "" || fields.IsEmpty() {
		return &converted, nil
	}

	data, took := c.coming.Between(stored, pin).Convert(e, fields)
	if err := b.spend(took); err != nil {
		return nil, err
	}
	if data == nil { // rows store this text, so it must never change
		return nil, fmt.Errorf("the projection is written for schema {%s}, and no downcast converts this event from {%s}: "+
			"write the projection for the later version", c.coming.AsPin(pin), c.coming.AsPin(stored))
	}
	converted.Data = data
	return &converted, nil
}

// CheckPins returns an *Error if d pins a version that types lacks, or that its rules can never receive.
func (d *Definition) CheckPins(types *schema.Registry) error {
	for _, typ := range slices.Sorted(maps.Keys(d.Schemas)) {
		path := "schemas." + typ
		if err := types.CheckPin(schema.Version{Type: typ, Number: d.Schemas[typ]}); err != nil {
			return wrong(path, "%v", err)
		}
		pin, _ := types.PinOf(d.Schemas, typ)
		if name := d.UnreachableName(types, pin); name != "" {
			return wrong(path, "in this version the type is not yet named %s, so its rules would never run: state a later version", name)
		}
	}
	return nil
}

// UnreachableName returns a name for which d has rules, but which the type gets only after version pin, or "".
func (d *Definition) UnreachableName(types *schema.Registry, pin schema.Version) string {
	for _, name := range types.Names(pin.Type) {
		if d.Rules(name) && types.Precedes(pin, schema.Version{Type: name}) {
			return name
		}
	}
	return ""
}

// checkPinsOf validates the pins of a new definition. Only a member of the staged release may pin its schemas, because
// they are discarded if it is abandoned. A definition that pins a pending single schema shares its outcome instead; see Borrowed.
func (c *Catalog) checkPinsOf(d *Definition, isMember bool) error {
	if err := d.CheckPins(c.coming); err != nil {
		return event.Refuse("projection %s: %v", d.Name, err)
	}
	if !isMember && !c.Tolerance().Single && d.CheckPins(c.types) != nil {
		return event.RefuseForNow("projection %s is written for %s, which is not active yet", d.Name, c.pending)
	}
	return nil
}

// idleVersions returns a warning for each entry of d.Schemas and d.Readers that has no effect.
func (d *Definition) idleVersions(types *schema.Registry) (warnings []string) {
	for _, typ := range slices.Sorted(maps.Keys(d.Schemas)) {
		if !d.DependsOn(types.Names(typ)) {
			warnings = append(warnings, fmt.Sprintf("schemas.%s: has no effect, because no rule or guard receives that type.", typ))
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(d.Readers)) {
		if !d.DependsOn(types.Names(typ)) {
			warnings = append(warnings, fmt.Sprintf("readers.%s: has no effect, because no rule or guard receives that type.", typ))
			continue
		}
		for _, number := range d.Readers[typ] {
			if err := types.CheckPin(schema.Version{Type: typ, Number: number}); err != nil {
				warnings = append(warnings, fmt.Sprintf("readers.%s: has no effect yet, because %v.", typ, err))
			}
		}
	}
	return warnings
}

// MissingDowncast describes a pinned type whose latest version p cannot receive correctly, or returns "".
func (p *Projection) MissingDowncast(types *schema.Registry) string {
	pins := p.def.pinsByName(types)
	for _, typ := range slices.Sorted(maps.Keys(p.def.Schemas)) {
		pin, isPinned := pins[typ]
		latest := types.Latest(typ)
		fields := p.FieldsUnder(types.Names(typ))
		if !isPinned || !types.Precedes(pin, latest) || fields.IsEmpty() {
			continue
		}
		if r := types.UncorrectedDowncast(fields, pin); r != nil {
			return fmt.Sprintf("projection %s is written for schema {%s}, but {%s: %d} corrects the upcast from that version and no downcast undoes "+
				"the corrected one, so its rows would be wrong: the correction needs a downcast to the oldest version in \"from\"",
				p.def.Name, types.AsPin(pin), r.Type, r.Number)
		}
		if !types.CanDowncast(fields, latest, pin) {
			return fmt.Sprintf("projection %s is written for schema {%s}, and no downcast from {%s} yields the fields that it reads, so such events would stop its rows: "+
				"the later version needs a downcast, or the projection must be written for it", p.def.Name, types.AsPin(pin), types.AsPin(latest))
		}
	}
	return ""
}

// UnitError reports that a client must not decide on a projection's rows, because it uses a version of an event type in which
// their values have another unit.
type UnitError struct {
	Projection   string
	Rows, Client schema.Version
}

func (e *UnitError) Error() string {
	return fmt.Sprintf("the rows of projection %s are computed from schema {%s}, but the client uses {%s}, and an upcast between them changes "+
		"the values: decide from a projection for the client's version, or, if the rows suit both, add \"readers: {%s: [%d]}\" to this one",
		e.Projection, e.Rows, e.Client, e.Client.Type, e.Client.Number)
}

// CheckUnits returns a *UnitError if a client with the given pins must not decide on the live rows of a projection. A
// client without any uses the default versions.
func (c *Catalog) CheckUnits(name string, pins map[string]uint32) error {
	g := c.names[name].live
	if g == nil {
		return nil
	}
	used := pins
	if len(pins) == 0 {
		used = g.Schemas
	}
	for _, typ := range slices.Sorted(maps.Keys(used)) {
		client, isPinned := c.types.PinOf(pins, typ)
		if !isPinned {
			client = c.types.Default(typ)
		}
		rows := g.Receives(typ)
		if client == rows || !g.MayMatchType(typ) || c.types.CheckPin(client) != nil {
			continue
		}
		fields := g.foldReads(rows.Type).fields()
		// Rules from before pins and readers existed may keep the unit of older clients, unless they predate the upcast.
		first, ok := c.types.PinOf(g.firstSchemas, typ)
		if !ok {
			first = schema.Version{Type: c.types.Identity(typ).Original()}
		}
		isUnitKnown := g.IsPinned(typ) || g.firstVersion >= event.ClusterVersionPinnedProjections || !c.types.SameUnits(fields, rows, first)
		if isUnitKnown && !c.types.SameUnits(fields, rows, client) && !g.def.listsReader(c.types, client) {
			return &UnitError{Projection: name, Rows: c.types.AsPin(rows), Client: c.types.AsPin(client)}
		}
	}
	return nil
}

// listsReader reports whether d.Readers has a version with the same units as client.
func (d *Definition) listsReader(types *schema.Registry, client schema.Version) bool {
	for _, name := range types.Names(client.Type) {
		for _, number := range d.Readers[name] {
			listed := types.VersionOf(name, number)
			if types.CheckPin(listed) == nil && types.SameUnits(schema.Fields{All: true}, listed, client) {
				return true
			}
		}
	}
	return false
}
