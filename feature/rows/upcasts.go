package rows

import (
	"context"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// UpcastAffects searches the events that a projection has folded after a position for one that the
// pending schema's upcast changes. If there is none and the schema requires no new alias, the projection need not be
// rebuilt. through is the position up to which that is certain. It may read the whole log, until ctx is done.
func UpcastAffects(ctx context.Context, m fsm.Reader, name string, after uint64) (found bool, through uint64, err error) {
	v := m.View(0)
	defer v.Close()
	c := m.Catalog()
	pending, _, _ := c.Pending()
	if pending == nil {
		return false, after, nil
	}
	if c.LacksAliases(name) {
		return true, after, nil
	}
	live, next := c.Find(name)
	for _, g := range []*projection.Generation{live, next} {
		if g == nil {
			continue
		}
		if found, err := upcastAffects(ctx, v, g, c.AffectedTypes(g), after); found || err != nil {
			return found, after, err
		}
	}
	return false, v.Position(), nil
}

func upcastAffects(ctx context.Context, v *fsm.View, g *projection.Generation, types []string, after uint64) (bool, error) {
	found := false
	err := eachFolded(ctx, v, g, types, after, func(*event.Event) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

// eachFolded calls visit with the events of some types that a generation may have folded after a position.
func eachFolded(
	ctx context.Context, v *fsm.View, g *projection.Generation, types []string, after uint64, visit func(*event.Event) (more bool, err error),
) error {
	if len(types) == 0 {
		return nil
	}
	return v.SeenBy(g).Sample(ctx, fsm.Selection{Filter: filterOfTypes(g, types), After: after}, func(e *event.Event) (bool, error) {
		if !g.Matches(e) {
			return true, nil
		}
		return visit(e)
	})
}

// filterOfTypes selects a superset of the events of some types that g matches.
func filterOfTypes(g *projection.Generation, types []string) event.Filter {
	filter := g.Filter()
	filter.Query.Items = []event.QueryItem{{Types: types, Tags: g.Definition().Match.Tags}}
	return filter
}
