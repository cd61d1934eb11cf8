package removal

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// DeleteTarget selects a whole stream, or its oldest events, for deletion.
type DeleteTarget struct {
	Stream string
	Before uint64 // delete only versions below this one; 0 deletes the whole stream
}

// DeletePlan describes what a deletion would delete, as of the last applied entry.
type DeletePlan struct {
	Streams int    // number of streams that have something to delete
	Events  uint64 // number of events to delete

	// DescribeDeletion sets the following three fields.
	Bytes   int64    // total size of the events' data and metadata
	Keeping []string // projections whose rows retain the effects of the deleted events
	Ending  []string // projections whose per-stream rows are removed with the streams

	parts []deletionPart
	// copies holds the appends of fired timers that the parts list. It is nil if the deletion need not search for any.
	copies map[uint64]bool
}

// deletionPart is the portion of a deletion that fits in one streams-deleted event.
type deletionPart struct {
	event.StreamsDeleted
	events, size int     // number of deleted events; approximate encoded size in bytes
	copies       int     // number of their copies in timers
	cost         float64 // work to remove the streams' projection rows, as a share of what one append may cost
}

// partBytes is the size at which a part takes no more streams. Its last stream may double that size, which still fits into
// event.MaxData.
const partBytes = 256 << 10

// PlanDeletion finds the events to delete, skipping streams that have none. It reads only the index, unless the log
// has timers. It returns an *event.InvalidError if a target cannot be deleted.
func PlanDeletion(ctx context.Context, m fsm.Reader, targets ...DeleteTarget) (DeletePlan, error) {
	v := m.View(0)
	defer v.Close()
	var p DeletePlan
	if m.Groups().Timers() && m.ClusterVersion() >= event.ClusterVersionTimeouts {
		p.copies = map[uint64]bool{}
	}
	for _, t := range targets {
		if err := p.add(ctx, v, m.Catalog(), t); err != nil {
			return DeletePlan{}, err
		}
	}
	return p, nil
}

// add adds the events of one target to the plan. A long stream is spread over several parts.
func (p *DeletePlan) add(ctx context.Context, v *fsm.View, catalog *projection.Catalog, target DeleteTarget) error {
	if event.IsSystem(target.Stream) {
		return &event.InvalidError{Field: "stream", Reason: "is a system stream, which can't be deleted"}
	}
	head, err := v.Head(target.Stream)
	if err != nil || head.Version == 0 {
		return err
	}

	through := head.Version
	if target.Before > 0 {
		if target.Before > head.Version {
			return &event.InvalidError{Field: "before", Reason: fmt.Sprintf(
				"must be a version of the stream, which is at version %d. Omit it to delete the whole stream", head.Version)}
		}
		through = target.Before - 1
	}
	first, err := v.First(target.Stream)
	if err != nil || through < first {
		return err
	}

	p.Streams++
	for version := first; version <= through; {
		part := p.part()
		count := min(uint64(part.room()), through-version+1)
		positions, err := positionsOf(v, target.Stream, version, count)
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		copies, fitting, err := p.findCopies(v, target.Stream, positions, part.room())
		if err != nil {
			return err
		}

		positions = positions[:fitting]
		version += uint64(len(positions))
		p.Events += uint64(len(positions))
		part.add(event.DeletedStream{
			Stream:    target.Stream,
			Through:   version - 1,
			Whole:     target.Before == 0 && version > through,
			Positions: event.DeletedPositions(positions),
			Timers:    event.DeletedPositions(copies),
		}, len(positions))
		part.copies += len(copies)
	}

	cost, err := fold.EndCost(catalog, v.State(), target.Stream)
	p.parts[len(p.parts)-1].cost += cost
	return err
}

