package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/removed"
	"cairn/internal/positions"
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
//  3. The cluster stores the other extracts again, but possibly after the restore point or after the backup. If that cluster has
//     a later log, it also wipes the system event from this log's archive.
func (c *copying) appendExtracts(ctx context.Context) error {
	if !c.lacksExtracts {
		return nil
	}

	lacking := map[uint64]event.Extract{} // by position of the deleted event
	var extracted *positions.Set          // the events of which the backup has an extract
	var reduced *positions.Set            // the events whose extracts may have lost fields after the restore point
	var lostBatchPosition uint64          // the last '$extracts' event that was wiped although the backup's log has not erased it
	err := eachEvent(ctx, c.FromFS, c.From, c.manifest, func(e *event.Event) error {
		if !event.IsExtraction(e) {
			return nil
		}
		if e.Erased && !c.ownErasures.Erased(e.Position) {
			lostBatchPosition = e.Position
		}
		extracts, err := event.DecodeExtraction(e)
		var inBatch []uint64
		restored := e.Position <= c.restorePosition && !c.isErased(e.Position)
		for _, extract := range extracts {
			inBatch = append(inBatch, extract.Position)
			if restored {
				delete(lacking, extract.Position)
			} else if extract.Position <= c.restorePosition && !c.isErased(extract.Position) {
				lacking[extract.Position] = extract
			}
		}
		extracted = extracted.With(inBatch)
		if e.Position > c.restorePosition && isReduction(e) {
			reduced = reduced.With(inBatch)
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
	for _, reduction := range c.deletionHistory.reductions {
		reduced = reduced.With(reduction.events.Members())
	}
	var extracts []event.Extract
	var insufficient []uint64
	streamEnds := c.deletionHistory.streamEnds()
	for _, position := range slices.Sorted(maps.Keys(lacking)) {
		if !removals.Deletions.IsWipeable(position) {
			continue
		}
		deleted, err := c.to.Read(position)
		if err != nil {
			return err
		}
		extract, isKnown := c.deletionHistory.catalogAtRestore.KnownForms(lacking[position], deleted.Type)
		brokenProjection := ""
		if reduced.Has(position) {
			brokenProjection = c.deletionHistory.projectionBrokenByReduction(&deleted, &extract, isKnown, position < streamEnds[deleted.Stream])
		}
		switch {
		case brokenProjection != "" && !c.WithoutLost:
			return &UncoveredError{Projection: brokenProjection, Stream: deleted.Stream, LacksExtract: true}
		case brokenProjection != "":
			insufficient = append(insufficient, position)
		case isKnown:
			extracts = append(extracts, extract)
		}
	}

	recovered, lost, err := c.recoverExtracts(ctx, extracted, lostBatchPosition)
	if err != nil {
		return err
	}

	for batch := range event.SplitExtracts(append(extracts, recovered...)) {
		c.extractsStreamVersion++
		if _, err := c.appendEvent(event.StreamExtracts, event.TypeEventsExtracted, c.extractsStreamVersion, event.EventsExtracted{Extracts: batch}); err != nil {
			return err
		}
	}
	lost = slices.Sorted(slices.Values(slices.Concat(lost, insufficient)))
	c.lostPayloadCount += len(lost)
	return c.appendErasure(lost)
}

// isReduction reports whether the '$extracts' event e replaces larger extracts. The erasure of those may be missing from the backup.
func isReduction(e *event.Event) bool {
	var body struct {
		Through uint64 `json:"through"`
	}
	return json.Unmarshal(e.Data, &body) == nil && body.Through > 0 // the caller reports a malformed event
}

// projectionBrokenByReduction returns a projection at the restore point that needs more of e than its reduced extract x has, or "".
// isKnown is the result of KnownForms.
func (d *deletionHistory) projectionBrokenByReduction(e *event.Event, x *event.Extract, isKnown, isStreamDeleted bool) string {
	if !isKnown {
		return fold.ProjectionNeedingMore(d.catalogAtRestore, e, nil, isStreamDeleted)
	}
	for _, reduction := range d.reductions {
		if !x.Described && reduction.events.Has(e.Position) { // x does not tell a removed field from an absent one
			return fold.UncoveredProjection(d.catalogAtRestore, reduction.catalog, e, isStreamDeleted)
		}
	}
	return fold.ProjectionNeedingMore(d.catalogAtRestore, e, x, isStreamDeleted)
}

// recoverExtracts takes from later logs the extracts that projections need of the wiped events before a position, except for
// the events in extracted. If one is missing or has lost necessary fields, it returns an *UncoveredError. With the option
// WithoutLost, it lists the event in lost instead.
func (c *copying) recoverExtracts(ctx context.Context, extracted *positions.Set, before uint64) (recovered []event.Extract, lost []uint64, _ error) {
	if before == 0 {
		return nil, nil, nil
	}
	catalog := c.deletionHistory.catalogAtRestore
	streamEnds := c.deletionHistory.streamEnds()
	for _, permit := range c.deletionHistory.permits {
		for _, position := range permit.events.Within(1, before) {
			if extracted.Has(position) || c.isErased(position) {
				continue
			}
			e, err := c.to.Read(position)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, nil, err
			}
			isStreamDeleted := position < streamEnds[e.Stream]
			brokenProjection := fold.ProjectionNeedingMore(catalog, &e, nil, isStreamDeleted)
			if brokenProjection == "" {
				continue
			}

			x, isStored := c.laterExtracts[position]
			x, isKnown := catalog.KnownForms(x, e.Type)
			if isStored && isKnown {
				brokenProjection = fold.ProjectionNeedingMore(catalog, &e, &x, isStreamDeleted)
			}
			switch {
			case brokenProjection == "":
				recovered = append(recovered, x)
			case c.WithoutLost:
				lost = append(lost, position)
			default:
				return nil, nil, &UncoveredError{Projection: brokenProjection, Stream: e.Stream, LacksExtract: true}
			}
		}
	}
	return recovered, lost, nil
}
