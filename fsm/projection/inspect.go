package projection

import (
	"maps"
	"slices"

	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// This file describes a definition to the checks that run before it is proposed. Apply depends on none of their conclusions.

// Expressions are the rules and guards that run for one event type.
type Expressions struct {
	When, Ends *expr.Program // nil if there is no such rule
	GuardRules []string      // the source of each guard
}

// RuleTypes returns the types that have rules or guards of their own, sorted.
func (p *Projection) RuleTypes() []string { return slices.Sorted(maps.Keys(p.code().rules)) }

// ExpressionsOf returns the expressions for a type, which may be "*".
func (p *Projection) ExpressionsOf(typ string) (x Expressions) {
	r := p.rulesOf(typ)
	if r.when != nil {
		x.When = r.when.Program
	}
	if r.ends != nil {
		x.Ends = r.ends.Program
	}
	for _, g := range r.guards {
		x.GuardRules = append(x.GuardRules, g.Rule)
	}
	return x
}

// ReadsAllOf reports whether p reads every payload field that other reads from the type with the given names.
func (p *Projection) ReadsAllOf(other *Projection, names []string) bool {
	return p.reads(p.rulesOf(p.def.RuleName(names))).covers(other.reads(other.rulesOf(other.def.RuleName(names))))
}

// GuardedFields returns the data fields on which the guards for a type depend, apart from the key.
func (p *Projection) GuardedFields(typ string) schema.Fields {
	r := p.rulesOf(typ)
	if len(r.guards) == 0 {
		return schema.Fields{}
	}
	guarding := &rules{guards: r.guards, parts: r.parts}
	return p.readsBy(guarding.programs(), guarding).fields()
}

// UnstatedTypes returns the first name of each type with schemas whose version matters to p, and that p does not pin.
func (p *Projection) UnstatedTypes(types *schema.Registry) (all []string) {
	for _, typ := range types.Types() {
		names := types.Names(typ)
		_, isStated := types.PinOf(p.def.Schemas, typ)
		if names[0] != typ || isStated || !p.def.DependsOn(names) {
			continue
		}
		readsName := len(p.typeReaders(p.code().others)) > 0
		if readsName || slices.ContainsFunc(names, p.def.Rules) || !p.FieldsUnder(names).IsEmpty() {
			all = append(all, typ)
		}
	}
	return all
}

// FieldsUnder returns the data fields that p reads from the type with the given names.
func (p *Projection) FieldsUnder(names []string) schema.Fields {
	return p.FieldsRead(p.def.RuleName(names))
}

// RuleName returns the latest of a type's names for which d has rules, or "*".
func (d *Definition) RuleName(names []string) string {
	for _, name := range slices.Backward(names) {
		if d.Rules(name) {
			return name
		}
	}
	return "*"
}

// DependsOn reports whether d has a rule or a guard that applies to the type with the given names.
func (d *Definition) DependsOn(names []string) bool {
	return slices.ContainsFunc(names, d.Match.mayMatchType) && len(d.ExpressionsFor(names)) > 1
}

// ExpressionsFor returns the key, followed by the rules and guards for the type with the given names.
func (d *Definition) ExpressionsFor(names []string) []string {
	name := d.RuleName(names)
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
