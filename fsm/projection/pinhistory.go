package projection

import (
	"crypto/sha256"
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Earlier clients and single files offer no schema versions. The catalog therefore remembers which versions a projection's
// replaced definitions received, so that rules which return after a rollback do not silently get other values.

// maxRetired is the number of replaced definitions that the catalog remembers for each projection.
const maxRetired = 64

// retiredRules records the schema versions that a definition received when it was replaced.
type retiredRules struct {
	digest           [sha256.Size]byte
	pins, latest     map[string]uint32 // Definition.Schemas and Generation.Schemas
	replacedPosition uint64            // the position at which its successor was submitted
}

// rulesDigest identifies a definition regardless of its pins, readers and indexes.
func (d *Definition) rulesDigest() [sha256.Size]byte {
	rules := *d
	rules.Schemas = nil
	rules.Readers = nil
	rules.Indexes = nil
	return sha256.Sum256(rules.Canonical())
}

// SameExceptPins reports whether two definitions differ at most in their pins, readers and indexes.
func (d *Definition) SameExceptPins(other *Definition) bool {
	return d.rulesDigest() == other.rulesDigest()
}

// KeepsRules reports whether a projection already has the rules of d, and gives them the schema versions that d would.
func (c *Catalog) KeepsRules(d *Definition) bool {
	current := c.Newest(d.Name)
	if current == nil || !d.SameExceptPins(current.def) {
		return false
	}
	received := func(d *Definition, types *schema.Registry, typ string) schema.Version {
		if pin, ok := c.coming.PinOf(d.Schemas, typ); ok {
			return pin
		}
		return types.Latest(typ)
	}
	return !slices.ContainsFunc(c.coming.Types(), func(typ string) bool {
		return d.dependsOn(c.coming.Names(typ)) && received(d, c.coming, typ) != received(current.def, c.types, typ)
	})
}

// retiredWith returns the value of n.retired once live has replaced n.live.
func (n named) retiredWith(live *Generation) *[]retiredRules {
	if n.live == nil || live == nil || n.live.Defined == live.Defined {
		return n.retired
	}
	all := []retiredRules{{n.live.def.rulesDigest(), n.live.def.Schemas, n.live.Schemas, live.Defined}}
	if n.retired != nil {
		all = append(all, (*n.retired)[:min(len(*n.retired), maxRetired-1)]...)
	}
	return &all
}

// retiredAs returns the records of the replaced definitions with the rules of d, newest first.
func (n named) retiredAs(d *Definition) []retiredRules {
	if n.retired == nil {
		return nil
	}
	digest := d.rulesDigest()
	return slices.DeleteFunc(slices.Clone(*n.retired), func(r retiredRules) bool { return r.digest != digest })
}

// completePins returns d with the pins that follow from those of its client and from the projection's history.
func (c *Catalog) completePins(d *Definition, clientPins map[string]uint32) (*Definition, error) {
	if err := d.checkPins(c.coming); err != nil {
		return nil, err
	}
	sources := PinSources{Types: c.coming, Offered: clientPins, CurrentTypes: c.types}
	current := c.Newest(d.Name)
	if current == nil {
		return sources.Complete(d)
	}
	sources.Current = current.def
	entry := c.names[d.Name]
	history := entry.retiredAs(d)
	entry.retired = entry.retiredWith(current) // the choice must not depend on whether current has finished building
	sources.retired = entry.retiredAs(d)
	d, err := sources.Complete(d)
	if err != nil {
		return nil, err
	}
	var retired *retiredRules
	if len(history) > 0 && history[0].digest != current.def.rulesDigest() {
		retired = &history[0]
	}
	if retired == nil && current.def.Schemas == nil || !c.coming.Upcasting() {
		return d, nil
	}
	return d, c.checkUnpinned(d, current, retired)
}

// checkUnpinned covers the types for which d has no pin from any source. Their rules would receive the latest version, which
// is wrong if they were written for an earlier one. It adds a pin to d if the records agree on one.
func (c *Catalog) checkUnpinned(d *Definition, current *Generation, retired *retiredRules) error {
	types := c.coming
	submitted, err := Compile(d, expr.Newest)
	if err != nil {
		return err
	}
	for _, typ := range submitted.unstatedTypes(types) {
		fields := submitted.fieldsUnder(types.Names(typ))
		latest := types.Latest(typ)
		if retired != nil {
			earlier := retired.version(types, typ)
			switch {
			case types.Between(earlier, latest).Keeps(fields), d.unreachableName(types, earlier) != "":
			case earlier == types.Default(typ): // the rules are back, from a client that still uses their version
				d.setPin(types.AsPin(earlier))
			case !types.SameUnits(fields, earlier, latest):
				return askForVersion(types, earlier, latest, "the projection had these rules before an upcast changed the values that they read")
			}
		} else if pin, ok := current.pins[typ]; ok && !types.SameUnits(fields.Intersect(current.fieldsRead(pin.Type)), pin, latest) {
			return askForVersion(types, pin, latest, "it replaces one that is written for an earlier version with other values")
		}
	}
	return nil
}

// version returns the version of a type, given by its first name, that the rules received.
func (r *retiredRules) version(types *schema.Registry, typ string) schema.Version {
	for _, pins := range []map[string]uint32{r.pins, r.latest} {
		if version, ok := types.PinOf(pins, typ); ok {
			return version
		}
	}
	if types.Registration(typ, 1).Converts() {
		return schema.Version{Type: typ}
	}
	return schema.Version{Type: typ, Number: 1}
}
