package trial

import (
	"fmt"
	"slices"

	"cairn/fsm/projection"
)

// typeNameWarnings describes the two edits after which a guard for all types may see another name of a renamed type than its author
// expects. Without an edition, nodes infer that name from the projection's history (fsm/projection/typenames.go), and either choice is
// wrong for some guard. fresh is the definition as if all of it were written now, and next is the generation that it gets.
func typeNameWarnings(c *projection.Catalog, fresh, next *projection.Generation) (warnings []string) {
	live, _ := c.Find(next.Name)
	guards := next.TypeGuards()
	if live == nil || len(guards) == 0 || next.Definition().Edition > 0 {
		return nil
	}
	const remedy = "Use the intended name in the guard, or move the folder to the edition."
	before := c.WithAliases(live.Projection)
	unchanged := slices.IndexFunc(guards, func(rule string) bool { return slices.Contains(live.TypeGuards(), rule) })
	for _, names := range c.Coming().Aliases() {
		typ := names[len(names)-1]
		switch name := next.NameOf(typ); {
		case name != fresh.NameOf(typ):
			warnings = append(warnings, fmt.Sprintf("guards.*: event.type stays %s for the renamed type, because no expression that reads it was edited. "+
				"On a new cluster, the guard %q would see %s. %s", name, guards[0], fresh.NameOf(typ), remedy))
		case name != before.NameOf(typ) && unchanged >= 0:
			warnings = append(warnings, fmt.Sprintf("guards.*: this edit changes event.type from %s to %s for the renamed type, also in the unchanged guard %q. %s",
				before.NameOf(typ), name, guards[unchanged], remedy))
		}
	}
	return warnings
}
