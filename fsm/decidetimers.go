package fsm

import (
	"encoding/json"
	"fmt"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/removed"
)

// decideTimer validates and applies a command that creates, ends or replaces a timer (a scheduled append).
func (d *decider) decideTimer(c *event.Command, now int64) (event.Outcome, error) {
	if err := dropErasedFailureReasons(c, d.state.Erasures); err != nil {
		return event.Outcome{}, err
	}
	e := &c.Append.Events[0]
	if e.IDChosen {
		if position, known, err := d.core.image.index.Lookup(e.ID, e.Stream); err != nil || known {
			return event.Outcome{Code: event.Duplicate, First: position, Last: position, Time: now}, err
		}
	}
	if e.Type == event.TypeTimerSet && replacesErasedTimer(c, d.state.Erasures) {
		return event.Outcome{Code: event.NotOpen}, nil
	}
	if err := d.resolveTimers(c.Append.Events, &event.Append{}, d.next()-1); err != nil {
		return unaccepted(err, now)
	}
	return d.acceptTimers(&d.work, c, now)
}

// replacesErasedTimer reports whether c, which sets a timer, also cancels an erased one. That timer is pending until it is due,
// but its replacement would store the erased data again.
func replacesErasedTimer(c *event.Command, erasures *removed.Erasures) bool {
	var old event.TimerEnded
	last := &c.Append.Events[len(c.Append.Events)-1]
	return last.Type == event.TypeTimerEnded && json.Unmarshal(last.Data, &old) == nil && erasures.Erased(old.Position+1)
}

// acceptTimers accepts a command of '$timers' events, unless it ends a timer that is not pending. Before
// ClusterVersionAtomicTimers, nodes propose only commands that set or end a single timer.
func (d *decider) acceptTimers(work *group.Rules, c *event.Command, now int64) (o event.Outcome, err error) {
	work.Next(d.state.groups, d.state.version, d.core.image.index)
	events := c.Append.Events
	for i := range events {
		events[i].Position, events[i].Time = d.next()+uint64(i), now
		if statuses, open, err := workOf(work, &events[i]); err != nil || !open {
			return event.Outcome{Code: event.NotOpen}.WithSettled(statuses), err
		}
	}
	if events[0].Type == event.TypeTimerSet && !d.state.groups.Timers() {
		used := event.Event{Stream: event.StreamGroups, Type: event.TypeTimersUsed, Data: []byte("{}")}
		used.Position = d.next() + uint64(len(c.Append.Events))
		if d.state.groups, err = d.state.groups.With(&used); err != nil {
			return event.Outcome{}, err
		}
		c.Append.Events = append(c.Append.Events, used)
	}
	o, err = d.accept(c, now, work.Changes.Pairs)
	for i := 0; i < len(events) && err == nil; i++ {
		if events[i].Type == event.TypeTimerSet {
			err = d.noteDue(&events[i], now)
		}
	}
	return o, err
}

// TimerBound returns the lower bound on the due times of pending timers. Apply lowers it, and scans for due timers
// raise it.
func (m *Machine) TimerBound() *group.TimerBound { return &m.timerBound }

// noteDue lowers the TimerBound if a new timer is due before the log's time, so that the next scan for due timers finds
// it. The log's time may be ahead of the wall clocks.
func (d *decider) noteDue(set *event.Event, now int64) error {
	var body event.TimerSet
	err := json.Unmarshal(set.Data, &body)
	if err == nil && body.Due < now {
		d.timerBound.Lower(body.Due)
	}
	return err
}

// timerWork applies a '$timers' event to the timer records in the index.
func timerWork(work *group.Rules, e *event.Event) ([]event.SettleStatus, error) {
	switch e.Type {
	case event.TypeTimerAppend, event.TypeFailed:
		return nil, nil
	case event.TypeTimerSet:
		var body event.TimerSet
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return nil, fmt.Errorf("%s: %w", e.Type, err)
		}
		work.SetTimer(e.Position, body.Due)
		return nil, nil
	case event.TypeTimersOutlined:
		body, err := bodyOf[event.TimersOutlined](e)
		if err == nil {
			work.NoteOutlines(body.Timers)
		}
		return nil, err
	case event.TypeTimerEnded:
		var body group.TimerEnd
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return nil, fmt.Errorf("%s: %w", e.Type, err)
		}
		work.NoteDuplicate(&body)
		status, err := work.EndTimer(body.Position, e.Position, false, e.Time)
		return []event.SettleStatus{status}, err
	}
	return nil, unknownEvent(e)
}

// fires reports whether c is a scheduled append, proposed because its timer is firing.
func fires(c *event.Command) bool { return firesTimer(&c.Append) }

func firesTimer(a *event.Append) bool {
	return len(a.Settles) > 0 && a.Settles[0].Group == event.StreamTimers
}

// mayFire reports whether the timer of a scheduled append is due and its payload has not been erased since the leader
// read it. A leader with a fast clock may propose the append early. Its conditions must not be evaluated then, because
// their result can still change before the due time.
func (d *decider) mayFire(c *event.Command, now int64) (bool, error) {
	position := c.Append.Settles[0].Position
	if d.state.Erasures.Erased(position + 1) {
		return false, nil
	}
	due, _, err := group.TimerState(d.core.image.index, position)
	return due > 0 && now >= due, err
}
