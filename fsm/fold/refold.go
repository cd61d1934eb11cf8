package fold

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Refold removes erased events from the records that a generation shares with its predecessor. A row depends only on
// its own events, so folding the affected rows again gives the records of a full rebuild. Refold returns the changes
// and writes nothing. It is not safe for concurrent use, but newer events may be folded between two calls.
//
// A generation without guards stores each row as soon as it is complete (Step). One with guards must change all rows at its
// activation (Finish), and folds most of their events beforehand (Prepare).
type Refold struct {
	rows    []refoldedRow // the rows that are not stored yet
	unkeyed []index.Pair  // deletions of the failures without a row that erased events caused

	// Prepare works in rounds, each of which brings all rows to one position.
	roundPosition uint64
	roundRows     int    // number of rows that have reached roundPosition
	backlog       uint64 // positions that were appended during the last complete round
	isOutpaced    bool   // a round has failed to reduce the backlog
}

// refoldedRow is the progress of a Refold in one row.
type refoldedRow struct {
	key     string
	at      uint64        // position up to which the row has been folded again
	changes index.Changes // differences between the row's new and stored records

	deletedAt uint64 // position of the last deletion of the row's stream up to at, or 0
}

// History provides the events and records that a Refold reads. Batch.Store and Batch.Log are not used.
type History struct {
	Batch
	Records Records
	Through uint64                                     // position up to which Records are folded
	Streams *index.View                                // must include Through, and must not hide deleted events
	Read    func(position uint64) (event.Event, error) // must return erased payloads that are still stored
}

// RefoldedPosition returns the position before which all erasures have been applied to the stored records of g. The records
// are complete if it is at least g.ID.
func RefoldedPosition(rows Source, g *projection.Generation) (uint64, error) {
	value, _, err := rows.Row(KeysOf(g).Prefix(refoldedPrefix))
	if err != nil || value == nil {
		return g.Origin(), err
	}
	return decodeCursor(value)
}

// RefoldAll returns all changes of a Refold at once.
func (h *History) RefoldAll() ([]index.Pair, error) {
	r, err := h.NewRefold()
	if err != nil {
		return nil, err
	}
	return r.Finish(h)
}

// Step folds up to about BatchEvents events. If that completes a row, it returns the row's changes, which the caller
// must store atomically before it folds newer events. The changes of the last step record the completion.
func (r *Refold) Step(h *History) ([]index.Pair, error) {
	if len(r.rows) == 0 {
		return r.Finish(h)
	}
	row := &r.rows[0]
	if _, err := row.foldPage(h); err != nil || row.at < h.Through {
		return nil, err
	}
	pairs, err := row.appendChanges(nil, h)
	*row = refoldedRow{} // frees the changes
	r.rows = r.rows[1:]
	return append(pairs, h.cursor()), err
}

// Prepare folds up to about BatchEvents events, and keeps the changes in memory. It returns the position to report as the
// generation's progress, or 0 if that is unchanged. The caller must repeat it until that position is h.Through.
//
// The progress is normally the position that all rows have reached. A round visits every row, so under heavy appends that
// position may never come close enough for an activation. Once rounds stop gaining on the log, waiting cannot reduce the work
// of Finish, and Prepare reports that it has nearly caught up.
func (r *Refold) Prepare(h *History) (progress uint64, err error) {
	progress, err = r.continueRound(h)
	if err != nil {
		return 0, err
	}
	if progress > 0 {
		backlog := h.Through - progress
		r.isOutpaced = r.isOutpaced || r.backlog > 0 && backlog >= r.backlog
		r.backlog = backlog
	}
	if r.isOutpaced {
		progress = max(progress, h.Through-1)
	}
	return progress, nil
}

