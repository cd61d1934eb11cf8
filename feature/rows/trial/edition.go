package trial

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// isCompared reports whether the staged release of c judges a definition by its rows, so that no analysis needs to.
func isCompared(c *projection.Catalog, d *projection.Definition) bool {
	return d.Edition > 0 && c.Staged() != nil && c.Staged().Release.Edition > 0
}

// removalWarnings describes the types that lose all of their guards, or their effect on guarded rows, if g, which has no edition, replaces
// a projection that was released under one. That needs no consent unless a row changes, but it may be an old instance that undoes a release.
func removalWarnings(c *projection.Catalog, g *projection.Generation) (warnings []string) {
	live, _ := c.Find(g.Name)
	if live == nil || !live.Guarding() || g.Definition().Edition > 0 || !c.UnderEdition(g.Name) {
		return nil
	}
	guards := live.Definition().Guards
	unguarded := slices.DeleteFunc(slices.Sorted(maps.Keys(guards)), func(typ string) bool {
		_, isGuarded := g.Concerns(typ)
		return isGuarded || len(guards[typ]) == 0
	})
	if len(unguarded) > 0 {
		warnings = append(warnings, fmt.Sprintf("guards: this definition removes the guards for %s from a projection that was released under an edition. "+
			"If it is outdated, restore them with 'cairn apply'.", strings.Join(unguarded, ", ")))
	}
	ignored := slices.DeleteFunc(live.RuleTypes(), func(typ string) bool {
		folded, _ := live.Concerns(typ)
		folds, _ := g.Concerns(typ)
		return folds || !folded
	})
	if len(ignored) > 0 {
		warnings = append(warnings, fmt.Sprintf("when: this definition removes the rules for %s from a projection that was released under an edition, "+
			"so guards would not see the effect of such events. If it is outdated, restore them with 'cairn apply'.", strings.Join(ignored, ", ")))
	}
	return warnings
}

// statesConverted reports whether g states its version of each type that the pending schemas convert. Otherwise another folder has
// those schemas, and they can change the verdicts of guards without changing a row.
func statesConverted(c *projection.Catalog, g *projection.Generation) bool {
	converted := c.ConvertedTypes()
	return !slices.ContainsFunc(g.UnstatedTypes(c.Coming()), func(typ string) bool { return slices.Contains(converted, typ) })
}

// checkStated refuses a definition with an edition if the cluster would have to choose a schema version for it. A type that only
// a "*" rule reaches counts if the projection matches one of its events, because it may belong to another application.
func checkStated(ctx context.Context, m fsm.Reader, c *projection.Catalog, p *projection.Projection) error {
	if p.Definition().Edition == 0 {
		return nil
	}
	types := c.Coming()
	listed, others := p.AmbiguousTypes(types)
	if len(listed) > 0 {
		return projection.UnstatedVersionError(types, listed[0], "the cluster")
	}
	v := m.View(0)
	defer v.Close()
	for _, typ := range others {
		filter := p.Filter()
		filter.Query.Items = []event.QueryItem{{Types: types.Names(typ), Tags: p.Definition().Match.Tags}}
		err := v.Each(ctx, fsm.Selection{Filter: filter}, func(e *event.Event) (bool, error) {
			if p.Matches(e) {
				return false, projection.UnstatedVersionError(types, typ, "the cluster")
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
