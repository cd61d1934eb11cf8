package fold

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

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
	search  rowSearch
	rows    []refoldedRow // the rows that are not stored yet, sorted by key; empty until the search has finished
	unkeyed []index.Pair  // deletions of the failures without a row that erased events caused

	// includesAllStreams is for estimating the work of nodes up to release 0.8, which fold a stream's row again even if its erased
	// events change no row.
	includesAllStreams bool

	// Prepare works in rounds, each of which brings all rows to one position.
	roundPosition uint64
	roundRows     int    // number of rows that have reached roundPosition
	reached       uint64 // position of the last complete round
	scanned       uint64 // skipUnchanged has read the events up to this position
	backlog       uint64 // positions that were appended during the last complete round
	isOutpaced    bool   // a round has failed to reduce the backlog
}

// refoldedRow is the progress of a Refold in one row.
type refoldedRow struct {
	key         string
	firstErased uint64        // no earlier erased event affects the row
	at          uint64        // position up to which the row has been folded again
	changes     index.Changes // differences between the row's new and stored records
	entries     []index.Pair  // changes of the row's index entries

	// obsolete deletes event records of erased events. No reader needs those, so the deletions may be stored before the other
	// changes. After a crash, a Refold finds the row and its other records through the event records, so changes holds the
	// deletion for the first erased event, and for each that has another record.
	obsolete       []index.Pair
	hasErasedEvent bool

	deletedAt uint64 // position of the last deletion of the row's stream up to at, or 0
	changedAt uint64 // position of the last event in which skipUnchanged has found the row, or 0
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

// Step reads up to about BatchEvents events. It returns changes that the caller must store atomically before it folds newer
// events. A row changes in the step that completes it. The changes of the last step record the completion.
func (r *Refold) Step(h *History) ([]index.Pair, error) {
	if !r.hasAllRows() {
		return nil, r.findRows(h, BatchEvents)
	}
	if len(r.rows) == 0 {
		return r.Finish(h)
	}
	row := &r.rows[0]
	if _, err := row.foldPage(h); err != nil {
		return nil, err
	}
	if row.at < h.Through {
		obsolete := row.obsolete
		row.obsolete = nil
		return obsolete, nil
	}
	pairs, err := row.appendChanges(nil, h)
	*row = refoldedRow{} // frees the changes
	r.rows = r.rows[1:]
	return append(pairs, h.cursor()), err
}

// Prepare folds up to about BatchEvents events, and keeps the changes in memory. It returns the position to report as the
// generation's progress, or 0 if that is unchanged. The caller must repeat it until that position is h.Through.
//
// The progress is normally the position that all rows have reached. Under heavy appends, that position may never come close
// enough for an activation. Once rounds stop gaining on the log, waiting cannot reduce the work of Finish, and Prepare reports
// that it has nearly caught up.
func (r *Refold) Prepare(h *History) (progress uint64, err error) {
	if !r.hasAllRows() {
		return 0, r.findRows(h, BatchEvents)
	}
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
	if r.reached == r.roundPosition {
		r.roundPosition = max(r.roundPosition, h.Through)
	}
	if r.roundRows == 0 {
		if isDone, err := r.skipUnchanged(h, r.roundPosition, BatchEvents); !isDone || err != nil {
			return 0, err
		}
	}
	for work := 0; r.roundRows < len(r.rows); {
		row := &r.rows[r.roundRows]
		if row.at >= r.roundPosition {
			r.roundRows++
			continue
		}
		if work >= BatchEvents {
			return 0, nil
		}
		events, err := row.foldPage(h)
		if err != nil {
			return 0, err
		}
		work += events + 1
	}
	r.roundRows = 0
	r.reached = r.roundPosition
	return r.reached, nil
}

// eventsPerVisit is the number of events that can be read in the time that it takes to look for the new events of one row.
const eventsPerVisit = 4

// skipUnchanged reads the events after the last complete round, and advances the rows that none of them concerns to position
// through. It does nothing if visiting all rows is faster. If there are more than limit events, it must be called again.
func (r *Refold) skipUnchanged(h *History, through uint64, limit int) (isDone bool, err error) {
	if r.reached == 0 || through > r.reached+uint64(eventsPerVisit*len(r.rows)) {
		return true, nil
	}
	for r.scanned = max(r.scanned, r.reached); r.scanned < through; r.scanned++ {
		if limit == 0 {
			return false, nil
		}
		limit--
		keys, err := h.keysAt(r.scanned + 1)
		if err != nil {
			return false, err
		}
		for _, key := range keys {
			i, isAffected := slices.BinarySearchFunc(r.rows, key, func(row refoldedRow, key string) int { return strings.Compare(row.key, key) })
			if isAffected {
				r.rows[i].changedAt = r.scanned + 1
			}
		}
	}
	for i := range r.rows {
		if row := &r.rows[i]; row.changedAt <= row.at {
			row.at = max(row.at, through)
		}
	}
	return true, nil
}

// keysAt returns the keys of the rows that the event or the stream deletion at a position may change.
func (h *History) keysAt(position uint64) ([]string, error) {
	e, err := h.Read(position)
	switch err = cmp.Or(err, h.Stop()); {
	case err != nil:
		return nil, err
	case h.Generation.ByStream() && event.IsDeletion(&e):
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return nil, err
		}
		return EndedStreams(h.Generation, body), nil
	case h.Generation.ByStream():
		return []string{e.Stream}, nil
	}
	folded, err := h.Resolve(h.Generation, &e)
	if err != nil || folded == nil {
		return nil, err
	}
	return h.Catalog.KeysOf(h.Generation, folded), nil
}

