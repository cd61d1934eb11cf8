package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// A timer (a scheduled append) is stored as consecutive events, which this file finds by their positions:
//
//	position      timer-set     its position identifies the timer
//	position + 1  timer-append  the scheduled append, with a copy of all its payloads
//	position + 2  timer-ended   only if the timer replaces another one, which this event cancels
//
// An erasure must cover the timer-append event too, and those of the timers that it has replaced.

// addTimers adds the scheduled appends that contain selected events, those that they have replaced, and the stored reasons
// for any that were rejected.
func (builder *erasePlanBuilder) addTimers(ctx context.Context, v *fsm.View, planner *Planner) error {
	if !planner.machine.Groups().Timers() {
		return nil
	}
	var noteErr error
	err := planner.eachTimer(ctx, v, &builder.expandedTarget, func(timer *event.Event, scheduled *event.Append) {
		builder.addEvent(timer)
		noteErr = cmp.Or(noteErr, builder.noteLostTimer(v, timer.Position-1, scheduled))
	})
	if err = cmp.Or(err, noteErr); err != nil {
		return err
	}
	if err := builder.addUnreadableTimers(ctx, v); err != nil {
		return err
	}

	// Follow each selected event to further copies. An application's event may have come from a timer. A selected timer may
	// have replaced others, or have been rejected with a reason that quotes it.
	for _, position := range builder.Positions {
		e, err := v.Event(position)
		if err != nil {
			return err
		}
		if !event.IsSystem(e.Stream) {
			err = cmp.Or(builder.addProducingTimer(v, &e), builder.addDuplicatingTimers(v, &e))
		} else if e.Type == event.TypeTimerAppend {
			err = cmp.Or(builder.addRejectionReason(v, position-1), builder.addTimerChain(v, position-1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addUnreadableTimers adds the selected scheduled appends that eachTimer has skipped because of a deletion, even one that was
// permitted after v was opened. Archives and backups may still have them.
func (builder *erasePlanBuilder) addUnreadableTimers(ctx context.Context, v *fsm.View) error {
	target := &builder.expandedTarget
	timers, err := v.UnerasedTimers(ctx, target.timers())
	if err != nil {
		return err
	}
	for _, timer := range timers {
		if !target.isWithinBounds(timer+1) || builder.isSelected(timer+1) {
			continue
		}
		scheduled, err := v.Event(timer + 1)
		if err != nil {
			return err
		}
		builder.addEvent(&scheduled)
	}
	return nil
}

// timers returns the selection of the timers that have an event that t selects.
func (t *EraseTarget) timers() fsm.TimerSelection {
	return fsm.TimerSelection{Streams: t.Streams, Tags: t.Tags, StreamPrefix: t.StreamPrefix}
}

func (t *EraseTarget) isWithinBounds(position uint64) bool {
	return position > t.AfterPosition && (t.BeforePosition == 0 || position < t.BeforePosition)
}

// noteLostTimer lists a selected timer in the plan if it is pending and also has events that the target does not select. An
// append is atomic, so the erasure keeps those events from being appended too.
func (builder *erasePlanBuilder) noteLostTimer(v *fsm.View, timerPosition uint64, scheduled *event.Append) error {
	var lost api.LostTimer
	for i := range scheduled.Events {
		e := &scheduled.Events[i]
		if builder.expandedTarget.selectsScheduled(e) {
			continue
		}
		lost.Events++
		if len(lost.Streams) < maxResidueNames && !slices.Contains(lost.Streams, e.Stream) {
			lost.Streams = append(lost.Streams, strings.Clone(e.Stream))
		}
	}
	if lost.Events == 0 {
		return nil
	}
	due, _, err := group.TimerState(v.State(), timerPosition)
	if err != nil || due == 0 {
		return err
	}

	builder.lostTimers.Count++
	if len(builder.lostTimers.First) == maxResidueNames {
		return nil
	}
	set, err := v.Event(timerPosition)
	if err != nil {
		return err
	}
	lost.ID = strings.Clone(set.ID)
	lost.At = time.Unix(0, due).UTC()
	builder.lostTimers.First = append(builder.lostTimers.First, lost)
	return nil
}

// eachTimer calls visit for each scheduled append that contains an event selected by target. It skips timers that are
// erased or outside the target's bounds, but not those that a deletion has only hidden. visit receives the event that stores
// the append, and the decoded append.
func (planner *Planner) eachTimer(ctx context.Context, v *fsm.View, target *EraseTarget, visit func(*event.Event, *event.Append)) error {
	if !planner.machine.Groups().Timers() {
		return nil
	}
	timers, err := v.Timers(ctx, target.timers())
	if err != nil {
		return err
	}

	for _, timer := range timers {
		position := timer + 1 // the timer-append event
		if !target.isWithinBounds(position) {
			continue
		}
		e, err := v.Log().ReadStored(position) // returns a hidden payload too, until it is wiped
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if e.Erased { // it was wiped after the view was opened
			continue
		}
		scheduled, err := fsm.ScheduledAppend(&e)
		if err != nil {
			return err
		}
		visit(&e, scheduled)
	}
	return nil
}

// addProducingTimer adds the scheduled append that produced e, if any, and those that it has replaced, because they hold copies of
// the payload.
func (builder *erasePlanBuilder) addProducingTimer(v *fsm.View, e *event.Event) error {
	// The first event of an append lists what the append has settled (completed), which includes the timer that fired it.
	// AppendPlace is e's index within its append.
	first := *e
	if e.AppendPlace > 0 {
		var err error
		if first, err = v.Event(e.Position - uint64(e.AppendPlace)); err != nil {
			return err
		}
	}

	for _, s := range first.Settles {
		if s.Group != event.StreamTimers {
			continue
		}
		if err := builder.addTimerChain(v, s.Position); err != nil {
			return err
		}
	}
	return nil
}

// addDuplicatingTimers is like addProducingTimer for the timers that fired as duplicates of the append of e.
func (builder *erasePlanBuilder) addDuplicatingTimers(v *fsm.View, e *event.Event) error {
	copies, err := group.DuplicateCopies(v.State(), e.Stream, e.Position-uint64(e.AppendPlace), e.Position)
	if err != nil {
		return err
	}
	for _, c := range copies {
		if c.Position > v.Position() {
			continue
		}
		if err := builder.addTimerChain(v, c.Position-1); err != nil {
			return err
		}
	}
	return nil
}

// addTimerChain adds the scheduled append of a timer, and those that it has replaced, directly or not.
func (builder *erasePlanBuilder) addTimerChain(v *fsm.View, timerPosition uint64) error {
	for timerPosition > 0 && !builder.visitedTimers[timerPosition] {
		builder.visitedTimers[timerPosition] = true
		scheduled, err := v.Event(timerPosition + 1)
		if err != nil {
			return err
		}
		builder.addEvent(&scheduled)
		timerPosition, err = replacedTimerPosition(v, &scheduled)
		if err != nil {
			return err
		}
	}
	return nil
}

// replacedTimerPosition returns the position of the timer that another one has replaced, or 0 if there is none. scheduled
// is the timer-append event of the replacement.
func replacedTimerPosition(v *fsm.View, scheduled *event.Event) (uint64, error) {
	if scheduled.AppendPlace+1 >= scheduled.AppendSize { // no event follows in the same append
		return 0, nil
	}
	e, err := v.Event(scheduled.Position + 1)
	if err != nil || e.Type != event.TypeTimerEnded {
		return 0, err
	}
	var end group.TimerEnd
	if err := json.Unmarshal(e.Data, &end); err != nil || end.Replacement(&e) != scheduled.Position-1 {
		return 0, err
	}
	return end.Position, nil
}

// addRejectionReason adds the event that records why a timer's append was rejected, if there is one. It directly follows the
// event that ended the timer.
func (builder *erasePlanBuilder) addRejectionReason(v *fsm.View, timerPosition uint64) error {
	_, endPosition, err := group.TimerState(v.State(), timerPosition)
	if err != nil || endPosition == 0 || endPosition >= v.Position() {
		return err
	}
	if v.Erasures.Erased(endPosition + 1) {
		return nil
	}

	e, err := v.Event(endPosition + 1)
	if err != nil || e.Stream != event.StreamTimers || e.Type != event.TypeFailed {
		return err
	}
	if e.Erased { // a deletion has hidden it, which Apply accepts only for the reason of this timer
		builder.addEvent(&e)
		return nil
	}

	var body event.Failed
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return err
	}
	if body.Position == timerPosition {
		builder.addEvent(&e)
	}
	return nil
}
