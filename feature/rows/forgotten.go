package rows

import (
	"context"
	"fmt"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// ForgottenEvents explains why a rollback to the rules of next would let its guards judge incomplete rows, or returns "". That
// is so if the live rows count events of a type that first occurred after those rules were replaced. If the type occurred
// earlier, the rules have ignored it before, and the rollback merely restores that behaviour.
func ForgottenEvents(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation) (why string, err error) {
	live, _ := c.Find(next.Name)
	types, replacedPosition := c.ForgottenTypes(next)
	defer v.Index().Hide(v.Index().Hidden())
	var forgotten []string
	for _, typ := range types {
		position, err := firstCounted(ctx, v, live, c.Coming().Names(typ))
		if err != nil {
			return "", err
		}
		if position > replacedPosition {
			forgotten = append(forgotten, typ)
		}
	}
	if len(forgotten) == 0 {
		return "", nil
	}
	return fmt.Sprintf("it restores rules from before the first event of type %s, so those events would stop counting in the rows that its "+
		"guards check. For each type, copy the current rule into this definition, or ignore its events with a rule such as \"%s: '{}'\"",
		strings.Join(forgotten, " and of type "), forgotten[0]), nil
}

// firstCounted returns the position of the first event of the given types that counts in a row of g, or 0.
func firstCounted(ctx context.Context, v *fsm.View, g *projection.Generation, types []string) (position uint64, err error) {
	err = eachFolded(ctx, v, g, types, 0, func(e *event.Event) (bool, error) {
		if v.Erasures.Erased(e.Position) {
			return true, nil
		}
		if g.ByStream() && v.Deletions.Deleted(e.Position) {
			ended, err := v.StreamEnded(e.Stream, e.Version)
			if ended || err != nil {
				return true, err // the row was removed with its stream
			}
		}
		position = e.Position
		return false, nil
	})
	return position, err
}
