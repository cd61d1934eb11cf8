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

// Projection rows retain the effects of deleted events. Before the payloads are removed, the leader therefore copies
// the fields that projections read to '$extracts'. This copy is the event's extract. Expressions get the same values
// from the extract as from the full event, so replay produces the same rows in a rebuild, on a new node and in a
// historical read.

const (
	// extractsTogether limits the bytes of payload fields that are copied for projections before one batch of deletions is wiped.
	extractsTogether = 8 << 20
	// maxExtracts limits the bytes of payload fields copied for one deletion. If projections need more, its payloads stay on disk.
	maxExtracts = 128 << 20
	// rewrittenTogether is the maximum number of '$extracts' events rewritten per batch.
	rewrittenTogether = 64
)

// extraction collects the fields of deleted events that projections read.
type extraction struct {
	view        *fsm.View
	catalog     *projection.Catalog
	generations []*projection.Generation
	reads       map[string]*projection.Reads // caches which fields are read, by event type and set of projections
	describes   bool                         // the cluster version allows event.Extract.Described

	found []event.Extract
	bytes int             // total size of the copied fields in found
	held  map[string]bool // projections that need the full payloads of the current deletion
}

// addDeletion copies the fields that projections read from the events of one deletion. If any projection needs the full payloads, it copies
// nothing and records the projection in x.held.
func (x *extraction) addDeletion(ctx context.Context, body *event.StreamsDeleted) error {
	x.held = map[string]bool{}
	countBefore := len(x.found)
	bytesBefore := x.bytes
	payloadBytes := 0
	var allDependents []*projection.Generation
	for i := range body.Streams {
		deleted := &body.Streams[i]
		dependents, err := x.counting(deleted)
		if err != nil {
			return err
		}
		if len(dependents) == 0 {
			continue
		}

		allDependents = append(allDependents, dependents...)
		positions, err := deleted.Events()
		if err != nil {
			return err
		}
		events := fsm.Selection{Filter: event.Filter{Stream: deleted.Stream}, After: positions[0] - 1, Before: positions[len(positions)-1] + 1}
		err = x.view.Each(ctx, events, func(e *event.Event) (bool, error) {
			payloadBytes += len(e.Data) + len(e.Meta)
			x.add(e, dependents)
			if x.bytes-bytesBefore > maxExtracts {
				x.hold(dependents)
			}
			return len(x.held) == 0, nil
		})
		if err != nil {
			return err
		}
	}

	copiedBytes := 0
	for _, extract := range x.found[countBefore:] {
		extract.OtherForms = nil // a further schema version must not keep a payload on disk
		copiedBytes += extract.Bytes()
	}
	if 2*copiedBytes > payloadBytes { // keep the payloads, because replacing them with the copied fields would save less than half
		x.hold(allDependents)
	}
	if len(x.held) > 0 {
		x.found = x.found[:countBefore]
		x.bytes = bytesBefore
	}
	return nil
}

// hold records that the given projections need the full payloads.
func (x *extraction) hold(all []*projection.Generation) {
	for _, g := range all {
		x.held[g.Name] = true
	}
}

