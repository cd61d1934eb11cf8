package backup

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/positions"
)

// A stream is deleted in two steps. The deletion event hides the stream's events. Later, the leader appends a wipe permit
// (stored as "deletions-released"), which allows removing their payloads, also from backups.
//
// A restore to a point before the deletion therefore has two cases:
//   - The deletion has no permit. The payloads still exist, so the events reappear.
//   - The deletion has a permit. The payloads may be gone, so the new log must delete the events too.
//
// If the permit follows the restore point, the new log also receives the events' extracts (the fields that projections
// still need). It then has the same rows that the old cluster returns as of the restore point.
//
// The restored events are those up to the restore point, and the type copying holds the state of writing them to the new
// log.

// deletionHistory holds all stream deletions recorded in a backup.
type deletionHistory struct {
	restorePosition  uint64              // position of the last restored event
	catalogAtRestore *projection.Catalog // the projection definitions at the restore point
	byPosition       map[uint64]*event.StreamsDeleted
	permitPositions  map[uint64]uint64 // position of a deletion → position of its wipe permit
	permits          []wipePermit
	reductions       []wipePermit             // the erasures after the restore point that have removed fields from extracts
	timerCopies      map[uint64]uint64        // position of a timer's wipeable copy of deleted events → position of their deletion
	finalDeletions   map[string]finalDeletion // by stream: its restored events stay deleted, because a later deletion may have wiped them
}

// finalDeletion identifies the last deletion that may have wiped the payloads of a stream's restored events from the backup.
type finalDeletion struct {
	position      uint64
	isWholeStream bool // all restored events of the stream are deleted
}

// wipePermit lists the restored events whose payloads one permit has allowed to be wiped.
type wipePermit struct {
	position uint64
	events   *positions.Set
	catalog  *projection.Catalog // the projection definitions at that position, which determined the payload fields that were kept
}

// readDeletions collects the deletions and their wipe permits from a backup's system events.
func readDeletions(systemEvents []event.Event, restorePosition uint64) (*deletionHistory, error) {
	d := &deletionHistory{
		restorePosition: restorePosition,
		byPosition:      map[uint64]*event.StreamsDeleted{},
		permitPositions: map[uint64]uint64{},
		finalDeletions:  map[string]finalDeletion{},
	}
	definitions := fsm.NewDefinitions()
	for i := range systemEvents {
		e := &systemEvents[i]
		if e.Position > restorePosition && d.catalogAtRestore == nil {
			d.catalogAtRestore = definitions.Catalog()
		}
		err := d.add(e, definitions)
		if err != nil && e.Position <= restorePosition {
			return nil, err
		}
		if err != nil {
			break // past the restore point, an error means that earlier events were skipped as corrupt
		}
	}

	if d.catalogAtRestore == nil {
		d.catalogAtRestore = definitions.Catalog()
	}

	if err := d.findFinalDeletions(); err != nil {
		return nil, err
	}
	return d, d.findTimerCopies()
}

// add applies the system event e to definitions, and records it if it is a deletion or a wipe permit.
func (d *deletionHistory) add(e *event.Event, definitions *fsm.Definitions) (err error) {
	if err := definitions.Add(e); err != nil {
		return err
	}
	switch {
	case event.IsDeletion(e):
		d.byPosition[e.Position], err = event.DecodeDeletion(e)
	case e.Type == event.TypeDeletionsReleased:
		err = d.addPermit(e, definitions.Catalog())
	case event.IsErasure(e) && e.Position > d.restorePosition:
		err = d.addReduction(e, definitions.Catalog())
	}
	return err
}

// addReduction records the erasure e if it has reduced extracts to what the projections in catalog read.
func (d *deletionHistory) addReduction(e *event.Event, catalog *projection.Catalog) error {
	body, err := event.DecodeErasure(e)
	if err == nil && len(body.Reduced) > 0 {
		d.reductions = append(d.reductions, wipePermit{position: e.Position, events: (*positions.Set)(nil).With(body.Reduced), catalog: catalog})
	}
	return err
}

// findFinalDeletions sets d.finalDeletions from the deletions after the restore point that have a wipe permit.
func (d *deletionHistory) findFinalDeletions() error {
	for _, deletionPosition := range d.deletionsAfterRestore() {
		for i := range d.byPosition[deletionPosition].Streams {
			stream := &d.byPosition[deletionPosition].Streams[i]
			_, events, err := d.restoredEventsOf(stream)
			if err != nil {
				return err
			}

			// A deletion that covers only later events cannot become the final one, but it still tells whether the stream
			// ends up deleted as a whole.
			final, hasFinal := d.finalDeletions[stream.Stream]
			if d.permitPositions[deletionPosition] == 0 || len(events) == 0 && !hasFinal {
				continue
			}
			if len(events) > 0 {
				final.position = deletionPosition
			}
			final.isWholeStream = final.isWholeStream || stream.Whole
			d.finalDeletions[stream.Stream] = final
		}
	}
	return nil
}

