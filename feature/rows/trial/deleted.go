package trial

import (
	"context"
	"errors"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// dropsDeleted reports whether replacing a projection with the definition next would lose the effect of deleted events, which a rebuild
// skips. It searches the deletions newest first, and returns true if it runs out of time.
func dropsDeleted(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation) (drops bool, err error) {
	live, _ := c.Find(next.Name)
	if live == nil || live.Unseen.Len() == next.Unseen.Len() {
		return false, nil
	}
	without := *live
	without.Unseen = next.Unseen
	if n, err := v.CountUnseen(&without); err != nil || n == 0 {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	streams, ended := live.Filter(), map[string]bool{}
	streams.Query = event.Query{}
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: event.StreamDeletions}, Backward: true}, func(e *event.Event) (bool, error) {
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
			if ended[d.Stream] = ended[d.Stream] || d.Whole && live.ByStream(); ended[d.Stream] || !streams.Matches(&event.Event{Stream: d.Stream}) {
				continue
			}
			for _, position := range positions {
				old, err := v.Stored(position)
				hasRule := !fold.ChangesNoRow(live, old.Type) || !fold.ChangesNoRow(live, c.Coming().Current(old.Type))
				if drops = hasRule && live.Matches(&old) && !v.Erasures.Erased(position); drops || err != nil || ctx.Err() != nil {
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
