package projection

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
)

// checkDefinitions validates c, which results from applying a new command to the catalog before.
//
// From event.ClusterVersionRenamed on, it rejects a projection with rules for the old name of a renamed type but none for
// the new name, because those rules would never run. Projections that already had this defect are exempt.
func (c *Catalog) checkDefinitions(before *Catalog, version uint32) error {
	if err := c.checkVersion(version); err != nil || version < event.ClusterVersionRenamed {
		return err
	}
	for _, g := range c.Generations() {
		if g.Live > 0 && c.release().Defines(g.Name) {
			continue // the release replaces this generation when it activates its schemas
		}
		defect := c.strays(g)
		hadDefect := func(old *Generation) bool {
			return old.Name == g.Name && bytes.Equal(old.def.Canonical(), g.def.Canonical()) && before.strays(old) == defect
		}
		if defect != "" && !slices.ContainsFunc(before.Generations(), hadDefect) {
			return event.Refuse("projection %s %s", g.Name, defect)
		}
	}
	return nil
}

// strays returns a message if events of a renamed type would bypass a rule or an expression of g, and "" otherwise.
func (c *Catalog) strays(g *Generation) string {
	if why := g.def.strays(c.coming); why != "" {
		return why
	}
	return c.WithAliases(g.Projection).deadName(c.coming, event.ClusterVersionReleases)
}

// checkVersion refuses definitions that need a newer cluster version.
func (c *Catalog) checkVersion(version uint32) error {
	for _, g := range c.Generations() {
		if g.Refolds > 0 && version < event.ClusterVersionRefolds {
			return event.Refuse("projection %s: keeping its rows needs cluster version %d", g.Name, event.ClusterVersionRefolds)
		}
		if err := g.Definition().CheckVersion(version); err != nil {
			return event.Refuse("projection %s: %v", g.Name, err)
		}
	}
	return nil
}

// strays returns a message if events of a renamed type don't reach the rules that are meant for
// them, and "" otherwise.
func (d *Definition) strays(types *schema.Registry) string {
	d = d.withAliases(types)
	for _, old := range types.Types() {
		now := types.Current(old)
		if now == old {
			continue
		}
		const advice = " for type %s, but its events are now read as type %s, which has none: write the rules for the new name, and release them together with the rename"
		for _, rules := range d.byType() {
			_, hasOldRule := rules[old]
			if hasOldRule && rules[now] == "" {
				return fmt.Sprintf("has a rule"+advice, old, now)
			}
		}
		if len(d.Guards[old]) > 0 && len(d.Guards[now]) == 0 {
			return fmt.Sprintf("has guards"+advice, old, now)
		}
		if d.Guarding() && d.Match.mayMatchType(old) != d.Match.mayMatchType(now) {
			return fmt.Sprintf("has guards, but match.types has only one of %s and %s, which is the new name of that type: add the other one", old, now)
		}
	}
	return ""
}

// OldNames returns renamed types for which a definition lacks rules, with their new names. The
// definition has rules for the new name, but events from before the type's first schema keep the
// old name.
func (c *Catalog) OldNames(d *Definition) iter.Seq2[string, string] {
	d = d.withAliases(c.coming)
	return func(yield func(old, current string) bool) {
		for _, old := range c.coming.Types() {
			current := c.coming.Current(old)
			if current == old || !c.coming.KeepsOldest(old) {
				continue
			}
			lacksRules := len(d.Guards[current]) > 0 && len(d.Guards[old]) == 0
			for _, rules := range d.byType() {
				lacksRules = lacksRules || rules[current] != "" && rules[old] == ""
			}
			if lacksRules && !yield(old, current) {
				return
			}
		}
	}
}