// continueRound does the work of Prepare. If it completes a round, it returns the position that all rows have reached.
// Otherwise it returns 0.
func (r *Refold) continueRound(h *History) (reached uint64, err error) {
	if r.roundRows == 0 && (len(r.rows) == 0 || r.rows[0].at >= r.roundPosition) {
		r.roundPosition = h.Through
	}
	for work := 0; r.roundRows < len(r.rows); work++ {
		if work >= BatchEvents {
			return 0, nil
		}
		row := &r.rows[r.roundRows]
		events, err := row.foldPage(h)
		if err != nil {
			return 0, err
		}
		work += events
		if row.at >= r.roundPosition {
			r.roundRows++
		}
	}
	r.roundRows = 0
	return r.roundPosition, nil
}

// Finish folds the remaining events, and returns the changes of all rows with the record of the completion. The records that
// result do not depend on earlier calls of Prepare. If the caller does not store the changes, r remains usable.
func (r *Refold) Finish(h *History) (all []index.Pair, err error) {
	for i := range r.rows {
		row := &r.rows[i]
		for more := true; more; more = row.at < h.Through {
			if _, err := row.foldPage(h); err != nil {
				return nil, err
			}
		}
		if all, err = row.appendChanges(all, h); err != nil {
			return nil, err
		}
	}
	unkeyed, err := withoutUnkeyed(h.Generation, r.unkeyed, h.Records)
	completion := index.Pair{Key: KeysOf(h.Generation).Prefix(refoldedPrefix), Value: encodeCursor(h.Generation.ID)}
	return append(append(all, unkeyed...), completion, h.cursor()), err
}

// cursor must be stored with each row, because the stored cursor may precede events that did not change the old row but are
// part of the new one.
func (h *History) cursor() index.Pair {
	return index.Pair{Key: KeysOf(h.Generation).Cursor(), Value: encodeCursor(h.Through)}
}

// appendChanges appends the changes of a complete row and of its index entries to pairs.
func (r *refoldedRow) appendChanges(pairs []index.Pair, h *History) ([]index.Pair, error) {
	if err := r.dropWipeableHistory(h); err != nil {
		return nil, err
	}
	entries, err := entryChanges(h.Generation, h.Records, r.changes.Pairs, nil)
	return append(append(pairs, r.changes.Pairs...), entries...), err
}

// dropWipeableHistory turns the snapshots of a deleted stream into deletions once its payloads may be wiped. They may have
// been computed earlier, and must not bring back what DropRowHistory has since removed from the disk.
func (r *refoldedRow) dropWipeableHistory(h *History) error {
	for _, p := range r.changes.Pairs {
		if p.Key[kindOffset] != KeptPrefix || p.Value == nil {
			continue
		}
		snapshot, err := projection.DecodeRow(p.Value)
		if err != nil {
			return err
		}
		if Exists(&snapshot) && snapshot.Last < r.deletedAt && h.Deletions.IsWipeable(snapshot.Last) {
			r.changes.Set(index.Pair{Key: p.Key})
		}
	}
	return nil
}

// foldPage folds the next events of the row, if there are any, and adds the records that differ from the stored ones to
// r.changes. It returns the number of events.
func (r *refoldedRow) foldPage(h *History) (events int, err error) {
	if r.at >= h.Through {
		return 0, nil
	}
	key := r.key
	page, err := h.page(key, r.at)
	if err != nil {
		return 0, err
	}

	keys := KeysOf(h.Generation)
	rows := NewAppend(h.Catalog, h.Records)
	rows.only = key
	rows.batched = map[string]knownStates{}
	row := index.Pair{Key: keys.Row(key)}
	row.Value, _ = r.changes.Get(row.Key) // nil on the first page, which hides the stored row
	r.changes.Set(row)
	rows.Changes.Set(row)
	for _, p := range page.positions {
		if page.recorded { // delete every record that the event may have written, unless it writes it again
			rows.note([]index.Pair{
				{Key: keys.Event(key, p)}, {Key: keys.Kept(key, p)}, {Key: keys.Birth(p, key)},
				{Key: keys.Failure(p, key)}, {Key: keys.ended(key, p, 0).Key},
			})
		}
		if err := h.foldAt(rows, p); err != nil {
			return 0, err
		}
		if h.Generation.ByStream() && h.Deletions.IsDeletion(p) {
			r.deletedAt = p
		}
	}
	r.at = page.through
	return len(page.positions), r.addDifferent(h.Records, rows.Changes.Pairs)
}

