package projection

import (
	"cmp"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Expressions compare event.type with strings, so a rename must not change its value behind their back. For the renames
// from event.ClusterVersionReleases on, event.type is the first of these names that exists:
//
//  1. The name for which the definition has rules (see aliases.go).
//  2. The name that its expressions mention.
//  3. The name that match.types lists, or else the name that the type had when the rules were first defined, but none
//     that is later than the pinned version. If a guard reads event.type, only an edit of an expression that reads it counts
//     as defining the rules anew.
//
// Under an edition, a pinned type instead has the name of its pinned version (edition.go).
//
// A definition whose expressions would never see the name that they mention is refused.

// shownNames returns the value of event.type for each name of a renamed type where it differs from p.Listed.
func (p *Projection) shownNames(types *schema.Registry) map[string]string {
	shown := map[string]string{}
	for _, names := range types.Aliases() {
		first := slices.IndexFunc(names[1:], func(name string) bool {
			return types.Renaming(name).Version >= event.ClusterVersionReleases
		})
		if first < 0 || slices.ContainsFunc(names, p.def.Rules) || !p.MayMatchType(names[0]) {
			continue
		}
		readers := p.typeReaders(p.code().others) // only here, because it compiles a replayed definition
		if len(readers) == 0 {
			return shown
		}
		isMentioned := func(name string) bool {
			return slices.ContainsFunc(readers, func(r *program) bool { return r.mentions(name) })
		}
		names = names[first:]
		for i, name := range names {
			shownName := p.nameWhenWritten(names)
			if slices.ContainsFunc(names, isMentioned) {
				shownName = nearestMentioned(types, names, i, isMentioned)
			}
			if shownName != p.Listed(name) {
				shown[name] = shownName
			}
		}
	}
	return shown
}

// nameWhenWritten returns the latest of a type's names that any expression mentions, because a row may store event.type for
// a later comparison. Otherwise it returns the latest name that the definition's author can have known.
func (p *Projection) nameWhenWritten(names []string) string {
	expressions := p.programs(p.code().others)
	for _, r := range p.code().rules {
		expressions = append(expressions, p.programs(r)...)
	}
	for _, name := range slices.Backward(names) {
		if slices.ContainsFunc(expressions, func(expression *program) bool { return expression.mentions(name) }) {
			return name
		}
	}
	known := names[0]
	for _, name := range names[1:] {
		if p.def.pinsBefore(p.types, name) {
			break
		}
		if p.written.Renaming(name) != nil || slices.Contains(p.def.Match.Types, name) {
			known = name
		}
	}
	return p.Listed(known)
}

// nearestMentioned returns the latest mentioned name whose data has the format of names[i], or else names[i]. It does not
// cross a rename that converts the data, because an expression may use the name to tell the two formats apart.
func nearestMentioned(types *schema.Registry, names []string, i int, isMentioned func(string) bool) string {
	from, to := i, i
	for from > 0 && types.Renaming(names[from]).KeepsData() {
		from--
	}
	for to+1 < len(names) && types.Renaming(names[to+1]).KeepsData() {
		to++
	}
	for _, name := range slices.Backward(names[from : to+1]) {
		if isMentioned(name) {
			return name
		}
	}
	return names[i]
}

// NameOf returns the value of event.type for an event of a type.
func (p *Projection) NameOf(typ string) string { return cmp.Or(p.shown[typ], p.Listed(typ)) }

// nameFor sets event.type for p. Projections share an Input, so each must set it.
func (in *Input) nameFor(p *Projection) {
	in.members[expr.EventType] = expr.TextOf(p.NameOf(in.event.Type))
}

// typeReaders returns the expressions that read event.type for events with the given rules.
func (p *Projection) typeReaders(r *rules) []*program {
	return slices.DeleteFunc(p.programs(r), func(expression *program) bool { return !expression.Reads("event", "type") })
}

// hasTypeGuardsOf reports whether p and other have the same TypeGuards. It compiles them only if their guards differ.
func (p *Projection) hasTypeGuardsOf(other *Projection) bool {
	return slices.Equal(p.def.Guards["*"], other.def.Guards["*"]) || slices.Equal(p.TypeGuards(), other.TypeGuards())
}

// keepsGuardedNames reports whether a guard of next reads event.type, and all expressions that read it are those of live, which
// may be nil. A later name would then silently change what that guard rejects. It compiles them only if a type has been renamed.
func (c *Catalog) keepsGuardedNames(live, next *Generation) bool {
	if live == nil || next.Version < event.ClusterVersionGuardedNames || len(next.def.Guards["*"]) == 0 || len(c.coming.Aliases()) == 0 {
		return false
	}
	readers := func(g *Generation) []*program { return g.typeReaders(g.code().others) }
	sameSource := func(a, b *program) bool { return a.Source() == b.Source() }
	return len(next.TypeGuards()) > 0 && slices.EqualFunc(readers(next), readers(live), sameSource)
}

// TypeGuards returns the rules of the guards for all types that read event.type.
func (p *Projection) TypeGuards() (rules []string) {
	for _, g := range p.code().others.guards {
		if g.holds.Reads("event", "type") {
			rules = append(rules, g.Rule)
		}
	}
	return rules
}

func (p *program) mentions(name string) bool { return slices.Contains(p.Constants(), any(name)) }

// deadName describes an expression that mentions a renamed type only under a name that event.type never has, or returns
// "". It ignores the renames from before the cluster version since.
func (p *Projection) deadName(types *schema.Registry, since uint32) string {
	for _, old := range types.Types() {
		current := types.Current(old)
		if current == old || !p.MayMatchType(old) || types.Registration(old, types.Newest(old)).Version < since {
			continue
		}
		received := current
		if pin, ok := p.pins[old]; ok {
			received = pin.Type
		}
		shownName := p.NameOf(received)
		for _, r := range p.typeReaders(p.rulesOf(received)) {
			for _, name := range []string{old, current} {
				if r.mentions(name) && !r.mentions(shownName) {
					return fmt.Sprintf("mentions type %s in %s, but event.type is %s for those events: use that name there", name, r.path, shownName)
				}
			}
		}
	}
	return ""
}
