package projection

import (
	"crypto/sha256"
	"maps"
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// A submitted definition need not state its pins. This file completes them before the definition is proposed, from the
// versions of its folder or client and from those that the projection has recorded. Where these contradict each other, the
// author must state the version. Apply sees only the result.

// PinSources holds what is known about the schema versions of a submitted definition.
type PinSources struct {
	Types *schema.Registry // includes the schemas that are released together with the definition
	// Offered holds the latest versions in the definition's folder if FromFolder is set, and otherwise its client's pins.
	Offered    map[string]uint32
	FromFolder bool

	Current      *Definition      // the definition that is replaced, or nil
	CurrentTypes *schema.Registry // the schemas whose latest versions Current receives for the types that it does not pin
}

// typeChoice is the input for choosing the pin of one event type.
type typeChoice struct {
	offered   schema.Version
	isOffered bool
	current   schema.Version // the version that the replaced definition receives
	wasPinned bool
	sameRules bool          // the replaced definition has the same expressions for the type
	fields    schema.Fields // the fields that the submitted rules read
}

// Complete returns d with the pins that follow from s. The error is an *Error.
func (s *PinSources) Complete(d *Definition) (*Definition, error) {
	choices, err := s.choices(d)
	if err != nil || len(choices) == 0 {
		return d, err
	}
	// An author who has rewritten the rules for one converted type has written the whole definition for the offered versions.
	isRewritten := slices.ContainsFunc(choices, func(c typeChoice) bool {
		return !c.sameRules && c.isOffered && !s.Types.SameUnits(c.fields, c.offered, c.current)
	})

	completed := *d
	completed.Schemas = maps.Clone(d.Schemas)
	for _, c := range choices {
		pin := c.offered
		switch {
		case !c.isOffered && c.sameRules && c.wasPinned:
			pin = c.current
		case !c.isOffered:
			continue
		case c.sameRules && !c.wasPinned && !s.FromFolder && s.Types.Precedes(c.offered, c.current):
			continue // before projections had pins, clients wrote them for the latest version, whatever their own
		case c.sameRules && !isRewritten:
			if pin, err = s.pinOfSameRules(c); err != nil {
				return nil, err
			}
		}
		if d.unreachableName(s.Types, pin) == "" {
			completed.setPin(s.Types.AsPin(pin))
		}
	}
	return ParseDefinition(d.Name, completed.Canonical()) // checks the size again
}

// choices returns an entry for each type that d depends on without stating a version.
func (s *PinSources) choices(d *Definition) (all []typeChoice, err error) {
	if len(s.Offered) == 0 && (s.Current == nil || s.Current.Schemas == nil) {
		return nil, nil
	}
	submitted, err := Compile(d, expr.Newest)
	if err != nil {
		return nil, err
	}
	for _, typ := range submitted.unstatedTypes(s.Types) {
		names := s.Types.Names(typ)
		c := typeChoice{fields: submitted.fieldsUnder(names)}
		c.offered, c.isOffered = s.Types.PinOf(s.Offered, typ)
		c.isOffered = c.isOffered && s.Types.CheckPin(c.offered) == nil
		c.current = c.offered
		if s.Current != nil && s.Current.dependsOn(names) {
			c.sameRules = slices.EqualFunc(d.expressionsFor(names), s.Current.expressionsFor(names), isSameExpression)
			c.current, c.wasPinned = s.Types.PinOf(s.Current.Schemas, typ)
			if !c.wasPinned {
				c.current = s.CurrentTypes.Latest(typ)
			}
			// Rules that have moved to a new name were written for a version with that name.
			c.sameRules = c.sameRules && (!c.isOffered || d.unreachableName(s.Types, c.current) == "" || !s.Types.SameUnits(c.fields, c.offered, c.current))
		}
		all = append(all, c)
	}
	return all, nil
}

// pinOfSameRules chooses between the current and the offered version for rules that are submitted unchanged.
func (s *PinSources) pinOfSameRules(c typeChoice) (schema.Version, error) {
	types := s.Types
	forward := types.Between(c.current, c.offered)
	backward := types.Between(c.offered, c.current)
	isEquivalent := forward.Keeps(c.fields) && backward.Keeps(c.fields) && !types.ReplacesUpcast(c.current, c.offered)
	switch {
	case isEquivalent && c.wasPinned:
		return c.current, nil // this avoids a rebuild
	case !types.Precedes(c.current, c.offered), forward.Keeps(c.fields):
		return c.offered, nil
	case !forward.Lacks(c.fields):
		return schema.Version{}, askForVersion(types, c.current, c.offered, "the rules are unchanged, but the new version changes the values that they read")
	case types.CanDowncast(c.fields, c.offered, c.current):
		return c.current, nil // the rules read a field that the offered version does not have
	}
	return c.offered, nil
}

func askForVersion(types *schema.Registry, earlier, later schema.Version, reason string) error {
	return wrong("schemas", "which version are the rules for type %s written for? The definition does not say, and %s. Add \"schemas: {%s}\" to "+
		"keep the earlier meaning of its rows and guards, or \"schemas: {%s}\" to give the rules the new values",
		later.Type, reason, types.AsPin(earlier), types.AsPin(later))
}

// unstatedTypes returns the first name of each type with schemas whose version matters to p, and that p does not pin.
func (p *Projection) unstatedTypes(types *schema.Registry) (all []string) {
	for _, typ := range types.Types() {
		names := types.Names(typ)
		_, isStated := types.PinOf(p.def.Schemas, typ)
		if names[0] != typ || isStated || !p.def.dependsOn(names) {
			continue
		}
		if slices.ContainsFunc(names, p.def.Rules) || !p.fieldsUnder(names).IsEmpty() {
			all = append(all, typ)
		}
	}
	return all
}

// fieldsUnder returns the data fields that p reads from the type with the given names.
func (p *Projection) fieldsUnder(names []string) schema.Fields {
	return p.fieldsRead(p.def.ruleName(names))
}

// ruleName returns the latest of a type's names for which d has rules, or "*".
func (d *Definition) ruleName(names []string) string {
	for _, name := range slices.Backward(names) {
		if d.Rules(name) {
			return name
		}
	}
	return "*"
}

// dependsOn reports whether d has a rule or a guard that applies to the type with the given names.
func (d *Definition) dependsOn(names []string) bool {
	return slices.ContainsFunc(names, d.Match.mayMatchType) && len(d.expressionsFor(names)) > 1
}

// expressionsFor returns the key, followed by the rules and guards for the type with the given names.
func (d *Definition) expressionsFor(names []string) []string {
	name := d.ruleName(names)
	all := []string{d.Key}
	for _, rules := range d.byType() {
		if source, ok := rules[name]; ok {
			all = append(all, source)
		} else if source, ok := rules["*"]; ok {
			all = append(all, source)
		}
	}
	for _, guard := range slices.Concat(d.Guards[name], d.Guards["*"]) {
		all = append(all, guard.Rule)
	}
	return all
}

func isSameExpression(a, b string) bool { return a == b || expr.Equivalent(a, b) }

// maxRetired is the number of replaced definitions that the catalog remembers for each projection.
const maxRetired = 64

// retiredRules records the schema versions that a definition received when it was replaced.
type retiredRules struct {
	digest       [sha256.Size]byte
	pins, latest map[string]uint32 // Definition.Schemas and Generation.Schemas
}

// rulesDigest identifies a definition regardless of its pins, readers and indexes.
func (d *Definition) rulesDigest() [sha256.Size]byte {
	rules := *d
	rules.Schemas = nil
	rules.Readers = nil
	rules.Indexes = nil
	return sha256.Sum256(rules.Canonical())
}

// retiredWith returns the value of n.retired once live has replaced n.live.
func (n named) retiredWith(live *Generation) *[]retiredRules {
	if n.live == nil || live == nil || n.live.Defined == live.Defined {
		return n.retired
	}
	all := []retiredRules{{n.live.def.rulesDigest(), n.live.def.Schemas, n.live.Schemas}}
	if n.retired != nil {
		all = append(all, (*n.retired)[:min(len(*n.retired), maxRetired-1)]...)
	}
	return &all
}

// retiredAs returns the latest record of a replaced definition with the rules of d, or nil.
func (n named) retiredAs(d *Definition) *retiredRules {
	digest := d.rulesDigest()
	if n.retired == nil || n.newest().def.rulesDigest() == digest {
		return nil
	}
	for i := range *n.retired {
		if rules := &(*n.retired)[i]; rules.digest == digest {
			return rules
		}
	}
	return nil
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
	d, err := sources.Complete(d)
	if err != nil {
		return nil, err
	}
	retired := c.names[d.Name].retiredAs(d)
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
