package fsm

import (
	"slices"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/index"
)

// The timers that are attached to a client's append are stored as one system append, directly before the client's
// events and in the same frame. They come first so that every prefix of the log that has the events also has the timers.
// That append has a timer-set and a timer-append event for each new timer, and then a timer-ended event for each cancelled one.

// acceptWithTimers is like accept, but also sets and cancels the timers in the encoded command attached, if there is one. It
// accepts both or neither.
func (d *decider) acceptWithTimers(c *event.Command, attached []byte, now int64, pairs []index.Pair) (event.Outcome, error) {
	if attached == nil {
		return d.accept(c, now, pairs)
	}
	timers, err := event.DecodeCommand(attached)
	if err != nil {
		return event.Outcome{}, err
	}

	missed, err := d.missedReplacement(timers.Append.Events)
	if err != nil || missed != nil {
		return event.Outcome{Code: event.IDReused, Reused: missed}, err
	}
	timers.Append.Events, err = d.withoutFinished(timers.Append.Events)
	if err != nil {
		return event.Outcome{}, err
	}
	if len(timers.Append.Events) == 0 {
		return d.accept(c, now, pairs)
	}

	timers.Append.ByNumber = c.Append.ByNumber
	taken, err := d.ids().takenTimer(&timers)
	if err != nil || taken != nil {
		return event.Outcome{Code: event.IDReused, Reused: taken}, err
	}

	first := d.next() + uint64(len(timers.Append.Events))
	if !d.state.groups.Timers() {
		first++ // acceptTimers adds a timers-used event
	}
	outcome, pairs, err := d.stage(c, first, now, pairs)
	if err != nil || !outcome.OK() {
		return outcome, err
	}
	if err := d.resolveTimers(timers.Append.Events, &c.Append, outcome.Last); err != nil {
		return unaccepted(err, now)
	}

	var work group.Rules // d.work still holds the acknowledgements of c
	timersOutcome, err := d.acceptTimers(&work, &timers, now)
	if err != nil || !timersOutcome.OK() {
		return timersOutcome, err
	}
	return outcome, d.commit(c, pairs)
}

// missedReplacement returns, as Outcome.Reused, a timer that has replaced one that events cancel, or nil. The proposing node
// follows replacements, so it did not know this one. It must propose again, because it checks the caller's permissions.
func (d *decider) missedReplacement(events []event.Event) ([]event.IDAt, error) {
	for _, e := range events {
		if !endsTimer(e) {
			continue
		}
		cancelled, err := bodyOf[event.TimerEnded](&e)
		if err != nil {
			return nil, err
		}
		position, err := d.replacementOf(cancelled.Position)
		if err != nil {
			return nil, err
		}
		if position > 0 {
			set, err := d.stored(position)
			return []event.IDAt{{ID: set.ID, Stream: set.Stream, Position: position}}, err
		}
	}
	return nil, nil
}

// replacementOf returns the position of the timer that has replaced the given one, or 0.
func (d *decider) replacementOf(timer uint64) (uint64, error) {
	_, endedBy, err := group.TimerState(d.core.image.index, timer)
	if err != nil || endedBy == 0 {
		return 0, err
	}
	e, err := d.stored(endedBy)
	if err != nil || e.Stream != event.StreamTimers {
		return 0, err
	}
	end, err := bodyOf[group.TimerEnd](&e)
	if err != nil {
		return 0, err
	}
	return end.Replacement(&e), nil
}

// withoutFinished removes the cancellations of timers that are no longer pending. They must not fail the append, whose
// conditions determine whether a fired timer matters.
func (d *decider) withoutFinished(events []event.Event) ([]event.Event, error) {
	kept := events[:0]
	for _, e := range events {
		if e.Type == event.TypeTimerEnded {
			body, err := bodyOf[event.TimerEnded](&e)
			if err != nil {
				return nil, err
			}
			due, _, err := group.TimerState(d.core.image.index, body.Position)
			if err != nil {
				return nil, err
			}
			if due == 0 {
				continue
			}
		}
		kept = append(kept, e)
	}
	return kept, nil
}

// takenTimer returns the first ID of the timers in c that another timer already has, as Outcome.Reused, or nil.
func (s ids) takenTimer(c *event.Command) ([]event.IDAt, error) {
	for _, e := range c.Append.Events {
		if !e.IDChosen {
			continue
		}
		position, known, err := s.index.Lookup(e.ID, e.Stream)
		if err != nil || known {
			return []event.IDAt{{ID: e.ID, Stream: e.Stream, Position: position}}, err
		}
	}
	return nil, nil
}

// AttachedTimers returns the events with which the append that starts at position first has set and cancelled timers.
func (v *View) AttachedTimers(first uint64) ([]event.Event, error) {
	return v.ids().attachedTimers(first)
}

func (s ids) attachedTimers(first uint64) ([]event.Event, error) {
	last, err := s.read(first - 1)
	if err != nil {
		return nil, err
	}
	if last.Stream != event.StreamTimers && last.Stream != event.StreamGroups {
		return nil, nil
	}
	events, err := s.earlier(first-uint64(last.AppendSize), int(last.AppendSize))
	if err != nil || len(events) == 0 || !event.IsAttachedTimer(&events[0]) {
		return nil, err
	}
	return slices.DeleteFunc(events, func(e event.Event) bool { return e.Stream != event.StreamTimers }), nil
}

// repeatsTimers reports whether the append that starts at position first scheduled the same events as the encoded
// command attached. Due times are not compared, because a retry may compute them again. An erased timer matches any.
// Cancellations are not compared either, because a retry omits those that the first attempt has made.
func (s ids) repeatsTimers(first uint64, attached []byte) (bool, error) {
	sent, err := event.DecodeCommand(attached)
	if err != nil {
		return false, err
	}

	stored, err := s.attachedTimers(first)
	if err != nil {
		return false, err
	}
	stored = slices.DeleteFunc(stored, endsTimer)
	sent.Append.Events = slices.DeleteFunc(sent.Append.Events, endsTimer)
	if len(stored) != len(sent.Append.Events) {
		return false, nil
	}

	for i := range stored {
		if stored[i].Type != event.TypeTimerAppend || stored[i].Erased {
			continue
		}
		original, err := event.DecodeCommand(stored[i].Data)
		if err != nil {
			return false, err
		}
		retry, err := event.DecodeCommand(sent.Append.Events[i].Data)
		if err != nil {
			return false, err
		}
		same := func(a, b event.Event) bool { return s.sameContent(&a, &b) }
		if !slices.EqualFunc(original.Append.Events, retry.Append.Events, same) {
			return false, nil
		}
	}
	return true, nil
}

// addsCancellation reports whether the encoded command attached cancels a timer that was pending before the append that
// starts at position first, and still is. Newer timers do not count, because a true retry may name a timer that was
// unknown to the first attempt.
func (d *decider) addsCancellation(first uint64, attached []byte) (bool, error) {
	sent, err := event.DecodeCommand(attached)
	if err != nil {
		return false, err
	}

	pending, err := d.withoutFinished(sent.Append.Events)
	if err != nil {
		return false, err
	}
	own, err := d.ids().attachedTimers(first)
	if err != nil {
		return false, err
	}
	if len(own) > 0 {
		first = own[0].Position
	}

	for _, e := range pending {
		if !endsTimer(e) {
			continue
		}
		body, err := bodyOf[event.TimerEnded](&e)
		if err != nil {
			return false, err
		}
		if body.Position < first {
			return true, nil
		}
	}
	return false, nil
}

func endsTimer(e event.Event) bool { return e.Type == event.TypeTimerEnded }
