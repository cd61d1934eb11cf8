package intent

import (
	"slices"

	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Pin returns a submitted definition with the pins that it does not state; see pinchoice.go. The error is an *projection.Error.
func Pin(c *projection.Catalog, name string, body []byte, clientPins map[string]uint32) ([]byte, error) {
	d, err := projection.ParseDefinition(name, body)
	if err != nil {
		return nil, err
	}
	if d, err = completePins(c, d, clientPins); err != nil {
		return nil, err
	}
	if current := c.Newest(name); current != nil && current.Definition().Edition > 0 && KeepsRules(c, d) {
		repinned := *d
		repinned.Schemas = current.Definition().Schemas // they select the same versions
		if repinned.LacksOnlyEdition(current.Definition()) {
			d = current.Definition()
		}
	}
	return d.Canonical(), nil
}

// KeepsRules reports whether a projection already has the rules of d, and gives them the schema versions that d would.
func KeepsRules(c *projection.Catalog, d *projection.Definition) bool {
	current := c.Newest(d.Name)
	if current == nil || !d.SameExceptPins(current.Definition()) {
		return false
	}
	received := func(d *projection.Definition, types *schema.Registry, typ string) schema.Version {
		if pin, ok := c.Coming().PinOf(d.Schemas, typ); ok {
			return pin
		}
		return types.Latest(typ)
	}
	return !slices.ContainsFunc(c.Coming().Types(), func(typ string) bool {
		return d.DependsOn(c.Coming().Names(typ)) && received(d, c.Coming(), typ) != received(current.Definition(), c.Types(), typ)
	})
}

// completePins returns d with the pins that follow from those of its client and from the projection's history.
func completePins(c *projection.Catalog, d *projection.Definition, clientPins map[string]uint32) (*projection.Definition, error) {
	if err := d.CheckPins(c.Coming()); err != nil || d.Edition > 0 {
		return d, err
	}
	sources := PinSources{Types: c.Coming(), Offered: clientPins, CurrentTypes: c.Types()}
	current := c.Newest(d.Name)
	if current == nil {
		return sources.Complete(d)
	}
	sources.Current = current.Definition()
	history := c.Retired(d, false /* withNewest */)
	sources.retired = c.Retired(d, true /* withNewest */) // the choice must not depend on whether current has finished building
	d, err := sources.Complete(d)
	if err != nil {
		return nil, err
	}
	var retired *projection.RetiredRules
	if len(history) > 0 && history[0].Digest != current.Definition().RulesDigest() {
		retired = &history[0]
	}
	if retired == nil && current.Definition().Schemas == nil || !c.Coming().Upcasting() {
		return d, nil
	}
	return d, checkUnpinned(c, d, current, retired)
}

// checkUnpinned covers the types for which d has no pin from any source. Their rules would receive the latest version, which
// is wrong if they were written for an earlier one. It adds a pin to d if the records agree on one.
func checkUnpinned(c *projection.Catalog, d *projection.Definition, current *projection.Generation, retired *projection.RetiredRules) error {
	types := c.Coming()
	submitted, err := projection.Compile(d, expr.Newest)
	if err != nil {
		return err
	}
	for _, typ := range submitted.UnstatedTypes(types) {
		fields := submitted.FieldsUnder(types.Names(typ))
		latest := types.Latest(typ)
		if retired != nil {
			earlier := versionOf(retired, types, typ)
			switch {
			case types.Between(earlier, latest).Keeps(fields), d.UnreachableName(types, earlier) != "":
			case earlier == types.Default(typ): // the rules are back, from a client that still uses their version
				d.SetPin(types.AsPin(earlier))
			case !types.SameUnits(fields, earlier, latest):
				return askForVersion(types, earlier, latest, "the projection had these rules before an upcast changed the values that they read")
			}
		} else if pin := current.Receives(typ); current.IsPinned(typ) && !types.SameUnits(fields.Intersect(current.FieldsRead(pin.Type)), pin, latest) {
			return askForVersion(types, pin, latest, "it replaces one that is written for an earlier version with other values")
		}
	}
	return nil
}

// versionOf returns the version of a type, given by its first name, that the rules received.
func versionOf(r *projection.RetiredRules, types *schema.Registry, typ string) schema.Version {
	for _, pins := range []map[string]uint32{r.Pins, r.Latest} {
		if version, ok := types.PinOf(pins, typ); ok {
			return version
		}
	}
	if types.Registration(typ, 1).Converts() {
		return schema.Version{Type: typ}
	}
	return schema.Version{Type: typ, Number: 1}
}