// positionsOf returns the positions of count events of a stream, from a version on.
func positionsOf(v *fsm.View, stream string, from, count uint64) ([]uint64, error) {
	it := v.Index().Stream(stream, from, false)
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

// findCopies returns the positions of the timer-append events that hold copies of events[:fitting], in ascending order.
// It stops once these events and their copies fill room.
func (p *DeletePlan) findCopies(v *fsm.View, stream string, events []uint64, room int) (copies []uint64, fitting int, err error) {
	if p.copies == nil {
		return nil, len(events), nil
	}
	duplicates, err := group.DuplicateCopies(v.State(), stream, events[0], events[len(events)-1])
	if err != nil {
		return nil, 0, err
	}

	add := func(at uint64) {
		if !v.Hidden(at) && !p.copies[at] {
			p.copies[at] = true
			copies = append(copies, at)
		}
	}

	var next uint64 // the position after the append that was examined last
	for ; fitting < len(events) && fitting+len(copies) < room; fitting++ {
		for len(duplicates) > 0 && duplicates[0].Of <= events[fitting] {
			add(duplicates[0].Position)
			duplicates = duplicates[1:]
		}
		if events[fitting] < next {
			continue
		}

		// The first event of an append lists what the append settled, which includes the timer that fired it.
		first, err := v.Stored(events[fitting])
		if err == nil && first.AppendPlace > 0 {
			first, err = v.Stored(first.Position - uint64(first.AppendPlace))
		}
		if err != nil {
			return nil, 0, err
		}
		next = first.Position + uint64(first.AppendSize)
		for _, s := range first.Settles {
			if s.Group == event.StreamTimers {
				add(s.Position + 1)
			}
		}
	}
	slices.Sort(copies)
	return copies, fitting, nil
}

// part returns the last part, or a new one if the last is full.
func (p *DeletePlan) part() *deletionPart {
	if len(p.parts) > 0 {
		last := &p.parts[len(p.parts)-1]
		fits := last.room() > 0 && last.size < partBytes && len(last.Streams) < event.MaxDeletedStreams
		if fits && last.cost < 1 {
			return last
		}
	}
	p.parts = append(p.parts, deletionPart{})
	return &p.parts[len(p.parts)-1]
}

// room returns how many more positions the part can list.
func (p *deletionPart) room() int { return event.MaxDeleted - p.events - p.copies }

func (p *deletionPart) add(d event.DeletedStream, events int) {
	const (
		maxEscapedBytes = 6 // worst-case JSON bytes per byte of the name
		otherFieldBytes = 64
	)
	p.Streams = append(p.Streams, d)
	p.events += events
	base64Bytes := (len(d.Positions) + len(d.Timers)) * 4 / 3
	p.size += base64Bytes + maxEscapedBytes*len(d.Stream) + otherFieldBytes
}

// Commands returns the commands that execute the plan, which must be proposed in order. If a stream has changed since
// planning, one of them is rejected with event.NotNow, and the rest must be planned again.
//
// of identifies this log and its ancestors. by names the requester. expired is the category or pattern whose expiry
// rule caused the deletion, or "".
func (p *DeletePlan) Commands(of event.History, by, expired string) ([]event.Command, error) {
	id := event.NewID()
	commands := make([]event.Command, 0, len(p.parts))
	for i := range p.parts {
		body := p.parts[i].StreamsDeleted
		body.Deletion = id
		body.By = by
		body.Expired = expired
		body.History = of
		c, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, body)
		if err != nil {
			return nil, err
		}
		commands = append(commands, c)
	}
	return commands, nil
}

// DescribeDeletion reads the events to delete, and sets Bytes, Keeping and Ending of the plan.
func DescribeDeletion(ctx context.Context, m fsm.Reader, p *DeletePlan) error {
	v := m.View(0).WithDeleted() // the events may have been deleted since planning
	defer v.Close()
	whole := map[string]bool{}
	for i := range p.parts {
		for _, d := range p.parts[i].Streams {
			whole[d.Stream] = d.Whole // only a stream's last part sets Whole
		}
	}

	generations := m.Catalog().Generations()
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
				p.Bytes += int64(len(e.Data) + len(e.Meta))
				for _, g := range generations {
					if g.Matches(&e) && !g.Unseen.Has(position) {
						p.noteProjection(g, whole[d.Stream])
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
	all := make([]uint64, 0, p.Events)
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

// noteProjection lists g in Ending if its row is removed with the whole stream, and otherwise in Keeping.
func (p *DeletePlan) noteProjection(g *projection.Generation, whole bool) {
	if g.ByStream() && whole {
		p.Ending = addName(p.Ending, g.Name)
	} else {
		p.Keeping = addName(p.Keeping, g.Name)
	}
}
