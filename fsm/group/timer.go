package group

import (
	"encoding/binary"

	"cairn/event"
	"cairn/fsm/index"
)

// Timers (scheduled appends) reuse the records of consumer groups, under the key prefix TimersBegin. Each timer is a
// single-event row that is removed when the timer fires or otherwise ends. An ended timer leaves this record:
//
//	ended  1 │ 'x' │ position   position of the event that ended the timer
const endedPrefix = 'x'

// TimersBegin is the index key prefix of timer records. It is the position of the log's first event, so it cannot
// collide with any Group.Begin.
const TimersBegin = 1

var timers = &Group{Definition: &Definition{}, Name: event.StreamTimers, Begin: TimersBegin}

func endedKey(position uint64) []byte {
	return binary.BigEndian.AppendUint64(prefix(TimersBegin, endedPrefix), position)
}

// SetTimer adds a timer, identified by the position of the event that created it.
func (r *Rules) SetTimer(position uint64, due int64) {
	r.put(timers, ID{Alone: position}, nil, &Row{Done: position - 1, More: true, At: due})
}

// EndTimer removes a pending timer and records that the event at position by ended it. If fires is true, the timer must
// be due at now.
func (r *Rules) EndTimer(position, by uint64, fires bool, now int64) (event.SettleStatus, error) {
	id := ID{Alone: position}
	row, err := r.row(timers, id)
	switch {
	case err != nil:
		return 0, err
	case row == nil:
		return event.AlreadySettled, nil
	case fires && now < row.At:
		return event.LeaseLost, nil
	}
	r.put(timers, id, row, nil)
	r.Changes.Set(index.Pair{Key: endedKey(position), Value: binary.AppendUvarint(nil, by)})
	return event.SettleOK, nil
}

// EachTimer calls visit for each pending timer, earliest first, until visit returns false. It resumes after the timer
// identified by due and position, or starts at the first timer if both are 0.
func EachTimer(rows Reader, due int64, position uint64, visit func(position uint64, due int64) (more bool, err error)) error {
	var from []byte
	if position > 0 {
		from = dueKey(TimersBegin, due, ID{Alone: position + 1})
	}
	return walk(rows, prefix(TimersBegin, duePrefix), from, eachDue(func(d Due) (bool, error) { return visit(d.ID.Alone, d.At) }))
}

// EachDueTimer is like EachTimer, but visits only the timers that fall due within the span.
func EachDueTimer(rows Reader, in Span, visit func(position uint64, due int64) (more bool, err error)) error {
	return EachDue(rows, timers, in, func(d Due) (bool, error) { return visit(d.ID.Alone, d.At) })
}

// TimerState returns when a timer is due, or the position of the event that ended it. Both are 0 if there
// is no such timer.
func TimerState(rows Source, position uint64) (due int64, ended uint64, err error) {
	row, err := RowOf(rows, timers, ID{Alone: position})
	if err != nil {
		return 0, 0, err
	}
	if row != nil {
		return row.At, 0, nil
	}
	value, _, err := rows.Row(endedKey(position))
	if err != nil || value == nil {
		return 0, 0, err
	}
	ended, n := binary.Uvarint(value)
	if n != len(value) {
		return 0, 0, &index.CorruptError{Reason: "malformed record of a timer"}
	}
	return 0, ended, nil
}
