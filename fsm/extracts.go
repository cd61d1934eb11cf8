package fsm

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Before the payloads of deleted events go, the leader writes into '$extracts' which of their members the projections read that
// count them: their extracts. A rule gets the same values from an extract as from the whole event. So each fold gives the same rows as
// before: on a node that builds them again, on a new one, and as of an earlier position.

const (
	// extractsTogether is how many bytes of extracts are looked for at once. If the events of one deletion need more than
	// extractsMost, they stay whole.
	extractsTogether = 8 << 20
	extractsMost     = 128 << 20
	// rewrittenTogether is how many events with extracts are written again at once.
	rewrittenTogether = 64
)

// Bits of the first byte of an extract's record.
const (
	extractOfRow   = 1 << iota // it is for the row of the event's own stream, too
	extractRenamed             // the record has the new name of the type
)

// extractKey returns the key of an extract in the index. No generation has the number 0.
func extractKey(position uint64) []byte {
	return binary.BigEndian.AppendUint64(rowKeys{}.prefix(extractPrefix), position)
}

// extractPairs returns the records of extracts.
func extractPairs(all []event.Extract) []index.Pair {
	pairs := make([]index.Pair, len(all))
	for i, x := range all {
		value := []byte{0}
		if x.OfRow {
			value[0] = extractOfRow
		}
		if x.Type != "" {
			value[0] |= extractRenamed
			value = append(binary.AppendUvarint(value, uint64(len(x.Type))), x.Type...)
		}
		value = binary.AppendUvarint(binary.AppendUvarint(value, uint64(x.Size)), uint64(len(x.Data)))
		pairs[i] = index.Pair{Key: extractKey(x.Position), Value: append(append(value, x.Data...), x.Meta...)}
	}
	return pairs
}

// hideExtracts removes the payload of an event with an extract of an erased event. The leader soon writes the others again.
func hideExtracts(e *event.Event, erasures *Erasures) {
	if e.Stream != event.StreamExtracts || e.Erased || erasures == nil {
		return
	}
	all, err := event.DecodeExtraction(e)
	if err != nil || slices.ContainsFunc(all, func(x event.Extract) bool { return erasures.Erased(x.Position) }) {
		e.Erased, e.Data, e.Meta = true, []byte("null"), nil
	}
}

// extracts finds the extracts of deleted events.
type extracts struct {
	rows      rowSource
	deletions *Deletions
}

// of returns an event as a generation folds it. If its payload is gone, that is a copy with its extract. If there is none, the copy
// has no payload: then nothing is left of its row.
func (x extracts) of(g *projection.Generation, e *event.Event) (*event.Event, error) {
	if x.rows == nil || e.ErasedCopy || !e.Erased && !x.deletions.Gone(e.Position) {
		return e, nil
	}
	value, _, err := x.rows.Row(extractKey(e.Position))
	if err != nil {
		return nil, err
	}
	left := *e
	left.Erased, left.Data, left.Meta = true, nil, nil
	if value == nil || g.ByStream() && value[0]&extractOfRow == 0 {
		return &left, nil
	}
	rest, whole := value[1:], true
	if value[0]&extractRenamed != 0 {
		var name []byte
		name, rest, whole = cutPart(rest)
		left.Type = string(name)
	}
	size, n := binary.Uvarint(rest)
	data, meta, ok := cutPart(rest[max(n, 0):])
	if !whole || n <= 0 || !ok {
		return nil, &index.CorruptError{Key: extractKey(e.Position), Reason: "malformed extract"}
	}
	left.Erased, left.DataSize, left.Data, left.Meta = false, uint32(size), data, meta
	left.Schema = event.BeforeSchemas // it has the form that was folded, which no upcast changes
	return &left, nil
}

// cutPart returns the part of b that its length stands before, and what follows.
func cutPart(b []byte) (part, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n : n+int(size)], b[n+int(size):], true
}

// changesNoRow reports whether a generation has no rule for a type. Such events need no extracts.
func changesNoRow(g *projection.Generation, typ string) bool {
	folds, _ := g.Concerns(typ)
	return !folds && g.Version >= event.ClusterVersionStranded
}

// decideExtracts accepts extracts of deleted events.
func (m *Machine) decideExtracts(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position = m.next()
	all, err := event.DecodeExtraction(e)
	if err != nil {
		return refused(err.Error()), nil //nolint:nilerror // whoever proposed it gets the reason
	}
	for _, x := range all {
		if !m.state.deletions.Deleted(x.Position) || m.state.erasures.Erased(x.Position) {
			return refused(event.TryAgain + fmt.Sprintf("the event at position %d is not deleted, or it was erased", x.Position)), nil
		}
	}
	return m.accept(c, now, extractPairs(all))
}

