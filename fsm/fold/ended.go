package fold

import (
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// In a projection keyed by stream, fully deleting a stream deletes (ends) its row at the position of the deletion. Rows
// of other projections keep the effects of the deleted events.

// EndGuardedRows calls EndRows for each live generation with guards.
func (a *Append) EndGuardedRows(body *event.StreamsDeleted, at uint64) error {
	for _, g := range a.catalog.Guarding() {
		if err := a.EndRows(g, body, at); err != nil {
			return err
		}
	}
	return nil
}

// EndCost returns the share of an append's budget that EndGuardedRows needs for a stream. It counts the rows with
// indexes, which Apply must parse to find their entries.
func EndCost(c *projection.Catalog, rows Source, stream string) (share float64, err error) {
	for _, g := range c.Guarding() {
		if !g.ByStream() || len(g.Indexes()) == 0 {
			continue
		}
		row, _, err := rows.Row(KeysOf(g).Row(stream))
		if err != nil {
			return 0, err
		}
		if row != nil {
			const entryBytes = 256 // deleting an entry counts as parsing this many bytes
			share += float64(len(row)+len(g.Indexes())*entryBytes) / maxGuardBytes
		}
	}
	return share, nil
}

// EndRows deletes g's rows for the streams that the deletion at position at removes entirely.
func (a *Append) EndRows(g *projection.Generation, body *event.StreamsDeleted, at uint64) error {
	if !g.ByStream() {
		return nil
	}
	for _, stream := range EndedStreams(g, body) {
		row, err := a.row(g, stream)
		if err != nil {
			return err
		}
		pairs := deletionHistory(g, stream, &row, at)
		if Exists(&row) {
			pairs = append(pairs, index.Pair{Key: KeysOf(g).Row(stream)})
		}
		if err := a.noteRow(g, pairs, knownStates{}); err != nil {
			return err
		}
	}
	return nil
}

// EndedStreams returns the streams that a deletion removes entirely and that may have a row in g.
func EndedStreams(g *projection.Generation, body *event.StreamsDeleted) (names []string) {
	filter := g.Filter()
	filter.Query = event.Query{}
	for i := range body.Streams {
		d := &body.Streams[i]
		if d.Whole && filter.Matches(&event.Event{Stream: d.Stream}) {
			names = append(names, d.Stream)
		}
	}
	return names
}

// MayHaveRows reports whether g is keyed by stream, and may have had a row for one of the streams in body.
func MayHaveRows(g *projection.Generation, body *event.StreamsDeleted) bool {
	filter := g.Filter()
	filter.Query = event.Query{}
	matches := func(d event.DeletedStream) bool { return filter.Matches(&event.Event{Stream: d.Stream}) }
	return g.ByStream() && slices.ContainsFunc(body.Streams, matches)
}

// deletionHistory returns the records that the deletion of a row's stream changes, except that of the row itself.
func deletionHistory(g *projection.Generation, key string, row *projection.Row, at uint64) []index.Pair {
	keys := KeysOf(g)
	end := projection.Row{Last: at}
	// Record the deletion even if the row does not exist, for two reasons. A node that rebuilds the projection may lack
	// the payloads, and therefore the row. And a row that was deleted earlier may reappear once one of its events is
	// erased.
	pairs := []index.Pair{{Key: keys.Kept(key, at), Value: end.Encode(nil)}, keys.ended(key, at, row.Begun)}
	if row.Failed != nil {
		pairs = append(pairs, index.Pair{Key: keys.Failure(row.Failed.Position, key)})
	}
	return pairs
}

// endedTogether limits the records that one batch writes for deleted rows. The batch's last deletion may exceed it.
const endedTogether = 10_000

// endDeletedRows deletes the rows of the streams deleted in the position range (after, through]. It stops early after
// endedTogether records, and returns the position that it reached.
func (b *Batch) endDeletedRows(rows *Append, after, through uint64) (reached uint64, err error) {
	if !b.Generation.ByStream() {
		return through, nil
	}
	reached = through
	err = b.EachDeletion(b.Log, after, through, func(e *event.Event, body *event.StreamsDeleted) (bool, error) {
		err := rows.EndRows(b.Generation, body, e.Position)
		if len(rows.Changes.Pairs) >= endedTogether {
			reached = e.Position
		}
		return e.Position < reached, err
	})
	return reached, err
}

// HasEndedRows reports whether the stored records of g include the deletion of a row.
func HasEndedRows(x *index.Index, g *projection.Generation) (bool, error) {
	pairs, _, _, err := x.Rows(KeysOf(g).Prefix(endedPrefix), nil, 1, nil)
	return len(pairs) > 0, err
}

// DropRowHistory deletes the row snapshots that predate the full deletion of the streams in body. It keeps the records that
// mark when the rows were deleted.
func DropRowHistory(x *index.Index, deletions *removed.Deletions, g *projection.Generation, body *event.StreamsDeleted) error {
	keys := KeysOf(g)
	filter := g.Filter()
	filter.Query = event.Query{}
	for i := range body.Streams {
		if !filter.Matches(&event.Event{Stream: body.Streams[i].Stream}) {
			continue
		}
		prefix := keys.OfRow(KeptPrefix, body.Streams[i].Stream)
		if err := dropKeptOfRow(x, deletions, prefix); err != nil {
			return err
		}
	}
	return nil
}

// dropKeptOfRow is DropRowHistory for the one row whose snapshots have the given key prefix.
func dropKeptOfRow(x *index.Index, deletions *removed.Deletions, prefix []byte) error {
	const pageSize = 512 // records per read
	var from []byte
	pastDeletion := false
	for {
		pairs, _, _, err := x.Rows(prefix, from, pageSize, nil) // the newest comes first
		if err != nil {
			return err
		}
		var obsolete []index.Pair
		for _, p := range pairs {
			row, err := projection.DecodeRow(p.Value)
			if err != nil {
				return err
			}
			if !Exists(&row) {
				pastDeletion = pastDeletion || deletions.IsDeletion(math.MaxUint64-positionAtEnd(p.Key))
			} else if pastDeletion {
				obsolete = append(obsolete, index.Pair{Key: p.Key})
			}
		}
		if len(obsolete) > 0 {
			if err := x.WriteRows(obsolete); err != nil {
				return err
			}
		}
		if len(pairs) < pageSize {
			break
		}
		from = append(pairs[len(pairs)-1].Key, 0)
	}
	return nil
}
