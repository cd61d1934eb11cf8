package removal

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// DeleteTarget selects a whole stream, or its oldest events, for deletion.
type DeleteTarget struct {
	Stream        string
	BeforeVersion uint64 // delete only versions below this one; 0 deletes the whole stream
}

// DeletePlan describes what a deletion would delete, as of the last applied entry.
type DeletePlan struct {
	StreamCount int    // number of streams that have something to delete
	EventCount  uint64 // number of events to delete

	// DescribeDeletion sets the following four fields.
	PayloadBytes           int64                // total size of the events' data and metadata
	ProjectionsKeepingRows []string             // projections whose rows retain the effects of the deleted events
	ProjectionsLosingRows  []string             // projections whose per-stream rows are removed with the streams
	Retained               []api.RetainedFields // the fields that stay on disk for ProjectionsKeepingRows

	parts []deletionPart
	// A timer (a scheduled append) that has fired still holds a copy of its events, which the deletion removes too.
	// listedTimerCopies has the positions of the copies that the parts list. It is nil if the deletion need not search for
	// any.
	listedTimerCopies map[uint64]bool
}

// deletionPart is the portion of a deletion that fits in one streams-deleted event.
type deletionPart struct {
	event.StreamsDeleted
	eventCount, encodedBytes int     // number of deleted events; approximate encoded size in bytes
	timerCopyCount           int     // number of their copies in timers
	rowCostShare             float64 // work to remove the streams' projection rows, as a share of what one append may cost
}

// maxPartBytes is the size at which a part takes no more streams. Its last stream may double that size, which still fits into
// event.MaxData.
const maxPartBytes = 256 << 10

// PlanDeletion finds the events to delete, skipping streams that have none. It reads only the index, unless the log
// has timers. It returns an *event.InvalidError if a target cannot be deleted.
func PlanDeletion(ctx context.Context, m fsm.Reader, targets ...DeleteTarget) (DeletePlan, error) {
	v := m.View(0)
	defer v.Close()
	var p DeletePlan
	if m.Groups().Timers() && m.ClusterVersion() >= event.ClusterVersionTimeouts {
		p.listedTimerCopies = map[uint64]bool{}
	}
	for _, t := range targets {
		if err := p.addTarget(ctx, v, m.Catalog(), t); err != nil {
			return DeletePlan{}, err
		}
	}
	return p, nil
}

// addTarget adds the events of one target to the plan. A long stream is spread over several parts.
func (p *DeletePlan) addTarget(ctx context.Context, v *fsm.View, catalog *projection.Catalog, target DeleteTarget) error {
	if event.IsSystem(target.Stream) {
		return &event.InvalidError{Field: "stream", Reason: "is a system stream, which can't be deleted"}
	}
	head, err := v.Head(target.Stream)
	if err != nil || head.Version == 0 {
		return err
	}

	// The versions to delete run from the first one that is not deleted yet to lastVersion.
	lastVersion := head.Version
	if target.BeforeVersion > 0 {
		if target.BeforeVersion > head.Version {
			return &event.InvalidError{Field: "before", Reason: fmt.Sprintf(
				"must be a version of the stream, which is at version %d. Omit it to delete the whole stream", head.Version)}
		}
		lastVersion = target.BeforeVersion - 1
	}
	firstVersion, err := v.FirstVersion(target.Stream)
	if err != nil || lastVersion < firstVersion {
		return err
	}

	p.StreamCount++
	// Fill one part at a time. Events and their copies in timers share a part's capacity, so not all events may fit.
	for version := firstVersion; version <= lastVersion; {
		part := p.openPart()
		count := min(uint64(part.remainingCapacity()), lastVersion-version+1)
		positions, err := positionsOf(v, target.Stream, version, count)
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		copies, fittingCount, err := p.findTimerCopies(v, target.Stream, positions, part.remainingCapacity())
		if err != nil {
			return err
		}

		positions = positions[:fittingCount]
		version += uint64(len(positions))
		p.EventCount += uint64(len(positions))
		part.add(event.DeletedStream{
			Stream:    target.Stream,
			Through:   version - 1,
			Whole:     target.BeforeVersion == 0 && version > lastVersion,
			Positions: event.DeletedPositions(positions),
			Timers:    event.DeletedPositions(copies),
		}, len(positions))
		part.timerCopyCount += len(copies)
	}

	// Apply removes the stream's projection rows together with its last part, which therefore bears that cost.
	cost, err := fold.EndCost(catalog, v.State(), target.Stream)
	p.parts[len(p.parts)-1].rowCostShare += cost
	return err
}

