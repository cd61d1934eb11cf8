package removal

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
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
	maxBytes            int                          // see maxExtractBytesPerDeletion

	extracts     []event.Extract
	extractBytes int               // total size of the copied fields in found
	blockers     map[string]string // by projection: why it needs the full payloads of the current deletion, as a predicate
}

// addDeletion makes the extracts of the events of one deletion. If any projection needs the full payloads, it keeps none of
// those extracts, and records the projection in x.blockers.
func (x *extractor) addDeletion(ctx context.Context, body *event.StreamsDeleted) error {
	x.blockers = map[string]string{}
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
			readers, err := x.addEvent(e, dependents)
			if x.extractBytes-bytesBefore > x.maxBytes {
				x.markBlockers(readers, fmt.Sprintf("reads more than %d MiB of one deletion", x.maxBytes>>20))
			}
			return len(x.blockers) == 0, err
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
func (x *extractor) markBlockers(generations []*projection.Generation, reason string) {
	for _, g := range generations {
		x.blockers[g.Name] = reason
	}
}

// markChanging records the dependents of e that are about to change. Until they have, no extract of e is safe, because they may
// come to need other fields, or still depend on an erased event. The reasons quote no payload.
func (x *extractor) markChanging(e *event.Event, dependents []*projection.Generation) error {
	pending, _, _ := x.catalog.Pending()
	types := x.catalog.Coming()
	concernsEvent := func(r *schema.Registration) bool { return types.Current(r.Type) == types.Current(e.Type) }
	for _, g := range dependents {
		live, next := x.catalog.Find(g.Name)
		switch {
		case pending != nil && slices.ContainsFunc(pending.Schemas, concernsEvent):
			x.blockers[g.Name] = fmt.Sprintf("waits for %s, which is not active yet", pending)
		case x.catalog.HasErased(g):
			x.blockers[g.Name] = fmt.Sprintf("is being recomputed for the erasure at position %d", x.catalog.Erased(g.Name))
		case next != nil:
			x.blockers[g.Name] = fmt.Sprintf("is being built for its definition at position %d", next.Defined)
		}
		if next == nil {
			continue
		}
		isBlocked, err := fold.IsBlocked(x.view.State(), live, next)
		if isBlocked {
			var by *fold.BlockedError
			by, err = fold.FirstUnkeyed(x.view.State(), next)
			x.blockers[g.Name] = fmt.Sprintf("cannot activate its definition at position %d, because the event at position %d has no key", next.Defined, by.Position)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// markUnextractable records why no extract of e serves all its dependents. It blames those that would fail alone, if any.
func (x *extractor) markUnextractable(e *event.Event, dependents []*projection.Generation) {
	for _, g := range dependents {
		if _, err := x.catalog.Upcast(g, e); err != nil {
			x.blockers[g.Name] = fmt.Sprintf("cannot convert the event at position %d to its schema version", e.Position)
		} else if _, ok := x.catalog.Extract(e, []*projection.Generation{g}); !ok {
			x.blockers[g.Name] = fmt.Sprintf("reads the whole data or metadata of the event at position %d", e.Position)
		}
	}
	if len(x.blockers) == 0 {
		x.markBlockers(dependents, fmt.Sprintf("needs the event at position %d in another form than other projections", e.Position))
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

// addEvent makes the extract of the deleted event e for the given generations. If no extract can serve them all, it records
// the cause in x.blockers. It returns the generations that have applied e.
func (x *extractor) addEvent(e *event.Event, generations []*projection.Generation) (dependents []*projection.Generation, _ error) {
	// Find the generations that have applied e, and the form in which they received it. That form is e upcast (converted)
	// to the schema version that the generation uses.
	var appliedForm *event.Event
	allSameForm := true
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
		generationIDs = binary.AppendUvarint(generationIDs, g.ID)
	}

	if len(dependents) == 0 {
		return nil, nil
	}
	if err := x.markChanging(e, dependents); err != nil || len(x.blockers) > 0 || e.Erased {
		return dependents, err
	}

	var extract event.Extract
	ok := false
	switch {
	case x.recordsAbsentFields:
		extract, ok = x.catalog.Extract(e, dependents)
	case allSameForm: // in older cluster versions an extract has only one form
		extract, ok = x.olderExtract(e, appliedForm, dependents, string(generationIDs))
	}
	if !ok {
		x.markUnextractable(e, dependents)
		return dependents, nil
	}
	x.extracts = append(x.extracts, extract)
	x.extractBytes += extract.Bytes()
	return dependents, nil
}

// olderExtract makes the extract of e before event.ClusterVersionRetainedFields. generationIDs identifies dependents, all of which
// have received e as appliedForm.
func (x *extractor) olderExtract(
	e, appliedForm *event.Event, dependents []*projection.Generation, generationIDs string,
) (extract event.Extract, ok bool) {
	key := appliedForm.Type + "\x00" + generationIDs
	reads := x.fieldsReadCache[key]
	if reads == nil {
		reads = projection.ReadsOf(appliedForm.Type, dependents)
		x.fieldsReadCache[key] = reads
	}
	data, meta, ok := reads.Extract(appliedForm)
	if !ok {
		return extract, false
	}

	isKeyedByStream := slices.ContainsFunc(dependents, (*projection.Generation).ByStream)
	extract = event.Extract{Position: e.Position, Data: data, Meta: meta, Size: len(e.Data), OfRow: isKeyedByStream}
	isFormerName := func(g *projection.Generation) bool { return g.IsFormerName(e.Type) } // e's type has since been renamed
	if appliedForm.Type != e.Type || slices.ContainsFunc(dependents, isFormerName) {
		extract.Type = appliedForm.Type
	}
	extract.Schema, ok = x.catalog.ExtractVersion(appliedForm)
	return extract, ok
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
