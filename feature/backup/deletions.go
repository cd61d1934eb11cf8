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

// A stream is deleted in two steps. The deletion event hides the stream's events. Later, the leader "releases" the deletion with a
// second event, which permits removing their payloads, also from backups.
//
// A restore to a point before the deletion therefore has two cases:
//   - The deletion was not released. The payloads still exist, so the events reappear.
//   - The deletion was released. The payloads may be gone, so the new log must delete the events too.
//
// If the release follows the restore point, the new log also receives the events' extracts (the fields that projections still need). It
// then has the same rows that the old cluster returns as of the restore point.

// deletions holds all stream deletions recorded in a backup.
type deletions struct {
	last     uint64                           // position of the last restored event
	then     *projection.Catalog              // the projection definitions at the restore point
	all      map[uint64]*event.StreamsDeleted // by position
	released map[uint64]uint64                // position of a deletion → position of the event that permitted wiping its payloads
	releases []release
	copies   map[uint64]uint64 // position of a timer's append that may be wiped → position of the deletion of its events
	ended    map[string]end    // streams whose restored events stay deleted, because a later deletion may have wiped them
}

// end identifies the last deletion that may have wiped the payloads of a stream's restored events from the backup.
type end struct {
	at    uint64
	whole bool // all restored events of the stream are deleted
}

// release lists the restored events whose payloads were released for removal by the event at position at.
type release struct {
	at     uint64
	events *positions.Set
	then   *projection.Catalog // the projection definitions at that position, which determined the payload fields that were kept
}

// readDeletions collects the deletions, and the permissions to wipe their payloads, from the system events in own. last is the restore point.
func readDeletions(own []event.Event, last uint64) (*deletions, error) {
	d := &deletions{last: last, all: map[uint64]*event.StreamsDeleted{}, released: map[uint64]uint64{}, ended: map[string]end{}}
	definitions := fsm.NewDefinitions()
	for i := range own {
		e := &own[i]
		if e.Position > last && d.then == nil {
			d.then = definitions.Catalog()
		}
		err := d.add(e, definitions)
		if err != nil && e.Position <= last {
			return nil, err
		}
		if err != nil {
			break // past the restore point, an error means that earlier events were skipped as corrupt
		}
	}

	if d.then == nil {
		d.then = definitions.Catalog()
	}

	if err := d.findEnded(); err != nil {
		return nil, err
	}
	return d, d.findCopies()
}

// add applies the system event e to definitions, and records it if it is a deletion or a release.
func (d *deletions) add(e *event.Event, definitions *fsm.Definitions) (err error) {
	if err := definitions.Add(e); err != nil {
		return err
	}
	switch {
	case event.IsDeletion(e):
		d.all[e.Position], err = event.DecodeDeletion(e)
	case e.Type == event.TypeDeletionsReleased:
		err = d.release(e, definitions.Catalog())
	}
	return err
}

// findEnded sets d.ended from the released deletions after the restore point.
func (d *deletions) findEnded() error {
	for _, at := range d.later() {
		for i := range d.all[at].Streams {
			s := &d.all[at].Streams[i]
			_, events, err := d.restored(s)
			if err != nil {
				return err
			}

			streamEnd, alreadyEnded := d.ended[s.Stream]
			if d.released[at] == 0 || len(events) == 0 && !alreadyEnded {
				continue
			}
			if len(events) > 0 {
				streamEnd.at = at
			}
			streamEnd.whole = streamEnd.whole || s.Whole
			d.ended[s.Stream] = streamEnd
		}
	}
	return nil
}

// findCopies sets d.copies from the deletions that were released, or that the new log must repeat.
func (d *deletions) findCopies() error {
	d.copies = map[uint64]uint64{}
	for at, deletion := range d.all {
		if deletion == nil { // it is corrupt, and follows the restore point
			continue
		}
		if d.released[at] > 0 {
			for _, position := range deletion.TimerPayloads() {
				d.copies[position] = at
			}
		}
		for _, s := range deletion.Streams {
			isRepeated := at > d.last && at <= d.ended[s.Stream].at
			if d.released[at] == 0 && !isRepeated {
				continue
			}
			copies, err := s.Copies()
			if err != nil {
				return err
			}
			for _, position := range copies {
				d.copies[position] = at
			}
		}
	}
	return nil
}

// later returns the positions of the deletions after the restore point, in ascending order.
func (d *deletions) later() []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.all)), func(at uint64) bool { return at <= d.last })
}

// release handles an event e that permits wiping deleted payloads, by recording which of the restored events it affects.
func (d *deletions) release(e *event.Event, now *projection.Catalog) error {
	body, err := event.DecodeRelease(e)
	if err != nil {
		return err
	}

	released := release{at: e.Position, then: now}
	for _, at := range body.Deletions {
		if d.all[at] == nil || d.released[at] > 0 {
			continue
		}
		d.released[at] = e.Position
		for i := range d.all[at].Streams {
			s := &d.all[at].Streams[i]
			_, events, err := d.restored(s)
			if err != nil {
				return err
			}
			released.events = released.events.With(events)
		}
	}
	d.releases = append(d.releases, released)
	return nil
}