// positionsOf returns the positions of count events of a stream, from a version on.
func positionsOf(v *fsm.View, stream string, firstVersion, count uint64) ([]uint64, error) {
	it := v.Index().Stream(stream, firstVersion, false)
	defer it.Close()
	positions := make([]uint64, count)
	for i := range positions {
		position, ok := it.Next()
		if !ok {
			return nil, cmp.Or(it.Err(), error(&index.CorruptError{Key: []byte(stream), Reason: "versions are missing"}))
		}
		positions[i] = position
	}
	return positions, nil
}

// findTimerCopies returns, in ascending order, the positions of the timer-append events that hold copies of the given
// events. It stops once the events and their copies fill room, so it covers only eventPositions[:fittingCount].
func (p *DeletePlan) findTimerCopies(
	v *fsm.View, stream string, eventPositions []uint64, room int,
) (copies []uint64, fittingCount int, err error) {
	if p.listedTimerCopies == nil {
		return nil, len(eventPositions), nil
	}
	// A timer whose events already existed when it fired appended nothing, but it holds a copy of them too.
	duplicates, err := group.DuplicateCopies(v.State(), stream, eventPositions[0], eventPositions[len(eventPositions)-1])
	if err != nil {
		return nil, 0, err
	}

	addCopy := func(position uint64) {
		if !v.IsPayloadHidden(position) && !p.listedTimerCopies[position] {
			p.listedTimerCopies[position] = true
			copies = append(copies, position)
		}
	}

	var nextAppendPosition uint64 // the position after the append that was examined last
	for ; fittingCount < len(eventPositions) && fittingCount+len(copies) < room; fittingCount++ {
		for len(duplicates) > 0 && duplicates[0].Of <= eventPositions[fittingCount] {
			addCopy(duplicates[0].Position)
			duplicates = duplicates[1:]
		}
		if eventPositions[fittingCount] < nextAppendPosition {
			continue
		}

		// The first event of an append lists what the append has settled (completed), which includes the timer that fired
		// it. AppendPlace is an event's index within its append.
		first, err := v.Stored(eventPositions[fittingCount])
		if err == nil && first.AppendPlace > 0 {
			first, err = v.Stored(first.Position - uint64(first.AppendPlace))
		}
		if err != nil {
			return nil, 0, err
		}
		nextAppendPosition = first.Position + uint64(first.AppendSize)
		for _, s := range first.Settles {
			if s.Group == event.StreamTimers {
				addCopy(s.Position + 1) // the copy directly follows the event that set the timer
			}
		}
	}
	slices.Sort(copies)
	return copies, fittingCount, nil
}

// openPart returns the last part, or a new one if the last is full.
func (p *DeletePlan) openPart() *deletionPart {
	if len(p.parts) > 0 {
		last := &p.parts[len(p.parts)-1]
		fits := last.remainingCapacity() > 0 && last.encodedBytes < maxPartBytes && len(last.Streams) < event.MaxDeletedStreams
		if fits && last.rowCostShare < 1 {
			return last
		}
	}
	p.parts = append(p.parts, deletionPart{})
	return &p.parts[len(p.parts)-1]
}

// remainingCapacity returns how many more positions the part can list.
func (p *deletionPart) remainingCapacity() int {
	return event.MaxDeleted - p.eventCount - p.timerCopyCount
}

func (p *deletionPart) add(d event.DeletedStream, events int) {
	const (
		maxEscapedBytes = 6 // worst-case JSON bytes per byte of the name
		otherFieldBytes = 64
	)
	p.Streams = append(p.Streams, d)
	p.eventCount += events
	base64Bytes := (len(d.Positions) + len(d.Timers)) * 4 / 3
	p.encodedBytes += base64Bytes + maxEscapedBytes*len(d.Stream) + otherFieldBytes
}

