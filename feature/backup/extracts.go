package backup

import (
	"context"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/removed"
)

// isErased reports whether an event counts as erased in the new log.
func (c *copying) isErased(position uint64) bool {
	_, lost := slices.BinarySearch(c.extraErasedPositions, position)
	return lost || c.knownErasures.Erased(position)
}

// appendExtracts appends the extracts that the restored events lack. An extract holds the fields of a deleted event that projections
// still need. It can be missing because it was written after the restore point, or for this reason:
//  1. The extracts of many deleted events are stored together in one system event.
//  2. Erasing one of those deleted events erases the whole system event.
//  3. The cluster stores the other extracts again, but possibly after the restore point or after the backup.
func (c *copying) appendExtracts(ctx context.Context) error {
	if !c.lacksExtracts {
		return nil
	}

	lacking := map[uint64]event.Extract{} // by position of the deleted event
	err := eachEvent(ctx, c.FromFS, c.From, c.manifest, func(e *event.Event) error {
		if !event.IsExtraction(e) {
			return nil
		}
		extracts, err := event.DecodeExtraction(e)
		restored := e.Position <= c.restorePosition && !c.isErased(e.Position)
		for _, extract := range extracts {
			if restored {
				delete(lacking, extract.Position)
			} else if extract.Position <= c.restorePosition && !c.isErased(extract.Position) {
				lacking[extract.Position] = extract
			}
		}
		return err
	})
	if err != nil {
		return err
	}

	removals, err := removed.ReadRemovals(c.to)
	if err != nil {
		return err
	}
	var extracts []event.Extract
	for _, position := range slices.Sorted(maps.Keys(lacking)) {
		if !removals.Deletions.IsWipeable(position) {
			continue
		}
		deleted, err := c.to.Read(position)
		if err != nil {
			return err
		}
		if extract, ok := c.deletionHistory.catalogAtRestore.KnownForms(lacking[position], deleted.Type); ok {
			extracts = append(extracts, extract)
		}
	}

	for batch := range event.SplitExtracts(extracts) {
		c.extractsStreamVersion++
		if _, err := c.appendEvent(event.StreamExtracts, event.TypeEventsExtracted, c.extractsStreamVersion, event.EventsExtracted{Extracts: batch}); err != nil {
			return err
		}
	}
	return nil
}
