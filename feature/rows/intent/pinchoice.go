package intent

import (
	"fmt"
	"maps"
	"slices"

	"cairn/fsm/projection"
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

	Current      *projection.Definition // the definition that is replaced, or nil
	CurrentTypes *schema.Registry       // the schemas whose latest versions Current receives for the types that it does not pin

	retired []projection.RetiredRules // the earlier definitions of the projection that had the submitted rules, newest first
}

// typeChoice is the input for choosing the pin of one event type.
type typeChoice struct {
	offered   schema.Version
	isOffered bool
	fields    schema.Fields // the fields that the submitted rules and guards read
	guarded   schema.Fields // the fields that the guards read

	// The remaining fields are set only if the replaced definition depends on the type too.
	replaces      bool
	current       schema.Version // the version that it receives
	currentFields schema.Fields  // the fields that it reads
	wasPinned     bool
	sameRules     bool // it has the same expressions for the type
	sameGuards    bool
	readsNoMore   bool // it reads all of fields too
}

// Complete returns d with the pins that follow from s. The error is an *projection.Error.
func (s *PinSources) Complete(d *projection.Definition) (*projection.Definition, error) {
	choices, err := s.choices(d)
	if err != nil || len(choices) == 0 {
		return d, err
	}
	isRewritten := s.isRewritten(choices)
	completed := *d
	completed.Schemas = maps.Clone(d.Schemas)
	for _, c := range choices {
		pin, ok := c.offered, true
		switch {
		case !c.isOffered:
			pin, ok = c.current, c.sameRules && c.wasPinned
		case !c.replaces || c.offered == c.current:
		case s.Types.Precedes(c.offered, c.current):
			pin, ok, err = s.pinForRollback(c)
		case d.UnreachableName(s.Types, c.current) != "" && s.Types.SameUnits(c.fields, c.offered, c.current):
			// The rules have moved to the type's new name.
		default:
			pin, err = s.pinForUpgrade(c, isRewritten)
		}
		if err != nil {
			return nil, err
		}
		if ok && d.UnreachableName(s.Types, pin) == "" {
			completed.SetPin(s.Types.AsPin(pin))
		}
	}
	return projection.ParseDefinition(d.Name, completed.Canonical()) // checks the size again
}

// choices returns an entry for each type that d depends on without stating a version.
func (s *PinSources) choices(d *projection.Definition) (all []typeChoice, err error) {
	if len(s.Offered) == 0 && (s.Current == nil || s.Current.Schemas == nil) {
		return nil, nil
	}
	submitted, err := projection.Compile(d, expr.Newest)
	if err != nil {
		return nil, err
	}
	var replaced *projection.Projection
	if s.Current != nil {
		replaced, _ = projection.Compile(s.Current, expr.Newest) // rules that need an older engine must have been rewritten
	}

	for _, typ := range submitted.UnstatedTypes(s.Types) {
		names := s.Types.Names(typ)
		ruleName := d.RuleName(names)
		c := typeChoice{fields: submitted.FieldsUnder(names), guarded: submitted.GuardedFields(ruleName)}
		c.offered, c.isOffered = s.Types.PinOf(s.Offered, typ)
		c.replaces = replaced != nil && s.Current.DependsOn(names)
		if c.replaces {
			old := replaced.ExpressionsOf(s.Current.RuleName(names))
			c.sameRules = slices.EqualFunc(d.ExpressionsFor(names), s.Current.ExpressionsFor(names), isSameExpression)
			c.sameGuards = slices.EqualFunc(submitted.ExpressionsOf(ruleName).GuardRules, old.GuardRules, isSameExpression)
			c.currentFields = replaced.FieldsUnder(names)
			c.readsNoMore = replaced.ReadsAllOf(submitted, names)
			c.current, c.wasPinned = s.Types.PinOf(s.Current.Schemas, typ)
			if !c.wasPinned {
				c.current = s.CurrentTypes.Latest(typ)
			}
		}

		// Rows without a pin are rebuilt once the version exists, but new guards would misjudge appends until then.
		if missing := s.Types.CheckPin(c.offered); missing != nil {
			if c.replaces && !c.sameGuards && !c.guarded.IsEmpty() {
				return nil, wrong("schemas", "the client pins {%s}, but %v: register that version before the projection, or state another in \"schemas\"", c.offered, missing)
			}
			c.isOffered = false
		}
		all = append(all, c)
	}
	return all, nil
}

// isRewritten reports whether the author has edited the expressions whose values the offered versions change. If some of
// them are guards, only those count.
func (s *PinSources) isRewritten(choices []typeChoice) bool {
	var editsRules, affectsGuards, editsGuards bool
	for _, c := range choices {
		if !c.isOffered || !c.replaces || s.Types.SameUnits(c.fields, c.offered, c.current) {
			continue
		}
		editsRules = editsRules || !c.sameRules
		editsGuards = editsGuards || !c.sameGuards
		affectsGuards = affectsGuards || !s.Types.SameUnits(c.guarded, c.offered, c.current)
	}
	return editsGuards || editsRules && !affectsGuards
}

// isEquivalent reports whether the rules read the same from the current and from the offered version.
func (s *PinSources) isEquivalent(c typeChoice) bool {
	return s.Types.Between(c.current, c.offered).Keeps(c.fields) && s.Types.Between(c.offered, c.current).Keeps(c.fields)
}