// counting returns the projection builds (generations) whose rows may still reflect the events of a deleted stream. It omits those whose
// row was removed with the stream.
func (x *extraction) counting(d *event.DeletedStream) (all []*projection.Generation, err error) {
	for _, g := range x.generations {
		filter := g.Filter()
		filter.Query = event.Query{}
		if !filter.Matches(&event.Event{Stream: d.Stream}) {
			continue
		}
		if g.ByStream() {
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

// add copies from the deleted event e the fields that the given projections read, so that its payload can be wiped. If no extract can
// serve them all, it lists them in x.held, and the payload stays on disk.
func (x *extraction) add(e *event.Event, generations []*projection.Generation) {
	var dependents []*projection.Generation
	var folded *event.Event
	allSameForm := true
	ofRow := false
	var generationIDs []byte
	for _, g := range generations {
		if !g.Matches(e) || g.Unseen.Has(e.Position) {
			continue
		}
		upcast, err := x.catalog.Upcast(g, e)
		if err == nil && upcast.Type == e.Type && fold.ChangesNoRow(g, e.Type) {
			continue
		}
		if folded == nil {
			folded = upcast
		}
		allSameForm = allSameForm && err == nil && sameForm(upcast, folded)
		dependents = append(dependents, g)
		ofRow = ofRow || g.ByStream()
		generationIDs = binary.AppendUvarint(generationIDs, g.ID)
	}

	complete := x.catalog.Complete() // if false, a projection awaiting its rebuild may still depend on an erased event
	if len(dependents) == 0 || e.Erased && complete {
		return
	}
	if complete && x.describes {
		x.addDescribed(e, dependents)
		return
	}
	if !allSameForm || !complete {
		x.hold(dependents)
		return
	}

	key := folded.Type + "\x00" + string(generationIDs)
	reads := x.reads[key]
	if reads == nil {
		reads = projection.ReadsOf(folded.Type, dependents)
		x.reads[key] = reads
	}
	data, meta, ok := reads.Extract(folded)
	if !ok {
		x.hold(dependents)
		return
	}

	extract := event.Extract{Position: e.Position, Data: data, Meta: meta, Size: len(e.Data), OfRow: ofRow}
	extract.Schema, ok = x.catalog.ExtractVersion(folded)
	if !ok {
		x.hold(dependents)
		return
	}
	isFormerName := func(g *projection.Generation) bool { return g.IsFormerName(e.Type) } // e's type has since been renamed
	if folded.Type != e.Type || slices.ContainsFunc(dependents, isFormerName) {
		extract.Type = folded.Type
	}
	x.found = append(x.found, extract)
	x.bytes += extract.Bytes()
}

// addDescribed is the part of add that makes the extract, from event.ClusterVersionRetainedFields on.
func (x *extraction) addDescribed(e *event.Event, dependents []*projection.Generation) {
	extract, ok := x.catalog.Extract(e, dependents)
	if !ok {
		x.hold(dependents)
		return
	}
	x.found = append(x.found, extract)
	x.bytes += extract.Bytes()
}

// withoutErased returns commands that remove the fields copied from erased events (their extracts) from the log. One '$extracts' event
// holds many extracts, so the commands write the unaffected ones again and then erase the old events, under the erasure ID id. It returns
// nothing unless an erasure up to position through affects an extract, but then covers all erasures up to position by.
func withoutErased(ctx context.Context, m fsm.Reader, through, by uint64, id string) (commands []event.Command, err error) {
	v := m.View(0)
	defer v.Close()
	if v.Deletions == nil {
		return nil, nil
	}

	released, _ := v.Erasures.Released()
	var first uint64 // position of the first erased event whose fields were copied; all copies come later in the log
	for _, position := range v.Erasures.Between(released, through) {
		size, err := fold.ExtractSize(v.State(), position)
		if err != nil {
			return nil, err
		}
		if size > 0 {
			first = position
			break
		}
	}
	if first == 0 {
		return nil, nil
	}

	var retained []event.Extract
	var erased []uint64
	batches := v.Index().Stream(event.StreamExtracts, 0, false)
	defer batches.Close()
	batches.Seek(first)
	for position, ok := batches.Next(); ok && len(erased) < rewrittenTogether; position, ok = batches.Next() {
		extracts, err := batchWithErased(v, position, by)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return nil, err
		}
		if len(extracts) > 0 {
			erased = append(erased, position)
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
	if err := batches.Err(); err != nil || len(erased) == 0 {
		return nil, err
	}

	commands, err = extractCommands(retained)
	if err != nil {
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: id, Reason: "what projections have read of the events", Positions: erased, Through: v.Position(),
		History: v.History(),
	})
	return append(commands, c), err
}

// batchWithErased decodes the '$extracts' event at position if it holds fields copied from an event that an erasure up to position by has
// erased. Otherwise it returns nil. It searches the raw text first, because decoding is much slower.
func batchWithErased(v *fsm.View, position, by uint64) ([]event.Extract, error) {
	erased := func(p uint64) bool { return v.Erasures.ErasedBy(p, min(by, v.Erasures.Newest())) }
	e, err := v.Log().Read(position) // bypass the view, which hides the payload
	for rest := range bytes.SplitSeq(e.Data, []byte(`"position":`)) {
		digits, _, _ := bytes.Cut(rest, []byte(","))
		candidate, parseErr := strconv.ParseUint(string(digits), 10, 64)
		if parseErr != nil || !erased(candidate) {
			continue
		}
		all, err := event.DecodeExtraction(&e)
		if !slices.ContainsFunc(all, func(x event.Extract) bool { return erased(x.Position) }) {
			all = nil // false positive: the text matched a "position" field in the application's data
		}
		return all, err
	}
	return nil, err
}

// sameForm reports whether two upcasts of an event have the same result.
func sameForm(a, b *event.Event) bool { return a.Type == b.Type && bytes.Equal(a.Data, b.Data) }