// Finish folds the remaining events, and returns the changes of all rows with the record of the completion. The records that
// result do not depend on earlier calls of Prepare. If the caller does not store the changes, r remains usable.
func (r *Refold) Finish(h *History) (all []index.Pair, err error) {
	if err := r.findRows(h, math.MaxInt); err != nil {
		return nil, err
	}
	if _, err := r.skipUnchanged(h, h.Through, math.MaxInt); err != nil {
		return nil, err
	}
	all = make([]index.Pair, 0, changesPerRow*len(r.rows))
	for i := range r.rows {
		row := &r.rows[i]
		for row.at < h.Through {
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
	pairs = append(pairs, r.changes.Pairs...)
	pairs = append(pairs, r.obsolete...)
	return append(pairs, r.entries...), nil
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
	if r.at == 0 {
		start, err := r.lastIntactSnapshot(h)
		if err != nil {
			return 0, err
		}
		if Exists(&start) {
			r.changes.Set(KeysOf(h.Generation).rowRecord(key, &start))
			r.at = start.Last
		}
	}
	page, err := h.page(key, r.at)
	if err != nil {
		return 0, err
	}

	keys := KeysOf(h.Generation)
	row, err := r.open(keys)
	if err != nil {
		return 0, err
	}
	var history index.Changes
	var erased []uint64 // the erased events that have an event record
	var input projection.Input
	for _, p := range page.positions {
		if page.recorded { // delete every record that the event may have written, unless it writes it again
			setAll(&history, keys.deletionsAt(key, p))
		}
		switch {
		case !page.recorded || h.Generation.ByStream():
		case h.Erasures.ErasedBefore(p, h.Generation.ID):
			erased = append(erased, p)
		default:
			history.Set(index.Pair{Key: keys.Event(key, p)})
		}
		pairs, err := h.foldAt(&row, p, page.recorded, &input)
		if err != nil {
			return 0, err
		}
		setAll(&history, pairs)
		if h.Generation.ByStream() && h.Deletions.IsDeletion(p) {
			r.deletedAt = p
		}
	}
	r.at = page.through
	record := keys.rowRecord(key, new(row.Row()))
	r.changes.Set(record)
	if err := r.addDifferent(h.Records, history.Pairs); err != nil {
		return 0, err
	}
	r.deleteEventRecords(keys, erased)

	// If newer events have changed the stored row, their page will compute the entries again.
	r.entries, err = entryChanges(h.Generation, h.Records, []index.Pair{record}, nil)
	return len(page.positions), err
}

// open returns the row as of r.at. It never reads the stored row, which includes the erased events.
func (r *refoldedRow) open(keys Keys) (OpenRow, error) {
	value, _ := r.changes.Get(keys.Row(r.key))
	if value == nil {
		return Open(r.key, projection.Row{}), nil
	}
	row, err := projection.DecodeRow(value)
	return Open(r.key, row), err
}

// lastIntactSnapshot returns the newest snapshot of the row that precedes the erased events, or the zero Row if the row must be
// folded from its first event. That includes rows keyed by stream, whose snapshots DropRowHistory may delete at any time.
func (r *refoldedRow) lastIntactSnapshot(h *History) (projection.Row, error) {
	before := min(r.firstErased, h.Through)
	if h.Generation.ByStream() || before == 0 {
		return projection.Row{}, nil
	}
	snapshot, err := NewReader(h.Records, h.Generation).Checkpoint(r.key, before-1)
	if err != nil || !Exists(&snapshot) {
		return projection.Row{}, err
	}
	return snapshot, nil
}

// deletionsAt returns the deletions of all records that an event may have written for a row, except its event record.
func (k Keys) deletionsAt(key string, position uint64) []index.Pair {
	return []index.Pair{
		{Key: k.Kept(key, position)}, {Key: k.Birth(position, key)}, {Key: k.Failure(position, key)}, {Key: k.ended(key, position, 0).Key},
	}
}

// deleteEventRecords adds the deletions of the event records of erased events to r.changes or r.obsolete.
func (r *refoldedRow) deleteEventRecords(keys Keys, erased []uint64) {
	isChanged := func(p index.Pair) bool {
		_, changed := r.changes.Get(p.Key)
		return changed
	}
	for _, position := range erased {
		deletion := index.Pair{Key: keys.Event(r.key, position)}
		if !r.hasErasedEvent || slices.ContainsFunc(keys.deletionsAt(r.key, position), isChanged) {
			r.changes.Set(deletion)
		} else {
			r.obsolete = append(r.obsolete, deletion)
		}
		r.hasErasedEvent = true
	}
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

// foldAt applies the event or the stream deletion at a position to a row, and returns the changes of the row's history. If
// isRecorded is false, the event may belong to other rows. in is scratch space.
func (h *History) foldAt(row *OpenRow, position uint64, isRecorded bool, in *projection.Input) ([]index.Pair, error) {
	g, key := h.Generation, row.change.key
	e, err := h.Read(position)
	err = cmp.Or(err, h.Stop())
	if err != nil {
		return nil, err
	}
	if g.ByStream() && event.IsDeletion(&e) {
		body, err := event.DecodeDeletion(&e)
		if err != nil || !slices.Contains(EndedStreams(g, body), key) {
			return nil, err
		}
		history := deletionHistory(g, key, &row.change.Row, position)
		*row = Open(key, projection.Row{})
		return history, nil
	}

	folded, err := h.Resolve(g, &e)
	if err != nil || folded == nil {
		return nil, err
	}
	if !isRecorded && !slices.Contains(h.Catalog.KeysOf(g, folded), key) {
		return nil, nil
	}
	row.FoldEvent(h.Catalog, g, folded, in)
	history, _ := row.appendHistory(nil, g)
	return history, nil
}

func setAll(changes *index.Changes, pairs []index.Pair) {
	for _, p := range pairs {
		changes.Set(p)
	}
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
	for _, pair := range kept { // each deletion has left a snapshot (deletionHistory)
		p := ^positionAtEnd(pair.Key)
		if h.Deletions.IsDeletion(p) {
			page.positions = append(page.positions, p)
		}
	}
	slices.Sort(page.positions)
	return page, cmp.Or(it.Err(), err)
}
