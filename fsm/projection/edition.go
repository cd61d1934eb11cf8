package projection

import (
	"bytes"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// A definition with an edition means the same on every cluster: nodes add no schema version to it, and event.type does not
// depend on when it was first defined.

func (d *Definition) checkEdition() error {
	if d.Edition != 0 && d.Edition != event.Edition2027 {
		return wrong("edition", "must be %d", event.Edition2027)
	}
	return nil
}

// LacksOnlyEdition reports whether d is current without its edition. Submitting d then changes nothing, so that an application
// which defines its projections at startup does not undo the release of its folder. current may be nil.
func (d *Definition) LacksOnlyEdition(current *Definition) bool {
	if current == nil || current.Edition == 0 || d.Edition != 0 {
		return false
	}
	adopted := *d
	adopted.Edition = current.Edition
	return bytes.Equal(adopted.Canonical(), current.Canonical())
}

// UnderEdition reports whether a projection was released under an edition, so that its rows change only with consent. That lasts
// until the projection is deleted. Otherwise a harmless redefinition without the edition would admit a harmful one.
func (c *Catalog) UnderEdition(name string) bool {
	n := c.names[name]
	return n.hadEdition || n.live != nil && n.live.def.Edition > 0
}

// hadEditionWith returns the value of n.hadEdition once live, which may be nil, has replaced n.live.
func (n named) hadEditionWith(live *Generation) bool {
	if n.live == nil || live == nil || live.def.Edition > 0 {
		return false
	}
	return n.hadEdition || n.live.def.Edition > 0 && live.Version >= event.ClusterVersionConsent
}

// showPinnedNames gives event.type the name of the pinned version, under an edition.
func (p *Projection) showPinnedNames() {
	if p.def.Edition == 0 {
		return
	}
	for name, pin := range p.pins {
		delete(p.shown, name)
		if pin.Type != p.Listed(name) {
			p.shown[name] = pin.Type
		}
	}
}

// HasOneVersion reports whether a type has one schema, one name, and no upcast from the events before that schema.
func HasOneVersion(types *schema.Registry, typ string) bool {
	return types.Newest(typ) == 1 && len(types.Names(typ)) == 1 && !types.NeedsUpcast(typ, 0)
}

// AmbiguousTypes returns those of UnstatedTypes whose events have several versions. The definition names the types in listed, and
// reaches the others only through "*".
func (p *Projection) AmbiguousTypes(types *schema.Registry) (listed, others []string) {
	isListed := func(name string) bool { return p.def.Rules(name) || slices.Contains(p.def.Match.Types, name) }
	for _, typ := range p.UnstatedTypes(types) {
		switch {
		case HasOneVersion(types, typ):
		case slices.ContainsFunc(types.Names(typ), isListed):
			listed = append(listed, typ)
		default:
			others = append(others, typ)
		}
	}
	return listed, others
}

// UnstatedVersionError returns the *Error for a definition with an edition that omits the version of a type. owner is the
// folder or the cluster that has types.
func UnstatedVersionError(types *schema.Registry, typ, owner string) error {
	return wrong("schemas", "%s has several versions of type %s, so state the one that the rules are written for; the latest is \"schemas: {%s}\"",
		owner, typ, types.AsPin(types.Latest(typ)))
}
