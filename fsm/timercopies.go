package fsm

import (
	"cairn/event"
	"cairn/fsm/group"
)

// originals returns the group.TimerEnd.Originals of a timer whose events are already stored from position first on.
func (d *decider) originals(events []event.Event, first uint64) (all []group.Original) {
	if d.state.version < event.ClusterVersionTimeouts {
		return nil
	}
	seen := map[string]bool{}
	for i := range events {
		if stream := events[i].Stream; !seen[stream] {
			seen[stream] = true
			all = append(all, group.Original{Stream: stream, Position: first + uint64(i)})
		}
	}
	return all
}

// checkDuplicateCopies returns an *event.Refusal if a timer has duplicated an event of a valid deletion since it was planned.
func (d *decider) checkDuplicateCopies(deletion *event.StreamsDeleted) error {
	if d.state.version < event.ClusterVersionTimeouts || !d.state.groups.Timers() {
		return nil
	}
	listed := map[uint64]bool{} // a timer with several streams is listed with the first
	for i := range deletion.Streams {
		s := &deletion.Streams[i]
		copies, err := s.Copies()
		if err != nil {
			return err
		}
		for _, position := range copies {
			listed[position] = true
		}
		events, err := s.Events()
		if err != nil {
			return err
		}
		duplicates, err := group.DuplicateCopies(d.core.image.index, s.Stream, events[0], events[len(events)-1])
		if err != nil {
			return err
		}
		for _, c := range duplicates {
			if !listed[c.Position] && !d.state.Hidden(c.Position) {
				return event.RefuseForNow("a timer of stream %q fired at the same time", s.Stream)
			}
		}
	}
	return nil
}
