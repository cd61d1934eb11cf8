package rows

import (
	"context"
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// DropsDeleted reports whether replacing a projection with the definition next would lose the effect of deleted events, which a rebuild
// skips. It searches the deletions newest first, and returns true if the deadline of ctx passes first.
func DropsDeleted(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation) (drops bool, err error) {
	live, _ := c.Find(next.Name)
	if live == nil || live.Unseen.Len() == next.Unseen.Len() {
		return false, nil
	}
	rebuilt := *live
	rebuilt.Unseen = next.Unseen
	skipped, err := v.CountUnseen(&rebuilt)
	if err != nil || skipped == 0 {
		return false, err
	}

	streamFilter := live.Filter()
	streamFilter.Query = event.Query{}
	ended := map[string]bool{} // streams whose rows were removed with them
	deletions := fsm.Selection{Filter: event.Filter{Stream: event.StreamDeletions}, Backward: true}
	err = v.Each(ctx, deletions, func(e *event.Event) (bool, error) {
		if !event.IsDeletion(e) {
			return true, nil
		}
		body, err := event.DecodeDeletion(e)
		if err != nil {
			return false, err
		}
		for _, d := range body.Streams {
			positions, err := d.Events()
			if err != nil || live.Unseen.Has(positions[0]) { // the active projection already omits this deletion's events, and those of all earlier ones
				return false, err
			}
			ended[d.Stream] = ended[d.Stream] || d.Whole && live.ByStream()
			if ended[d.Stream] || !streamFilter.Matches(&event.Event{Stream: d.Stream}) {
				continue
			}

			for _, position := range positions {
				old, err := v.Stored(position)
				hasRule := !fold.ChangesNoRow(live, old.Type) || !fold.ChangesNoRow(live, c.Coming().Current(old.Type))
				drops = hasRule && live.Matches(&old) && !v.Erasures.Erased(position)
				if drops || err != nil || ctx.Err() != nil {
					return false, errors.Join(err, ctx.Err())
				}
			}
		}
		return true, ctx.Err()
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return true, nil
	}
	return drops, err
}

// DropsDeletedText explains why a change for which DropsDeleted is true needs consent.
func DropsDeletedText(name string) string {
	return fmt.Sprintf("the change permanently removes any effects of deleted events from the rows of projection %s: "+
		"keep its rules and put new ones in another projection, or accept the loss with --drop-deleted %[1]s (cairn 0.8 or later; drop_deleted in the API). "+
		"Its rules need no change for a rename, or for an upcast that keeps the fields that they read", name)
}

// KeepDeleted makes a definition conditional on there being no further deletion of its events. It returns false if the definition
// would already drop deleted events, as DropsDeleted does.
func KeepDeleted(ctx context.Context, m fsm.Reader, body *event.ProjectionDefined) (ok bool, err error) {
	g, err := projection.NewGeneration(body)
	if err != nil {
		return false, err
	}
	v := m.View(0)
	defer v.Close()
	c := m.Catalog()
	if c.Defines(g.Definition()) {
		return true, nil
	}
	body.DeletionsBefore = v.Position() + 1
	g.Unseen = c.Unseen(g.Definition())
	drops, err := DropsDeleted(ctx, v, c, g)
	return !drops, err
}
