package rows

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"cairn/event"
	"cairn/feature/rows/intent"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// RollbackFault explains why a rollback to the rules of next would let its guards judge wrong rows, or returns "". warnings
// concern the events that it has not seen.
func RollbackFault(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation) (why string, warnings []string, err error) {
	live, _ := c.Find(next.Name)
	rollback := intent.RollbackTo(c, next)
	defer v.Index().Hide(v.Index().Hidden())

	// If a type occurred before the earlier rules were replaced, they have ignored it before, and the rollback restores that.
	var forgotten []string
	for _, typ := range rollback.Forgotten {
		position, err := firstCounted(ctx, v, live, c.Coming().Names(typ))
		switch {
		case err != nil:
			return "", nil, err
		case position > rollback.ReplacedPosition:
			forgotten = append(forgotten, typ)
		default:
			warnings = append(warnings, fmt.Sprintf("Events of type %s no longer count in the rows that the guards check: stop the code that appends them.", typ))
		}
	}
	if len(forgotten) > 0 {
		return fmt.Sprintf("it restores rules from before the first event of type %s, so those events would stop counting in the rows that its "+
			"guards check. For each type, copy the current rule into this definition, or ignore its events with a rule such as \"%s: '{}'\"",
			strings.Join(forgotten, " and of type "), forgotten[0]), nil, nil
	}

	limited, cancel := context.WithTimeout(ctx, 2*searchTime)
	defer cancel()
	err = eachFolded(limited, v, live, c.Coming().StoredNames(rollback.Reverted), rollback.ReplacedPosition, func(e *event.Event) (bool, error) {
		if field := rollback.UnknownText(e); field != "" {
			why = fmt.Sprintf("it restores rules for schema {%s}, which forbids the value that the event at position %d has in the field %q, so they may "+
				"misread it in the rows that the guards check. Register a version whose downcast maps that value to an earlier one, or keep the current rule",
				next.Receives(e.Type), e.Position, field)
		}
		return why == "", nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		err = ctx.Err()
		warnings = append(warnings, "The search for values that the earlier schema version forbids has reached its time limit, so the rules may misread some.")
	}
	return why, warnings, err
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
