package work

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// DueTimer is a scheduled append that is due.
type DueTimer struct {
	Position uint64
	Append   *event.Append // nil if it was erased

	// A rejection despite advanced bases, or because of derived IDs, is caused by a change after prepare, which must
	// examine it first.
	bases      fsm.BasisState
	derivedIDs bool // events have IDs that are derived from the timer's key, and were unused
	siblings   siblings
}

// timersAhead is how far into the future DueTimers looks for the next timer.
const timersAhead = int64(time.Second)

// DueTimers returns up to limit timers that are due, the earliest first. Their appends have at most size bytes together, unless
// there is only one. It leaves out the timers for which skip returns true; skip may be nil.
//
// now is the leader's wall-clock time, not the log's time, because timers are set for calendar dates. next is when the first remaining
// timer is due, or 0 if that is more than a second away.
func DueTimers(m *fsm.Machine, now int64, limit, size int, skip func(position uint64) bool) (due []DueTimer, next int64, err error) {
	v := m.View(0)
	defer v.Close()
	first := int64(0)
	visit := func(position uint64, at int64) (bool, error) {
		first = cmp.Or(first, at)
		next = at
		if at > now || len(due) == limit {
			return false, nil
		}
		if position+1 > v.Position() || skip != nil && skip(position) { // set after the view was opened, or skipped by the caller
			next = 0
			return true, nil
		}
		e, err := v.Event(position + 1)
		if err != nil {
			return false, err
		}
		size -= len(e.Data)
		if size < 0 && len(due) > 0 {
			return false, nil
		}
		t := DueTimer{Position: position}
		if !e.Erased {
			t.Append, err = fsm.ScheduledAppend(&e)
			if err != nil {
				return false, err
			}
			t.Append.Settles = []event.Settlement{{Group: event.StreamTimers, Key: event.FormatTime(at), Position: position}}
			if err := t.prepare(v, at, m.ClusterVersion()); err != nil {
				return false, fmt.Errorf("prepare the timer at position %d: %w", position, err)
			}
		}
		due = append(due, t)
		next = 0
		return true, nil
	}
	logTime := m.Time()
	since, lowered := m.TimerBound().Get()
	if err := group.EachDueTimer(v.State(), group.Span{Since: since, Until: now + timersAhead}, visit); err != nil {
		return nil, 0, err
	}
	// Advance the lower bound for future scans. New timers are normally due at or after their entry's time; otherwise
	// Apply lowers the bound again.
	m.TimerBound().Raise(min(cmp.Or(first, now+timersAhead), logTime), lowered)
	return due, next, nil
}

// EndTimerCommand returns the command that ends a timer without appending its events. result is as in event.TimerEnded. reason optionally
// explains why the append was rejected.
func EndTimerCommand(position uint64, result, reason string) (event.Command, error) {
	return endCommand(event.TimerEnded{Position: position, Result: result}, reason)
}

func endCommand(ended event.TimerEnded, reason string) (event.Command, error) {
	c, err := event.SystemCommand(event.StreamTimers, event.TypeTimerEnded, ended)
	if err != nil || reason == "" {
		return c, err
	}
	data, err := json.Marshal(event.Failed{Position: ended.Position, Reason: reason})
	c.Append.Events = append(c.Append.Events, event.Event{Stream: event.StreamTimers, Type: event.TypeFailed, Data: data})
	return c, err
}

// idReusedText ends the reason for a reused ID. Stored refusals are recognized by it, so it must not change.
const idReusedText = " was appended before with other events"

// FinalRefusal returns the reason if a scheduled append was permanently rejected, and "" otherwise. again is true if
// the append should be retried later.
func FinalRefusal(o *event.Outcome) (reason string, again bool) {
	switch o.Code {
	case event.Accepted, event.Duplicate, event.NotOpen:
		return "", false
	case event.SchemaChanged, event.NotAttempted, event.NotNow:
		return "", true
	case event.ConditionFailed:
		conflict := *o.Conflict
		conflict.Position = 0 // a caller that may read the timer may lack permission to see this position
		return conflict.String(), false
	case event.GuardFailed, event.FoldFailed:
		return fmt.Sprintf("projection %s refuses event %d: %s", o.Guard.Projection, o.Guard.Event, o.Guard.Message), false
	case event.IDReused:
		return o.ReusedID() + idReusedText, false
	case event.SchemaViolation:
		v := o.Violation
		return fmt.Sprintf("event %d does not conform to schema %d of type %s", v.Event, v.Schema, v.Type), false
	}
	return cmp.Or(o.Reason, "it was refused"), false
}