// addDifferent adds the pairs that change a record to r.changes. Most records of a long row stay the same.
func (r *refoldedRow) addDifferent(records Records, pairs []index.Pair) error {
	slices.SortFunc(pairs, func(x, y index.Pair) int { return bytes.Compare(x.Key, y.Key) })
	keys := make([][]byte, len(pairs))
	for i, p := range pairs {
		keys[i] = p.Key
	}
	stored, _, err := records.Values(keys...)
	for i, value := range stored {
		same := (value == nil) == (pairs[i].Value == nil) && bytes.Equal(value, pairs[i].Value)
		_, changed := r.changes.Get(keys[i])
		if changed || !same {
			r.changes.Set(pairs[i])
		}
	}
	return err
}

// foldAt applies the event or the stream deletion at a position to rows.
func (h *History) foldAt(rows *Append, position uint64) error {
	e, err := h.Read(position)
	err = cmp.Or(err, h.Stop())
	if err != nil {
		return err
	}
	if event.IsDeletion(&e) {
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return err
		}
		return rows.EndRows(h.Generation, body, position)
	}
	folded, err := h.asFolded(&e)
	if err != nil || folded == nil {
		return err
	}
	return rows.FoldAccepted(h.Generation, folded)
}

// rowPage lists the events that may affect a row, in a range of the log.
type rowPage struct {
	positions []uint64 // ascending
	through   uint64   // end of the range
	recorded  bool     // the events belong to the row, which may have stored records of them
}

// page returns the next events of a row after a position.
func (h *History) page(key string, after uint64) (rowPage, error) {
	if h.Generation.ByStream() {
		return h.streamPage(key, after)
	}
	stored := NewReader(h.Records, h.Generation)
	row, err := stored.Row(key)
	if err != nil {
		return rowPage{}, err
	}
	if row.Failed != nil && row.Failed.Position <= after { // a failed row records no events, so any may belong to it
		page := rowPage{through: min(after+BatchEvents, h.Through)}
		for p := after + 1; p <= page.through; p++ {
			page.positions = append(page.positions, p)
		}
		return page, nil
	}

	page := rowPage{through: h.Through, recorded: true}
	page.positions, err = stored.Events(key, after+1, h.Through+1, BatchEvents)
	if len(page.positions) == BatchEvents {
		page.through = page.positions[BatchEvents-1]
	} else if row.Failed != nil {
		page.positions = append(page.positions, row.Failed.Position)
		page.through = row.Failed.Position
	}
	return page, err
}

// streamPage returns the next events and deletions of a stream after a position.
func (h *History) streamPage(stream string, after uint64) (rowPage, error) {
	page := rowPage{through: h.Through, recorded: true}
	it := h.Streams.Stream(stream, 0, false)
	defer it.Close()
	it.Seek(after + 1)
	for p, ok := it.Next(); ok && p <= page.through; p, ok = it.Next() {
		page.positions = append(page.positions, p)
		if len(page.positions) == BatchEvents {
			page.through = p
		}
	}

	keys := KeysOf(h.Generation)
	kept, err := h.Records.RowsBefore(keys.OfRow(KeptPrefix, stream), keys.Kept(stream, page.through), keys.Kept(stream, after), math.MaxInt)
	for _, pair := range kept { // each deletion has left a snapshot (endedByDeletion)
		p := ^positionAtEnd(pair.Key)
		if h.Deletions.IsDeletion(p) {
			page.positions = append(page.positions, p)
		}
	}
	slices.Sort(page.positions)
	return page, cmp.Or(it.Err(), err)
}
