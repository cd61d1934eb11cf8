package group

import (
	"encoding/binary"

	"cairn/event"
	"cairn/fsm/index"
)

// A timer holds a copy of its events, which their deletion must remove. Events that a timer appended refer to it. If the
// timer fired as the duplicate of an earlier append, one record for each stream of that append takes their place:
//
//	duplicate  1 │ 'u' │ length │ stream │ Original.Position │ position of the timer   empty
const duplicatePrefix = 'u'

// TimerEnd is the data of a timer-ended event.
type TimerEnd struct {
	event.TimerEnded
	// Originals lists, in log order, where the append that the timer duplicated starts in each of its streams. It is set
	// from event.ClusterVersionTimeouts on.
	Originals []Original `json:"originals,omitempty"`
}

// Original is the first event that an append added to a stream. Any deletion of the append's events in that stream includes it.
type Original struct {
	Stream   string `json:"stream"`
	Position uint64 `json:"position"`
}

// Replacement returns the position of the timer that was set in place of the ended one, or 0. e is the event with the data t.
func (t *TimerEnd) Replacement(e *event.Event) uint64 {
	if t.Result != event.TimerCancelled || t.Attached || e.AppendPlace == 0 {
		return 0
	}
	return e.Position - uint64(e.AppendPlace)
}

func duplicatesKey(stream string, position uint64) []byte {
	key := binary.BigEndian.AppendUint64(prefix(TimersBegin, duplicatePrefix), uint64(len(stream)))
	return binary.BigEndian.AppendUint64(append(key, stream...), position)
}

// NoteDuplicate records which events a timer has duplicated, if any.
func (r *Rules) NoteDuplicate(end *TimerEnd) {
	for _, o := range end.Originals {
		key := binary.BigEndian.AppendUint64(duplicatesKey(o.Stream, o.Position), end.Position)
		r.Changes.Set(index.Pair{Key: key, Value: []byte{}})
	}
}

// Copy is the timer-append event of a timer that duplicated the event at position Of.
type Copy struct{ Position, Of uint64 }

// DuplicateCopies returns the copies of a stream's events from position first through last, in the order of those events.
// It returns at most as many as one deletion can list.
func DuplicateCopies(rows Reader, stream string, first, last uint64) ([]Copy, error) {
	const positionBytes = 8
	from := duplicatesKey(stream, first)
	to := duplicatesKey(stream, last+1)
	pairs, err := rows.RowsBefore(prefix(TimersBegin, duplicatePrefix), from, to, event.MaxDeleted)
	if err != nil {
		return nil, err
	}
	copies := make([]Copy, len(pairs))
	for i, p := range pairs {
		if len(p.Key) != len(from)+positionBytes {
			return nil, &index.CorruptError{Key: p.Key, Reason: "malformed record of a duplicate timer"}
		}
		timer := binary.BigEndian.Uint64(p.Key[len(from):])
		original := binary.BigEndian.Uint64(p.Key[len(from)-positionBytes:])
		copies[i] = Copy{Position: timer + 1, Of: original} // the timer-append event follows the timer-set event
	}
	return copies, nil
}

// If a deletion lists a timer in event.StreamsDeleted.Timers, this record takes the place of its copy:
//
//	outline  1 │ 'o' │ position of the timer   event.TimerOutline.Outline
const outlinePrefix = 'o'

func outlineKey(timer uint64) []byte {
	return binary.BigEndian.AppendUint64(prefix(TimersBegin, outlinePrefix), timer)
}

// NoteOutlines records the outlines of timers.
func (r *Rules) NoteOutlines(outlines []event.TimerOutline) {
	for _, t := range outlines {
		r.Changes.Set(index.Pair{Key: outlineKey(t.Position), Value: t.Outline})
	}
}

// Outline returns what a deletion has left of a timer's append, or nil if no deletion lists the timer. Its events are
// marked as erased.
func Outline(rows Source, timer uint64) (*event.Append, error) {
	value, _, err := rows.Row(outlineKey(timer))
	if err != nil || value == nil {
		return nil, err
	}
	c, err := event.DecodeCommand(value)
	if err != nil {
		return nil, &index.CorruptError{Key: outlineKey(timer), Reason: "malformed outline of a timer"}
	}
	for i := range c.Append.Events {
		c.Append.Events[i].Erased = true
	}
	return &c.Append, nil
}