// streamEnds returns, for each stream that the new log deletes as a whole, the position of its last such deletion in the backup.
func (d *deletionHistory) streamEnds() map[string]uint64 {
	ends := map[string]uint64{}
	for position, deletion := range d.byPosition {
		if position > d.restorePosition {
			continue
		}
		for _, stream := range deletion.Streams {
			if stream.Whole {
				ends[stream.Stream] = max(ends[stream.Stream], position)
			}
		}
	}
	for stream, final := range d.finalDeletions {
		if final.isWholeStream {
			ends[stream] = final.position
		}
	}
	return ends
}

// findTimerCopies sets d.timerCopies from the deletions that have a wipe permit, or that the new log must repeat.
func (d *deletionHistory) findTimerCopies() error {
	d.timerCopies = map[uint64]uint64{}
	for deletionPosition, deletion := range d.byPosition {
		if deletion == nil { // it is corrupt, and follows the restore point
			continue
		}
		if d.permitPositions[deletionPosition] > 0 {
			for _, position := range deletion.TimerPayloads() {
				d.timerCopies[position] = deletionPosition
			}
		}
		for _, stream := range deletion.Streams {
			isRepeated := deletionPosition > d.restorePosition && deletionPosition <= d.finalDeletions[stream.Stream].position
			if d.permitPositions[deletionPosition] == 0 && !isRepeated {
				continue
			}
			copies, err := stream.Copies()
			if err != nil {
				return err
			}
			for _, position := range copies {
				d.timerCopies[position] = deletionPosition
			}
		}
	}
	return nil
}

// deletionsAfterRestore returns the positions of the deletions after the restore point, in ascending order.
func (d *deletionHistory) deletionsAfterRestore() []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.byPosition)), func(position uint64) bool { return position <= d.restorePosition })
}

// addPermit records the wipe permit e, and which of the restored events it affects. catalog has the projection definitions
// at e.
func (d *deletionHistory) addPermit(e *event.Event, catalog *projection.Catalog) error {
	body, err := event.DecodeRelease(e)
	if err != nil {
		return err
	}

	permit := wipePermit{position: e.Position, catalog: catalog}
	for _, deletionPosition := range body.Deletions {
		if d.byPosition[deletionPosition] == nil || d.permitPositions[deletionPosition] > 0 {
			continue
		}
		d.permitPositions[deletionPosition] = e.Position
		for i := range d.byPosition[deletionPosition].Streams {
			stream := &d.byPosition[deletionPosition].Streams[i]
			_, events, err := d.restoredEventsOf(stream)
			if err != nil {
				return err
			}
			permit.events = permit.events.With(events)
		}
	}
	d.permits = append(d.permits, permit)
	return nil
}

// restoredEventsOf returns the positions of the restored events that are deleted from stream, and the stream version of the last one.
func (d *deletionHistory) restoredEventsOf(stream *event.DeletedStream) (version uint64, events []uint64, err error) {
	deleted, err := stream.Events()
	restoredCount := sort.Search(len(deleted), func(i int) bool { return deleted[i] > d.restorePosition })
	laterCount := len(deleted) - restoredCount
	return stream.Through - uint64(laterCount), deleted[:restoredCount], err
}

// mustOmitPayload reports whether e must be restored without its payload, because a deletion has wiped it or it is
// otherwise missing. If a projection cannot be rebuilt without that payload, it returns an *UncoveredError. With the option
// WithoutLost, which accepts such losses, it marks e to be erased instead.
func (c *copying) mustOmitPayload(e *event.Event) (omit bool, err error) {
	history := c.deletionHistory
	if deletionPosition, isCopy := history.timerCopies[e.Position]; isCopy {
		if deletionPosition > history.restorePosition { // the new log may lack the deleted events, so it erases the copy instead
			c.extraErasedPositions = append(c.extraErasedPositions, e.Position)
		}
		return true, nil
	}

	permitIndex := slices.IndexFunc(history.permits, func(r wipePermit) bool { return r.events.Has(e.Position) })
	unexplained := permitIndex < 0
	brokenProjection := "" // a projection that needs the payload
	switch {
	case unexplained && !e.Erased:
		return false, nil
	case unexplained: // the payload is missing, but no erasure or deletion explains it
		brokenProjection = fold.UncoveredProjection(history.catalogAtRestore, projection.NewCatalog(), e, false)
	case history.permits[permitIndex].position > history.restorePosition:
		// The extract was made for the definitions at the permit, and may lack fields that those at the restore point read.
		isStreamDeleted := history.finalDeletions[e.Stream].isWholeStream
		brokenProjection = fold.UncoveredProjection(history.catalogAtRestore, history.permits[permitIndex].catalog, e, isStreamDeleted)
	}

	if unexplained && c.wipedByLogID != "" && !c.WithoutLost {
		return false, &UncoveredError{Stream: e.Stream, WipedBy: c.wipedByLogID}
	}
	if brokenProjection != "" && !c.WithoutLost {
		return false, &UncoveredError{Projection: brokenProjection, Stream: e.Stream, Unexplained: unexplained}
	}
	if brokenProjection != "" || unexplained {
		c.extraErasedPositions = append(c.extraErasedPositions, e.Position)
		c.lostPayloadCount++
	}
	return true, nil
}

