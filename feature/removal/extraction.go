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
	// extractsTogether is the total size of extracts, in bytes, at which a release batch is full.
	extractsTogether = 8 << 20
	// maxExtracts limits the extracts of one deletion, in bytes. If they would be larger, its payloads are not released.
	maxExtracts = 128 << 20
	// rewrittenTogether is the maximum number of '$extracts' events rewritten per batch.
	rewrittenTogether = 64
)

// extraction collects the fields of deleted events that projections read.
type extraction struct {
	view        *fsm.View
	catalog     *projection.Catalog
	generations []*projection.Generation
	reads       map[string]*projection.Reads // cache, keyed by upcast event type and the generations that apply it

	found []event.Extract
	bytes int             // total size of the extracts in found
	held  map[string]bool // projections that need the full payloads of the current deletion
}

// addDeletion adds extracts for the events of one deletion. If any projection needs the full payloads, it adds none and
// records the projection in x.held.
func (x *extraction) addDeletion(ctx context.Context, body *event.StreamsDeleted) error {
	x.held = map[string]bool{}
	from, before, payloads := len(x.found), x.bytes, 0
	var all []*projection.Generation
	for i := range body.Streams {
		d := &body.Streams[i]
		counting, err := x.counting(d)
		if err != nil {
			return err
		}
		if len(counting) == 0 {
			continue
		}
		all = append(all, counting...)
		positions, err := d.Events()
		if err != nil {
			return err
		}
		events := fsm.Selection{Filter: event.Filter{Stream: d.Stream}, After: positions[0] - 1, Before: positions[len(positions)-1] + 1}
		err = x.view.Each(ctx, events, func(e *event.Event) (bool, error) {
			payloads += len(e.Data) + len(e.Meta)
			x.add(e, counting)
			if x.bytes-before > maxExtracts {
				x.hold(counting)
			}
			return len(x.held) == 0, nil
		})
		if err != nil {
			return err
		}
	}
	if 2*(x.bytes-before) > payloads { // the extracts would take more than half of the space that is freed
		x.hold(all)
	}
	if len(x.held) > 0 {
		x.found, x.bytes = x.found[:from], before
	}
	return nil
}

func (x *extraction) hold(all []*projection.Generation) {
	for _, g := range all {
		x.held[g.Name] = true
	}
}

// counting returns the projection generations that may have applied events of a deleted stream, except those whose row
// was removed with the stream.
func (x *extraction) counting(d *event.DeletedStream) (all []*projection.Generation, err error) {
	for _, g := range x.generations {
		filter := g.Filter()
		filter.Query = event.Query{}
		if !filter.Matches(&event.Event{Stream: d.Stream}) {
			continue
		}
		if g.ByStream() {
			if ended, err := hasEnded(x.view, d.Stream, d.Through); err != nil {
				return nil, err
			} else if ended {
				continue
			}
		}
		all = append(all, g)
	}
	return all, nil
}

// add adds the extract of e if any of the given generations applies e. If no single extract serves them all, it adds
// them to x.held instead.
func (x *extraction) add(e *event.Event, some []*projection.Generation) {
	var counting []*projection.Generation
	var folded *event.Event
	same, ofRow, of := true, false, []byte(nil)
	for _, g := range some {
		if !g.Matches(e) || g.Unseen.Has(e.Position) {
			continue
		}
		brought, err := x.catalog.Upcast(g, e)
		if err == nil && brought.Type == e.Type && fold.ChangesNoRow(g, e.Type) {
			continue
		}
		if folded == nil {
			folded = brought
		}
		same = same && err == nil && sameForm(brought, folded)
		counting, ofRow, of = append(counting, g), ofRow || g.ByStream(), binary.AppendUvarint(of, g.ID)
	}
	complete := x.catalog.Complete() // if false, a generation awaiting replacement may still depend on an erased event
	if len(counting) == 0 || e.Erased && complete {
		return
	}
	if !same || !complete {
		x.hold(counting)
		return
	}
	key := folded.Type + "\x00" + string(of)
	reads := x.reads[key]
	if reads == nil {
		reads = projection.ReadsOf(folded.Type, counting)
		x.reads[key] = reads
	}
	data, meta, ok := reads.Extract(folded)
	if !ok {
		x.hold(counting)
		return
	}
	found := event.Extract{Position: e.Position, Data: data, Meta: meta, Size: len(e.Data), OfRow: ofRow}
	isFormerName := func(g *projection.Generation) bool { return g.IsFormerName(e.Type) } // see fold.WithExtract
	if folded.Type != e.Type || slices.ContainsFunc(counting, isFormerName) {
		found.Type = folded.Type
	}
	x.found = append(x.found, found)
	x.bytes += found.Bytes()
}

