package removal

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strconv"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// Projection rows retain the effects of deleted events. Before the payloads are wiped, the leader therefore copies the
// fields that projections read to the '$extracts' stream. This copy is the event's extract. Expressions get the same values
// from the extract as from the full event, so replay produces the same rows in a rebuild, on a new node and in a historical
// read. An extract is made even if it saves no space, because the other fields may be personal data.
//
// A generation is one build of a projection. A projection for which no extract suffices is a blocker: the deletion's
// payloads stay on disk for it.

const (
	// maxExtractBytesPerBatch limits the bytes of payload fields that are copied for projections before one batch of deletions is wiped.
	maxExtractBytesPerBatch = 8 << 20
	// maxExtractBytesPerDeletion limits the bytes of payload fields copied for one deletion. If projections need more, its
	// payloads stay on disk.
	maxExtractBytesPerDeletion = 128 << 20
	// maxRewrittenExtractEvents is the maximum number of '$extracts' events rewritten per batch.
	maxRewrittenExtractEvents = 64
)

// extractor makes the extracts of deleted events.
type extractor struct {
	view                *fsm.View
	catalog             *projection.Catalog
	generations         []*projection.Generation
	fieldsReadCache     map[string]*projection.Reads // caches which fields are read, by event type and set of projections
	recordsAbsentFields bool                         // the cluster version lets an extract record which fields were absent

	extracts     []event.Extract
	extractBytes int             // total size of the copied fields in found
	blockers     map[string]bool // names of the projections that need the full payloads of the current deletion
}

// addDeletion makes the extracts of the events of one deletion. If any projection needs the full payloads, it keeps none of
// those extracts, and records the projection in x.blockers.
func (x *extractor) addDeletion(ctx context.Context, body *event.StreamsDeleted) error {
	x.blockers = map[string]bool{}
	countBefore := len(x.extracts)
	bytesBefore := x.extractBytes
	for i := range body.Streams {
		deleted := &body.Streams[i]
		dependents, err := x.generationsRetaining(deleted)
		if err != nil {
			return err
		}
		if len(dependents) == 0 {
			continue
		}

		positions, err := deleted.Events()
		if err != nil {
			return err
		}
		events := fsm.Selection{Filter: event.Filter{Stream: deleted.Stream}, After: positions[0] - 1, Before: positions[len(positions)-1] + 1}
		err = x.view.Each(ctx, events, func(e *event.Event) (bool, error) {
			x.addEvent(e, dependents)
			if x.extractBytes-bytesBefore > maxExtractBytesPerDeletion {
				x.markBlockers(dependents)
			}
			return len(x.blockers) == 0, nil
		})
		if err != nil {
			return err
		}
	}

	if len(x.blockers) > 0 {
		x.extracts = x.extracts[:countBefore]
		x.extractBytes = bytesBefore
	}
	return nil
}

// markBlockers records that the given projections need the full payloads.
func (x *extractor) markBlockers(generations []*projection.Generation) {
	for _, g := range generations {
		x.blockers[g.Name] = true
	}
}

// generationsRetaining returns the projection builds (generations) whose rows may still reflect the events of a deleted
// stream. It omits those whose row was removed with the stream.
func (x *extractor) generationsRetaining(d *event.DeletedStream) (all []*projection.Generation, err error) {
	for _, g := range x.generations {
		filter := g.Filter()
		filter.Query = event.Query{}
		if !filter.Matches(&event.Event{Stream: d.Stream}) {
			continue
		}
		if g.ByStream() { // it has one row per stream
			ended, err := x.view.StreamEnded(d.Stream, d.Through)
			if err != nil {
				return nil, err
			}
			if ended {
				continue
			}
		}
		all = append(all, g)
	}
	return all, nil
}

// addEvent makes the extract of the deleted event e for the given generations. If no extract can serve them all, it lists
// them in x.blockers.
func (x *extractor) addEvent(e *event.Event, generations []*projection.Generation) {
	// Find the generations that have applied e, and the form in which they received it. That form is e upcast (converted)
	// to the schema version that the generation uses.
	var dependents []*projection.Generation
	var appliedForm *event.Event
	allSameForm := true
	isKeyedByStream := false
	var generationIDs []byte
	for _, g := range generations {
		if !g.Matches(e) || g.Unseen.Has(e.Position) { // Unseen has the events that were deleted before g was defined
			continue
		}
		upcast, err := x.catalog.Upcast(g, e)
		if err == nil && upcast.Type == e.Type && fold.ChangesNoRow(g, e.Type) {
			continue
		}
		if appliedForm == nil {
			appliedForm = upcast
		}
		allSameForm = allSameForm && err == nil && sameForm(upcast, appliedForm)
		dependents = append(dependents, g)
		isKeyedByStream = isKeyedByStream || g.ByStream()
		generationIDs = binary.AppendUvarint(generationIDs, g.ID)
	}

	// The catalog is settled if no schema is pending and no projection is being built or awaits a rebuild. Until then, a
	// projection may still depend on an erased event, and no extract is safe.
	catalogIsSettled := x.catalog.Complete()
	if len(dependents) == 0 || e.Erased && catalogIsSettled {
		return
	}
	if catalogIsSettled && x.recordsAbsentFields {
		x.addDescribedExtract(e, dependents)
		return
	}
	// In older cluster versions an extract has only one form, so all dependents must have received the same one.
	if !allSameForm || !catalogIsSettled {
		x.markBlockers(dependents)
		return
	}

	key := appliedForm.Type + "\x00" + string(generationIDs)
	reads := x.fieldsReadCache[key]
	if reads == nil {
		reads = projection.ReadsOf(appliedForm.Type, dependents)
		x.fieldsReadCache[key] = reads
	}
	data, meta, ok := reads.Extract(appliedForm)
	if !ok {
		x.markBlockers(dependents)
		return
	}

	extract := event.Extract{Position: e.Position, Data: data, Meta: meta, Size: len(e.Data), OfRow: isKeyedByStream}
	extract.Schema, ok = x.catalog.ExtractVersion(appliedForm)
	if !ok {
		x.markBlockers(dependents)
		return
	}
	isFormerName := func(g *projection.Generation) bool { return g.IsFormerName(e.Type) } // e's type has since been renamed
	if appliedForm.Type != e.Type || slices.ContainsFunc(dependents, isFormerName) {
		extract.Type = appliedForm.Type
	}
	x.extracts = append(x.extracts, extract)
	x.extractBytes += extract.Bytes()
}

