package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// A timer is stored as two consecutive events. The first sets it, and its position identifies the timer. The second holds the
// scheduled append with all its payloads, so an erasure must cover that event too.

// addTimers adds the scheduled appends that contain selected events, those that they have replaced, and the stored reasons
// for any that were rejected.
func (p *planning) addTimers(ctx context.Context, v *fsm.View, planner *Planner) error {
	if !planner.m.Groups().Timers() {
		return nil
	}
	if err := planner.eachTimer(ctx, v, &p.target, func(timer *event.Event, _ *event.Append) { p.add(timer) }); err != nil {
		return err
	}

	for _, position := range slices.Concat(p.Positions, p.removed) {
		e, err := v.Event(position)
		if err != nil {
			return err
		}
		if !event.IsSystem(e.Stream) {
			err = p.addTimer(v, &e)
		} else if e.Type == event.TypeTimerAppend {
			err = cmp.Or(p.addRefusal(v, position-1), p.addChain(v, position-1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachTimer calls visit for each scheduled append that contains an event selected by target. It skips timers that are
// erased or outside the target's bounds, but not those that a deletion has only hidden. visit receives the event that stores
// the append, and the decoded append.
func (planner *Planner) eachTimer(ctx context.Context, v *fsm.View, target *EraseTarget, visit func(*event.Event, *event.Append)) error {
	if !planner.m.Groups().Timers() {
		return nil
	}
	timers, err := v.Timers(ctx, fsm.TimerSelection{Streams: target.Streams, Tags: target.Tags, StreamPrefix: target.StreamPrefix})
	if err != nil {
		return err
	}

	for _, timer := range timers {
		position := timer + 1
		if position <= target.After || target.Before > 0 && position >= target.Before {
			continue
		}
		e, err := v.Log().ReadStored(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if e.Erased { // it was overwritten after the view was opened
			continue
		}
		a, err := fsm.ScheduledAppend(&e)
		if err != nil {
			return err
		}
		visit(&e, a)
	}
	return nil
}

// addTimer adds the scheduled append that produced e, if any, and those that it has replaced, because they hold copies of
// the payload.
func (p *planning) addTimer(v *fsm.View, e *event.Event) error {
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
		if err := p.addChain(v, s.Position); err != nil {
			return err
		}
	}
	return nil
}

// addChain adds the scheduled append of a timer, and those that it has replaced, directly or not.
func (p *planning) addChain(v *fsm.View, timer uint64) error {
	for timer > 0 && !p.followed[timer] {
		p.followed[timer] = true
		scheduled, err := v.Event(timer + 1)
		if err != nil {
			return err
		}
		p.add(&scheduled)
		timer, err = replacedBy(v, &scheduled)
		if err != nil {
			return err
		}
	}
	return nil
}

// replacedBy returns the position of the timer that was replaced by the one with the append scheduled, or 0. The event that
// cancels it directly follows scheduled.
func replacedBy(v *fsm.View, scheduled *event.Event) (uint64, error) {
	if scheduled.AppendPlace+1 >= scheduled.AppendSize {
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

// addRefusal adds the event that records why a timer's append was rejected, if there is one. It directly follows the
// event that ended the timer.
func (p *planning) addRefusal(v *fsm.View, timer uint64) error {
	_, ended, err := group.TimerState(v.State(), timer)
	if err != nil || ended == 0 || ended >= v.Position() {
		return err
	}
	if v.Erasures.Erased(ended+1) || v.Deletions.Gone(ended+1) {
		return nil
	}

	e, err := v.Log().ReadStored(ended + 1) // a deletion may have hidden it
	if err != nil {
		return err
	}
	isReason := e.Stream == event.StreamTimers && e.Type == event.TypeFailed
	if !isReason || e.Erased {
		return nil
	}

	var body event.Failed
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return err
	}
	if body.Position == timer {
		p.add(&e)
	}
	return nil
}