// withoutErased removes the extracts of erased events from the log. One event of '$extracts' holds many extracts. So it returns
// commands that write the other extracts again, followed by one that erases the old events. It returns none if no event that was
// erased up to position through has an extract. It rewrites the events that hold an extract erased up to position by. id is the
// id of the erasure.
func withoutErased(ctx context.Context, m fsm.Reader, through, by uint64, id string) (commands []event.Command, err error) {
	v := m.View(0)
	defer v.Close()
	if v.Deletions == nil {
		return nil, nil
	}
	released, _ := v.Erasures.Released()
	var first uint64 // the first erased event with an extract; all copies of the extracts follow it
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
	var again []event.Extract
	var erased []uint64
	batches := v.Index().Stream(event.StreamExtracts, 0, false)
	defer batches.Close()
	batches.Seek(first)
	for position, ok := batches.Next(); ok && len(erased) < rewrittenTogether; position, ok = batches.Next() {
		all, err := batchWithErased(v, position, by)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if len(all) > 0 {
			erased = append(erased, position)
		}
		for _, x := range all {
			current, err := fold.IsCurrentExtract(v.State(), x)
			if err != nil {
				return nil, err
			}
			if current && !v.Erasures.Erased(x.Position) {
				again = append(again, x)
			}
		}
	}
	if err := batches.Err(); err != nil || len(erased) == 0 {
		return nil, err
	}
	if commands, err = extractCommands(again); err != nil {
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: id, Reason: "what projections have read of the events", Positions: erased, Through: v.Position(),
		History: v.History(),
	})
	return append(commands, c), err
}

// batchWithErased returns the extracts in an '$extracts' event, or nil if none belongs to an event that was erased up to
// position by. It searches the text first, because decoding is much slower.
func batchWithErased(v *fsm.View, position, by uint64) ([]event.Extract, error) {
	erased := func(p uint64) bool { return v.Erasures.ErasedBy(p, min(by, v.Erasures.Newest())) }
	e, err := v.Log().Read(position) // bypass the view, which hides the payload
	for rest := range bytes.SplitSeq(e.Data, []byte(`"position":`)) {
		digits, _, _ := bytes.Cut(rest, []byte(","))
		if p, err := strconv.ParseUint(string(digits), 10, 64); err != nil || !erased(p) {
			continue
		}
		all, err := event.DecodeExtraction(&e)
		if !slices.ContainsFunc(all, func(x event.Extract) bool { return erased(x.Position) }) {
			all = nil // the match was a field of the data
		}
		return all, err
	}
	return nil, err
}

// hasEnded reports whether a stream was deleted whole at or after a version. That version must be deleted.
func hasEnded(v *fsm.View, stream string, version uint64) (bool, error) {
	hidden := v.Index().Hidden()
	v.Index().Hide(nil)
	defer v.Index().Hide(hidden)
	it := v.Index().Stream(stream, version, false)
	defer it.Close()
	for position, ok := it.Next(); ok && v.Deletions.Deleted(position); position, ok = it.Next() {
		if v.Deletions.EndsStream(position) {
			return true, nil
		}
	}
	return false, it.Err()
}

// sameForm reports whether two upcasts of an event have the same result.
func sameForm(a, b *event.Event) bool { return a.Type == b.Type && bytes.Equal(a.Data, b.Data) }