// restored returns the positions of the restored events that s deletes, and the stream version of the last one.
func (d *deletions) restored(s *event.DeletedStream) (version uint64, events []uint64, err error) {
	deleted, err := s.Events()
	restoredCount := sort.Search(len(deleted), func(i int) bool { return deleted[i] > d.last })
	laterCount := len(deleted) - restoredCount
	return s.Through - uint64(laterCount), deleted[:restoredCount], err
}

// isGone reports whether e must be restored without its payload, because a deletion has wiped it or it is otherwise missing. If a
// projection cannot be rebuilt without that payload, isGone returns an *UncoveredError or, with WithoutLost, records e as lost.
func (c *copying) isGone(e *event.Event) (gone bool, err error) {
	d := c.removed
	if at, isCopy := d.copies[e.Position]; isCopy {
		if at > d.last { // the new log may lack the deleted events, so it erases the copy instead
			c.lost = append(c.lost, e.Position)
		}
		return true, nil
	}

	releaseIndex := slices.IndexFunc(d.releases, func(r release) bool { return r.events.Has(e.Position) })
	unexplained := releaseIndex < 0
	uncovered := "" // a projection that needs the payload
	switch {
	case unexplained && !e.Erased:
		return false, nil
	case unexplained: // the payload is missing, but no erasure or deletion explains it
		uncovered = fold.Uncovered(d.then, projection.NewCatalog(), e, false)
	case d.releases[releaseIndex].at > d.last:
		uncovered = fold.Uncovered(d.then, d.releases[releaseIndex].then, e, d.ended[e.Stream].whole)
	}

	if unexplained && c.wipedBy != "" && !c.WithoutLost {
		return false, &UncoveredError{Stream: e.Stream, WipedBy: c.wipedBy}
	}
	if uncovered != "" && !c.WithoutLost {
		return false, &UncoveredError{Projection: uncovered, Stream: e.Stream, Unexplained: unexplained}
	}
	if uncovered != "" || unexplained {
		c.lost = append(c.lost, e.Position)
		c.lostData++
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
	// WipedBy is the ID of another log that erased data in this archive, and whose erasure events are unavailable or
	// ignored. If it is set, Projection is empty.
	WipedBy string
}

func (e *UncoveredError) Error() string {
	if e.WipedBy != "" {
		return fmt.Sprintf("the archive lacks the data of events of stream %s, because log %s has erased it there. "+
			"That log's archive is gone, or it may be a copy. If it is not, give its erasures with --erasures", e.Stream, e.WipedBy)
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
	d := c.removed
	var toRelease []uint64 // positions of the deletions that the new log must release
	for at, releasedAt := range d.released {
		if at <= d.last && releasedAt > d.last {
			toRelease = append(toRelease, at)
		}
	}

	for _, at := range d.later() {
		body := *d.all[at]
		body.History = history
		body.Streams = nil
		for i := range d.all[at].Streams {
			s := &d.all[at].Streams[i]
			version, events, err := d.restored(s)
			if err != nil {
				return err
			}
			// last is the stream's latest deletion that cannot be undone. A stream can lose only a prefix of its events, so the events
			// before those of last cannot reappear either. Repeat the earlier deletions too, even if their payloads still exist.
			last := d.ended[s.Stream]
			if len(events) > 0 && at <= last.at {
				body.Streams = append(body.Streams, event.DeletedStream{
					Stream: s.Stream, Through: version, Whole: at == last.at && last.whole, Positions: event.DeletedPositions(events),
				})
			}
		}
		if len(body.Streams) == 0 {
			continue
		}

		minVersion := uint32(event.ClusterVersionDeletions)
		if slices.ContainsFunc(body.Streams, func(s event.DeletedStream) bool { return !s.Whole }) {
			minVersion = event.ClusterVersionRestoredDeletions // older releases mishandle a truncation that leaves a stream empty
		}
		if err := c.raise(minVersion); err != nil {
			return err
		}

		c.deletions++
		e, err := c.appendEvent(event.StreamDeletions, event.TypeStreamsDeleted, c.deletions, body)
		if err != nil {
			return err
		}
		c.deleted += len(body.Streams)
		if d.released[at] > 0 {
			toRelease = append(toRelease, e.Position)
		}
	}

	slices.Sort(toRelease)
	for batch := range slices.Chunk(toRelease, event.MaxErased) {
		c.deletions++
		if _, err := c.appendEvent(event.StreamDeletions, event.TypeDeletionsReleased, c.deletions, event.DeletionsReleased{Deletions: batch}); err != nil {
			return err
		}
		c.lacksExtracts = true
	}
	return nil
}