// pinForUpgrade chooses between the current version and a later one.
func (s *PinSources) pinForUpgrade(c typeChoice, isRewritten bool) (schema.Version, error) {
	types := s.Types
	forward := types.Between(c.current, c.offered)
	sameUnits := types.SameUnits(c.fields, c.offered, c.current)
	isUnaffected := s.isEquivalent(c) && !types.ReplacesUpcast(c.current, c.offered, 0)
	// The rules still read a field that only the current version has. Without a downcast, that version is no option for
	// rules that also handle the offered one.
	needsOffered := (isRewritten || adds(forward, c.fields)) && !types.CanDowncast(c.fields, c.offered, c.current)
	needsCurrent := lacks(forward, c.fields) && c.readsNoMore && !needsOffered
	switch {
	case c.sameRules && c.wasPinned && isUnaffected:
		return c.current, nil // this avoids a rebuild
	case needsCurrent && (sameUnits || c.sameRules && !isRewritten):
		return c.current, nil
	case needsCurrent:
		return c.current, askForVersion(types, c.current, c.offered, "the edited rules read a field that the new version does not have")
	case forward.Keeps(c.fields), isRewritten, sameUnits && !c.sameRules, lacks(forward, c.fields) && needsOffered:
		return c.offered, nil
	}
	return c.current, askForVersion(types, c.current, c.offered, "the new version changes values that unchanged rules or guards read")
}

// pinForRollback chooses between the current version and an earlier one. ok is false if the type gets no pin.
//
// Before projections had pins, a client wrote them for the latest version, whatever its own. Its pin is therefore not enough
// to give rules an earlier version than they have ever had. Nor is a folder's version, because the later one may have been
// registered outside that folder.
func (s *PinSources) pinForRollback(c typeChoice) (pin schema.Version, ok bool, err error) {
	types := s.Types
	switch {
	case c.sameRules && c.wasPinned && s.isEquivalent(c):
		return c.current, true, nil // this avoids a rebuild, and keeps corrected upcasts
	case s.FromFolder && !c.wasPinned && s.mayNeedCurrent(c):
		return pin, false, askForVersion(types, c.offered, c.current, "it replaces one that receives a later version than its folder has")
	case s.FromFolder || s.hadOffered(c):
	case c.sameRules:
		return c.current, c.wasPinned, nil
	case !c.wasPinned && s.mayNeedCurrent(c):
		return pin, false, askForVersion(types, c.offered, c.current, "it replaces one that receives other values than its client")
	}
	return c.offered, true, nil
}

// hadOffered reports whether the submitted rules once received the values of the offered version. Rules follow the latest
// version for as long as they have no pin, so only their last use without one counts.
func (s *PinSources) hadOffered(c typeChoice) bool {
	typ := s.Types.Identity(c.offered.Type).Original()
	for _, r := range s.retired {
		if !c.wasPinned && r.Digest == s.Current.RulesDigest() {
			return false
		}
		if s.Types.Between(versionOf(&r, s.Types, typ), c.offered).Keeps(c.fields) {
			return true
		}
		if _, isPinned := s.Types.PinOf(r.Pins, typ); !isPinned {
			return false
		}
	}
	return false
}

// mayNeedCurrent reports whether the rules read something from the current version that the earlier, offered one may not give
// them, such as a new field, another unit, a default or the result of a corrected upcast.
func (s *PinSources) mayNeedCurrent(c typeChoice) bool {
	forward := s.Types.Between(c.offered, c.current)
	if adds(forward, c.fields) || !s.Types.SameUnits(c.fields, c.current, c.offered) {
		return true
	}

	// The rules cannot need the current version for a field that it does not have. If the upcast merely omits a field that is
	// in use, events that were appended in the current version may still have it.
	backward := s.Types.Between(c.current, c.offered)
	isInUse := func(name string) bool { return c.currentFields.All || slices.Contains(c.currentFields.Names, name) }
	returnsToOldName := slices.ContainsFunc(c.fields.Names, func(name string) bool { return moves(forward, name) && !isInUse(name) })
	c.fields.Names = slices.DeleteFunc(slices.Clone(c.fields.Names), func(name string) bool {
		wouldBeLost := isInUse(name) && !moves(forward, name) && overrides(backward, name)
		return lacks(forward, schema.Fields{Names: []string{name}}) && !wouldBeLost
	})

	// A repaired upcast matters even if no field is left, because its failure stops rules that read no data too.
	return !returnsToOldName && !s.isEquivalent(c) || replacesUpcastOf(s.Types, c.fields, c.offered, c.current)
}

func askForVersion(types *schema.Registry, earlier, later schema.Version, reason string) error {
	return wrong("schemas", "which version are the rules for type %s written for? The definition does not say, and %s. Add \"schemas: {%s}\" to "+
		"keep the earlier meaning of its rows and guards, or \"schemas: {%s}\" to give the rules the new values",
		later.Type, reason, types.AsPin(earlier), types.AsPin(later))
}

func isSameExpression(a, b string) bool { return a == b || expr.Equivalent(a, b) }

func wrong(path, format string, args ...any) error {
	return &schema.Error{Path: path, Message: fmt.Sprintf(format, args...)}
}