// addDescribedExtract makes an extract that has one form for each schema version in use, and that records which fields were
// absent. It requires event.ClusterVersionRetainedFields.
func (x *extractor) addDescribedExtract(e *event.Event, dependents []*projection.Generation) {
	extract, ok := x.catalog.Extract(e, dependents)
	if !ok {
		x.markBlockers(dependents)
		return
	}
	x.extracts = append(x.extracts, extract)
	x.extractBytes += extract.Bytes()
}

// rewriteExtracts returns commands that remove the extracts of erased events from the log. One '$extracts' event holds a
// batch of extracts, so the commands write the unaffected ones again and then erase the old batches, under erasureID.
//
// It returns nothing unless an erasure up to triggerPosition affects an extract. If one does, it covers all erasures up to
// coverPosition.
func rewriteExtracts(
	ctx context.Context, m fsm.Reader, triggerPosition, coverPosition uint64, erasureID string,
) (commands []event.Command, err error) {
	v := m.View(0)
	defer v.Close()
	if v.Deletions == nil {
		return nil, nil
	}

	// Step 1: find the first event with an extract among those that are erased, but may not be wiped yet. All affected
	// batches follow it in the log.
	permittedPosition, _ := v.Erasures.LastPermit()
	var firstExtractedPosition uint64
	for _, position := range v.Erasures.PositionsBetween(permittedPosition, triggerPosition) {
		size, err := fold.ExtractSize(v.State(), position)
		if err != nil {
			return nil, err
		}
		if size > 0 {
			firstExtractedPosition = position
			break
		}
	}
	if firstExtractedPosition == 0 {
		return nil, nil
	}

	// Step 2: find the affected batches, and collect their extracts that are still needed.
	var retained []event.Extract
	var oldBatchPositions []uint64
	batches := v.Index().Stream(event.StreamExtracts, 0, false)
	defer batches.Close()
	batches.Seek(firstExtractedPosition)
	for position, ok := batches.Next(); ok && len(oldBatchPositions) < maxRewrittenExtractEvents; position, ok = batches.Next() {
		extracts, err := readBatchIfErased(v, position, coverPosition)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return nil, err
		}
		if len(extracts) > 0 {
			oldBatchPositions = append(oldBatchPositions, position)
		}
		for _, extract := range extracts {
			current, err := fold.IsCurrentExtract(v.State(), extract)
			if err != nil {
				return nil, err
			}
			if current && !v.Erasures.Erased(extract.Position) {
				retained = append(retained, extract)
			}
		}
	}
	if err := batches.Err(); err != nil || len(oldBatchPositions) == 0 {
		return nil, err
	}

	// Step 3: store those extracts again, and only then erase the old batches.
	commands, err = extractCommands(retained, 0)
	if err != nil {
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: erasureID, Reason: "what projections have read of the events", Positions: oldBatchPositions, Through: v.Position(),
		History: v.History(),
	})
	return append(commands, c), err
}

// readBatchIfErased decodes the '$extracts' event at position if it holds the extract of an event that an erasure up to
// coverPosition has erased. Otherwise it returns nil. It searches the raw JSON first, because decoding is much slower.
func readBatchIfErased(v *fsm.View, position, coverPosition uint64) ([]event.Extract, error) {
	isErased := func(p uint64) bool { return v.Erasures.ErasedBy(p, min(coverPosition, v.Erasures.NewestPosition())) }
	e, err := v.Log().Read(position) // bypass the view, which hides the payload
	for rest := range bytes.SplitSeq(e.Data, []byte(`"position":`)) {
		digits, _, _ := bytes.Cut(rest, []byte(","))
		candidate, parseErr := strconv.ParseUint(string(digits), 10, 64)
		if parseErr != nil || !isErased(candidate) {
			continue
		}
		all, err := event.DecodeExtraction(&e)
		if !slices.ContainsFunc(all, func(x event.Extract) bool { return isErased(x.Position) }) {
			all = nil // false positive: the text matched a "position" field in the application's data
		}
		return all, err
	}
	return nil, err
}

// sameForm reports whether two upcasts of an event have the same result.
func sameForm(a, b *event.Event) bool { return a.Type == b.Type && bytes.Equal(a.Data, b.Data) }