// UncoveredError means that a projection's rows cannot be rebuilt as of the restore point, because event payloads are
// missing.
type UncoveredError struct {
	Projection string
	Stream     string // one of the affected streams
	// Unexplained indicates that no erasure or deletion in the backup accounts for the missing data.
	Unexplained bool
	// LacksExtract indicates that the events were deleted, and that the fields retained of them were wiped from the backup later.
	LacksExtract bool
	// WipedBy is the ID of another log that erased data in this archive, and whose erasure events are unavailable or
	// ignored. If it is set, Projection is empty.
	WipedBy string
}

func (e *UncoveredError) Error() string {
	if e.WipedBy != "" {
		return fmt.Sprintf("the archive lacks the data of events of stream %s, because log %s has erased it there. "+
			"That log's archive is gone, or it may be a copy. If it is not, give its erasures with --erasures", e.Stream, e.WipedBy)
	}
	if e.LacksExtract {
		return fmt.Sprintf("projection %s needs the fields that were retained of deleted events of stream %s. A later erasure or deletion "+
			"has removed those fields from the backup, so its rows cannot be rebuilt", e.Projection, e.Stream)
	}
	if e.Unexplained {
		return fmt.Sprintf("the backup lacks the data of events of stream %s, which projection %s needs, and has no record of their removal. "+
			"They were probably erased or deleted while it was made: make another one if you can", e.Stream, e.Projection)
	}
	return fmt.Sprintf("projection %s has changed after that moment. Its earlier definition applied events of streams that were deleted later, such as %s. "+
		"Their data is gone, so its rows cannot be rebuilt", e.Projection, e.Stream)
}

// appendDeletions repeats in the new log the deletions after the restore point that cannot be undone, because their data may be wiped.
func (c *copying) appendDeletions(history event.History) error {
	recorded := c.deletionHistory
	// Step 1: a restored deletion whose permit follows the restore point needs a new permit.
	var toPermit []uint64 // positions of deletions in the new log
	for deletionPosition, permitPosition := range recorded.permitPositions {
		if deletionPosition <= recorded.restorePosition && permitPosition > recorded.restorePosition {
			toPermit = append(toPermit, deletionPosition)
		}
	}

	// Step 2: repeat the later deletions, limited to the restored events.
	for _, deletionPosition := range recorded.deletionsAfterRestore() {
		body := *recorded.byPosition[deletionPosition]
		body.History = history
		body.Streams = nil
		for i := range recorded.byPosition[deletionPosition].Streams {
			stream := &recorded.byPosition[deletionPosition].Streams[i]
			version, events, err := recorded.restoredEventsOf(stream)
			if err != nil {
				return err
			}
			// final is the stream's latest deletion that cannot be undone. A stream can lose only a prefix of its events,
			// so the events before those of final cannot reappear either. Repeat the earlier deletions too, even if their
			// payloads still exist.
			final := recorded.finalDeletions[stream.Stream]
			if len(events) > 0 && deletionPosition <= final.position {
				body.Streams = append(body.Streams, event.DeletedStream{
					Stream:    stream.Stream,
					Through:   version,
					Whole:     deletionPosition == final.position && final.isWholeStream,
					Positions: event.DeletedPositions(events),
				})
			}
		}
		if len(body.Streams) == 0 {
			continue
		}

		minVersion := uint32(event.ClusterVersionDeletions)
		if slices.ContainsFunc(body.Streams, func(stream event.DeletedStream) bool { return !stream.Whole }) {
			minVersion = event.ClusterVersionRestoredDeletions // older versions mishandle a truncation that leaves a stream empty
		}
		if err := c.raiseClusterVersion(minVersion); err != nil {
			return err
		}

		c.deletionsStreamVersion++
		e, err := c.appendEvent(event.StreamDeletions, event.TypeStreamsDeleted, c.deletionsStreamVersion, body)
		if err != nil {
			return err
		}
		c.deletedStreamCount += len(body.Streams)
		if recorded.permitPositions[deletionPosition] > 0 {
			toPermit = append(toPermit, e.Position)
		}
	}

	// Step 3: append the permits. The extracts that belong to them must then be copied too.
	slices.Sort(toPermit)
	for batch := range slices.Chunk(toPermit, event.MaxErased) {
		c.deletionsStreamVersion++
		permit := event.DeletionsReleased{Deletions: batch}
		if _, err := c.appendEvent(event.StreamDeletions, event.TypeDeletionsReleased, c.deletionsStreamVersion, permit); err != nil {
			return err
		}
		c.lacksExtracts = true
	}
	return nil
}