// droppedExtracts returns the records of extracts that an event deletes, after it was applied. Those of erased events go with the release.
func (r Removals) droppedExtracts(e *event.Event) (pairs []index.Pair) {
	if e.Stream != event.StreamErasures || e.Type != event.TypeErasuresReleased || r.deletions == nil {
		return nil
	}
	for _, position := range r.erasures.between(r.erasures.before, r.erasures.released) {
		if r.deletions.Deleted(position) {
			pairs = append(pairs, index.Pair{Key: extractKey(position)})
		}
	}
	return pairs
}

// extraction looks for what projections read of deleted events.
type extraction struct {
	view        *View
	catalog     *projection.Catalog
	generations []*projection.Generation
	reads       map[string]*projection.Reads // by the generations that count the events, and the type that these have for them

	found []event.Extract
	bytes int             // size of found
	held  map[string]bool // projections that need whole events of the deletion
}

// deletion adds the extracts of the events that a deletion deletes. If a projection needs the whole events, it notes that in held.
func (x *extraction) deletion(ctx context.Context, body *event.StreamsDeleted) error {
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
		events := Selection{Filter: event.Filter{Stream: d.Stream}, After: positions[0] - 1, Before: positions[len(positions)-1] + 1}
		err = x.view.Each(ctx, events, func(e *event.Event) (bool, error) {
			payloads += len(e.Data) + len(e.Meta)
			x.add(e, counting)
			if x.bytes-before > extractsMost {
				x.hold(counting)
			}
			return len(x.held) == 0, nil
		})
		if err != nil {
			return err
		}
	}
	if 2*(x.bytes-before) > payloads { // then it is not worth it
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

// counting returns the generations that may have counted events of a stream, and have not ended their row since.
func (x *extraction) counting(d *event.DeletedStream) (all []*projection.Generation, err error) {
	for _, g := range x.generations {
		filter := g.Filter()
		filter.Query = event.Query{}
		if !filter.Matches(&event.Event{Stream: d.Stream}) {
			continue
		}
		if g.ByStream() {
			if ended, err := x.view.hasEnded(d.Stream, d.Through); err != nil {
				return nil, err
			} else if ended {
				continue
			}
		}
		all = append(all, g)
	}
	return all, nil
}

// add adds the extract of an event, if one of some generations counts it.
func (x *extraction) add(e *event.Event, some []*projection.Generation) {
	var counting []*projection.Generation
	var folded *event.Event
	same, ofRow, of := true, false, []byte(nil)
	for _, g := range some {
		if !g.Matches(e) || g.Unseen.Has(e.Position) {
			continue
		}
		brought, err := x.catalog.Upcast(g, e)
		if err == nil && brought.Type == e.Type && changesNoRow(g, e.Type) {
			continue
		}
		if folded == nil {
			folded = brought
		}
		same = same && err == nil && brought.Type == folded.Type && bytes.Equal(brought.Data, folded.Data)
		counting, ofRow, of = append(counting, g), ofRow || g.ByStream(), binary.AppendUvarint(of, g.ID)
	}
	complete := x.catalog.Complete() // else a row that is built again may still have an erased event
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
	if folded.Type != e.Type {
		found.Type = folded.Type
	}
	x.found = append(x.found, found)
	x.bytes += found.Bytes()
}

// withoutErased returns the commands that write extracts again without those of erased events, and then erase what had them. There are
// none if no extract in the log is of an event that was erased up to a position. id is that of the erasure.
func (m *Machine) withoutErased(ctx context.Context, through uint64, id string) (commands []event.Command, err error) {
	v := m.View(0)
	defer v.Close()
	if v.deletions == nil {
		return nil, nil
	}
	released, _ := v.erasures.Released()
	there := false
	for _, position := range v.erasures.between(released, through) {
		value, _, err := v.image.index.Row(extractKey(position))
		if there = there || value != nil; err != nil {
			return nil, err
		}
	}
	if !there {
		return nil, nil
	}
	var again []event.Extract
	var erased []uint64
	err = v.Each(ctx, Selection{Filter: event.Filter{Stream: event.StreamExtracts}}, func(e *event.Event) (bool, error) {
		whole, err := v.image.log.Read(e.Position) // the view hides it
		if err != nil {
			return false, err
		}
		all, err := event.DecodeExtraction(&whole)
		if err != nil || !slices.ContainsFunc(all, func(x event.Extract) bool { return v.erasures.Erased(x.Position) }) {
			return true, err
		}
		erased = append(erased, e.Position)
		for i, p := range extractPairs(all) {
			newest, _, err := v.image.index.Row(p.Key) // another event may have it in a later form
			if err != nil {
				return false, err
			}
			if !v.erasures.Erased(all[i].Position) && bytes.Equal(newest, p.Value) {
				again = append(again, all[i])
			}
		}
		return len(erased) < rewrittenTogether, nil
	})
	if err != nil || len(erased) == 0 {
		return nil, err
	}
	if commands, err = extractCommands(again); err != nil {
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: id, Reason: "what projections have read of the events", Positions: erased, Through: v.position,
		History: event.History{Log: v.log, Ancestors: v.ancestors},
	})
	return append(commands, c), err
}
