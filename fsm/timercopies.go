package fsm

import (
	"encoding/json"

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
			if !listed[c.Position] && !d.state.IsPayloadHidden(c.Position) {
				return event.RefuseForNow("a timer of stream %q fired at the same time", s.Stream)
			}
		}
	}
	return nil
}

// checkEndedTimers returns an *event.Refusal unless the deletion may remove the payloads of its Timers. repeated is true
// if earlier deletions have removed them all. events are those of the deletion's command.
func (d *decider) checkEndedTimers(deletion *event.StreamsDeleted, events []event.Event) (repeated bool, err error) {
	if d.state.version < event.ClusterVersionEndedTimers {
		return false, event.Refuse("%s", versionNeeded("deleting the copies in finished timers needs", event.ClusterVersionEndedTimers, d.state.version))
	}
	if len(deletion.Streams) > 0 || deletion.Expired != "" {
		return false, event.Refuse("a deletion of timers cannot delete streams")
	}
	if err := checkOutlines(deletion.Timers, events); err != nil {
		return false, err
	}

	alreadyRemoved := 0
	for _, t := range deletion.Timers {
		if err := d.checkEndedTimer(t); err != nil {
			return false, err
		}
		if d.state.Deletions.IsDeletedTimerCopy(t.Position + 1) {
			alreadyRemoved++
		}
	}
	repeated = alreadyRemoved == len(deletion.Timers)
	if alreadyRemoved > 0 && !repeated { // each copy must belong to one deletion, whose permit wipes it
		return false, event.RefuseForNow("some of the timers were deleted at the same time")
	}
	return repeated, nil
}

// hasOutlines reports whether the events of a command are a deletion and the outlines of its timers.
func hasOutlines(events []event.Event) bool {
	if len(events) != 2 || !event.IsDeletion(&events[0]) {
		return false
	}
	return events[1].Stream == event.StreamTimers && events[1].Type == event.TypeTimersOutlined
}

// checkOutlines returns an *event.Refusal unless the events of a command include a valid outline for each deleted timer.
func checkOutlines(deleted []event.DeletedTimer, events []event.Event) error {
	var body event.TimersOutlined
	if !hasOutlines(events) || json.Unmarshal(events[1].Data, &body) != nil || len(body.Timers) != len(deleted) {
		return event.Refuse("a deletion of timers needs their outlines")
	}
	for i, t := range body.Timers {
		if _, err := event.DecodeCommand(t.Outline); err != nil || t.Position != deleted[i].Position {
			return event.Refuse("the outline of the timer at position %d is malformed", deleted[i].Position)
		}
	}
	return nil
}

func (d *decider) checkEndedTimer(t event.DeletedTimer) error {
	_, ended, err := group.TimerState(d.core.image.index, t.Position)
	switch {
	case err != nil:
		return err
	case ended == 0:
		return event.Refuse("there is no finished timer at position %d", t.Position)
	}
	if t.Reason == 0 {
		return nil
	}

	if t.Reason == ended+1 && t.Reason < d.next() {
		reason, err := d.stored(t.Reason)
		if err != nil || reason.Stream == event.StreamTimers && reason.Type == event.TypeFailed {
			return err
		}
	}
	return event.Refuse("position %d is not the reason why the timer at position %d was rejected", t.Reason, t.Position)
}