// Commands returns the commands that execute the plan, which must be proposed in order. If a stream has changed since
// planning, one of them is rejected with event.NotNow, and the rest must be planned again.
//
// history identifies this log and its ancestors. expiredCategory is the category or pattern whose expiry rule caused the
// deletion, or "".
func (p *DeletePlan) Commands(history event.History, requester, expiredCategory string) ([]event.Command, error) {
	id := event.NewID()
	commands := make([]event.Command, 0, len(p.parts))
	for i := range p.parts {
		body := p.parts[i].StreamsDeleted
		body.Deletion = id
		body.By = requester
		body.Expired = expiredCategory
		body.History = history
		c, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, body)
		if err != nil {
			return nil, err
		}
		commands = append(commands, c)
	}
	return commands, nil
}

// DescribeDeletion reads the events to delete, and sets the plan's PayloadBytes, ProjectionsKeepingRows,
// ProjectionsLosingRows and Retained.
func DescribeDeletion(ctx context.Context, m fsm.Reader, p *DeletePlan) error {
	v := m.View(0).WithDeleted() // the events may have been deleted since planning
	defer v.Close()
	whole := map[string]bool{}
	for i := range p.parts {
		for _, d := range p.parts[i].Streams {
			whole[d.Stream] = d.Whole // only a stream's last part sets Whole
		}
	}

	catalog := m.Catalog()
	generations := catalog.Generations()
	described := map[eventShape]bool{}
	for i := range p.parts {
		for j := range p.parts[i].Streams {
			d := &p.parts[i].Streams[j]
			positions, err := d.Events()
			if err != nil {
				return err
			}
			for n, position := range positions {
				if n%fsm.CheckEvery == 0 && ctx.Err() != nil {
					return ctx.Err()
				}
				e, err := v.Stored(position)
				if err != nil {
					return err
				}
				p.PayloadBytes += int64(len(e.Data) + len(e.Meta))
				for _, g := range generations {
					if g.Matches(&e) && !g.Unseen.Has(position) { // Unseen has the events that were deleted before g was defined
						p.noteProjection(g, whole[d.Stream])
						if !g.ByStream() || !whole[d.Stream] {
							p.noteRetained(catalog, g, &e, described)
						}
					}
				}
			}
		}
	}
	return nil
}

// Positions returns the positions of the events to delete, in ascending order. Pass them to dispatch.GroupsWith to find
// the consumer groups that have not settled them all, and would miss them after the deletion.
func (p *DeletePlan) Positions() ([]uint64, error) {
	all := make([]uint64, 0, p.EventCount)
	for i := range p.parts {
		for j := range p.parts[i].Streams {
			positions, err := p.parts[i].Streams[j].Events()
			if err != nil {
				return nil, err
			}
			all = append(all, positions...)
		}
	}
	slices.Sort(all)
	return all, nil
}

// countDeletedStreams returns how many streams are completely deleted once the plan's first parts are committed. Those
// parts have committedEvents events together.
func (p *DeletePlan) countDeletedStreams(committedEvents uint64) (streams uint64) {
	for i := 0; committedEvents > 0; i++ {
		committedEvents -= uint64(p.parts[i].eventCount)
		for _, d := range p.parts[i].Streams {
			if d.Whole {
				streams++
			}
		}
	}
	return streams
}

// noteProjection lists a projection that has applied a deleted event. It loses its row only if it has one row per stream,
// and the whole stream is deleted.
func (p *DeletePlan) noteProjection(g *projection.Generation, whole bool) {
	if g.ByStream() && whole {
		p.ProjectionsLosingRows = addName(p.ProjectionsLosingRows, g.Name)
	} else {
		p.ProjectionsKeepingRows = addName(p.ProjectionsKeepingRows, g.Name)
	}
}

// eventShape is what determines the fields that a generation retains of an event.
type eventShape struct {
	generation       uint64
	typ, contentType string
	schema           uint32
}

// noteRetained adds the fields that g retains of e, unless an event of the same shape is already described.
func (p *DeletePlan) noteRetained(c *projection.Catalog, g *projection.Generation, e *event.Event, described map[eventShape]bool) {
	shape := eventShape{g.ID, e.Type, e.ContentType, e.Schema}
	if !described[shape] && !e.Erased {
		described[shape] = true
		p.Retained = withRetained(p.Retained, g.Name, c.RetainedFields(g, e))
	}
}
