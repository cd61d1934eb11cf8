package projection

import (
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// A projection that lists one name of a renamed event type also selects the other names. An event with a name that the
// definition omits is applied as if it had the listed name, so the rename leaves the rows unchanged. The exception is a
// rename that converts the data: rules for the old name were not written for the result, so Catalog.Decide requires
// rules for the new name, or a pin of an earlier version.
// Likewise, an event that no upcast converts fails instead of reaching the rules for that name.
//
// For example, after Bought is renamed to Ordered with the same data, a rule for Bought also receives Ordered events.
// Ordered is then an alias, and Bought is its listed name.
//
// A rename that adds an alias rebuilds the projection, unless that pins the type.

// aliases returns the filter of d extended to all names of its types, and the listed name for each omitted one.
func (d *Definition) aliases(types *schema.Registry) (match Match, listed map[string]string) {
	match = d.Match
	listed = map[string]string{}
	inMatch := func(name string) bool { return slices.Contains(d.Match.Types, name) }
	for _, names := range types.Aliases() {
		if slices.ContainsFunc(names, inMatch) {
			extended := slices.Concat(match.Types, names)
			slices.Sort(extended)
			match.Types = slices.Compact(extended)
		}
		isListed := inMatch
		if slices.ContainsFunc(names, d.Rules) {
			isListed = d.Rules
		}
		older := "" // the latest listed name, unless a rename has converted the data since
		for i, name := range names {
			if isListed(name) {
				older = name
			} else if older != "" && (types.Renaming(name).KeepsData() || d.pinsBefore(types, name)) {
				listed[name] = older
			} else {
				older = ""
				// Events that no upcast converts keep their old name.
				if newer := slices.IndexFunc(names[i:], isListed); newer >= 0 {
					listed[name] = names[i+newer]
				}
			}
		}
	}
	return match, listed
}

// withAliases returns a definition that spells out the aliases of d.
func (d *Definition) withAliases(types *schema.Registry) *Definition {
	full := *d
	match, listed := d.aliases(types)
	full.Match = match
	full.Guards = aliased(d.Guards, listed)
	full.When = aliased(d.When, listed)
	full.Ends = aliased(d.Ends, listed)
	full.Parts = aliased(d.Parts, listed)
	return &full
}

// aliased returns byType with an entry for each alias. It does not modify byType.
func aliased[V any](byType map[string]V, listed map[string]string) map[string]V {
	if len(listed) == 0 {
		return byType
	}
	all := maps.Clone(byType)
	for alias, name := range listed {
		if v, ok := byType[name]; ok {
			all[alias] = v
		}
	}
	return all
}

// WithAliases returns p as a generation that is defined now would run it.
func (c *Catalog) WithAliases(p *Projection) *Projection {
	match, listed := p.def.aliases(c.coming)
	next := *p
	next.match = match
	next.listed = listed
	next.types = c.coming
	next.pins = p.def.pinsByName(c.coming)
	if p.written == nil {
		next.written = c.coming
		if same := c.names[p.def.Name].withSameRows(p.def); same != nil {
			next.written = same.written
		}
	}

	next.shown = next.shownNames(c.coming)
	next.showPinnedNames()
	next.former = map[string]bool{}
	next.wasOther = map[string]bool{}
	for alias, name := range listed {
		names := c.coming.Names(name)
		for i := slices.Index(names, name); i > slices.Index(names, alias); i-- {
			next.former[alias] = next.former[alias] || !c.coming.Renaming(names[i]).KeepsData()
		}
		if next.IsFormerName(alias) && c.coming.Renaming(name).Version >= event.ClusterVersionReleases {
			next.wasOther[alias] = p.code().others.folds() && p.def.Match.mayMatchType(alias)
		}
	}
	return &next
}

// LacksAliases reports whether the pending schema gives the named projection an alias for which it must be rebuilt. The new
// name of a pinned type does not count: no event has it yet, and the rules continue to receive the earlier name.
func (c *Catalog) LacksAliases(name string) bool {
	lacks := func(g *Generation) bool {
		if g == nil {
			return false
		}
		match, listed := g.def.aliases(c.coming)
		isExempt := func(alias string) bool {
			isSelected := slices.Contains(g.match.Types, alias)
			return c.Awaits(alias) != nil && g.def.pinsBefore(c.coming, alias) && !isSelected
		}
		match.Types = slices.DeleteFunc(slices.Clone(match.Types), isExempt)
		maps.DeleteFunc(listed, func(alias, _ string) bool { return isExempt(alias) })
		return !slices.Equal(match.Types, g.match.Types) || !maps.Equal(listed, g.listed)
	}
	return lacks(c.names[name].live) || lacks(c.names[name].next)
}

// Listed returns the name under which the definition refers to a type.
func (p *Projection) Listed(typ string) string {
	if name, ok := p.listed[typ]; ok {
		return name
	}
	return typ
}

// IsFormerName reports whether the definition lists typ only under a later name.
func (p *Projection) IsFormerName(typ string) bool {
	_, former := p.former[typ]
	return former
}

// WasOther reports whether the "*" rules applied to typ until a rename gave it a name that the definition lists. It is false
// for renames from before event.ClusterVersionReleases.
func (p *Projection) WasOther(typ string) bool { return p.wasOther[typ] }

// Warnings returns those of the definition of g, and one for each place where it lacks a name of a renamed type. That is
// possible only for renames from earlier cluster versions.
func (c *Catalog) Warnings(g *Generation) []string {
	d := g.def
	types := c.coming
	if g.Live > 0 {
		types = c.types
	}
	warnings := append(d.Warnings(), d.idleVersions(types)...)
	if why := g.deadName(types, 0); why != "" {
		warnings = append(warnings, "The definition "+why+".")
	}
	if why := g.MissingDowncast(types); why != "" {
		warnings = append(warnings, "The "+why+".")
	}
	match, _ := d.aliases(c.coming)
	for _, typ := range d.Match.Types {
		for _, name := range c.coming.Names(typ) {
			if !match.mayMatchType(name) {
				warnings = append(warnings, fmt.Sprintf("match.types: lists %s, but skips the events stored under its other name %s: list both.", typ, name))
			}
		}
	}
	return warnings
}
