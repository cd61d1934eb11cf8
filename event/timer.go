package event

import (
	"encoding/json"
	"slices"
)

// The system stream and event types of timers (scheduled appends). They require ClusterVersionGroups.
const (
	StreamTimers = "$timers"
	TypeTimerSet = "timer-set"
	// TypeTimerAppend follows each timer-set event. Its data is the scheduled append, encoded by EncodeCommand. It is a
	// separate event so that it can be erased.
	TypeTimerAppend = "timer-append"
	TypeTimerEnded  = "timer-ended"
	// TypeTimersOutlined follows a StreamsDeleted that has Timers. It requires ClusterVersionEndedTimers.
	TypeTimersOutlined = "timers-outlined"

	// TypeTimersUsed, in StreamGroups, records that the log uses timers, so that they are suspended after a restore.
	TypeTimersUsed = "timers-used"

	// AppendContent is the content type of a timer-append event.
	AppendContent = "application/vnd.cairn.append"
)

// TimerSet creates a timer. The event's position is the timer's number, and the event's ID is the timer's ID.
type TimerSet struct {
	Due int64 `json:"due"` // when to propose the append, in Unix nanoseconds
	// Attached means that the timer was set atomically with the next client append in the log.
	Attached bool `json:"attached,omitzero"`
}

// TimersOutlined records what remains of the timers whose copies the preceding event deletes. It is not part of that event,
// because applications that read StreamDeletions need not be allowed to read timers.
type TimersOutlined struct {
	Timers []TimerOutline `json:"timers"` // in the order of StreamsDeleted.Timers
}

// TimerOutline shows whose timer it is, and which requests repeat it.
type TimerOutline struct {
	Position uint64 `json:"position"` // position of the timer's TimerSet event
	Outline  []byte `json:"outline"`  // the stream and the type of each event of the copy, encoded by EncodeCommand
}

// IsAttachedTimer reports whether e sets or cancels a timer atomically with the next client append in the log.
func IsAttachedTimer(e *Event) bool {
	if e.Stream != StreamTimers || e.Type != TypeTimerSet && e.Type != TypeTimerEnded {
		return false
	}
	var body struct {
		Attached bool `json:"attached"`
	}
	return json.Unmarshal(e.Data, &body) == nil && body.Attached
}

// MaxAppendTimers is the maximum number of timers that one append can set, and also the number that it can cancel.
const MaxAppendTimers = 16

// AttachTimers adds pairs of timer-set and timer-append events, followed by timer-ended events, to a validated append, as
// described at [EntryFormat]. Only nodes call it. It returns a *TooLargeError if the result exceeds MaxAppendBytes.
func (a *Append) AttachTimers(events []Event) error {
	data := EncodeCommand(nil, &Command{Kind: KindSystem, Seed: NewSeed(), Append: Append{Events: events}})
	size := len(data)
	for i := range a.Events {
		size += a.Events[i].size()
	}
	if err := within("append", size, MaxAppendBytes); err != nil {
		return err
	}
	a.Events = append(slices.Clip(a.Events), Event{Stream: StreamTimers, Data: data})
	return nil
}

// SplitTimers returns the client's events and the encoded command that AttachTimers added, or nil if there is none.
func (a *Append) SplitTimers() (events []Event, attached []byte) {
	if last := len(a.Events) - 1; last > 0 && a.Events[last].Stream == StreamTimers && a.Events[last].Type == "" {
		return a.Events[:last], a.Events[last].Data
	}
	return a.Events, nil
}

// TimerEnded finishes a timer without appending its events. A Failed event with the reason may follow.
type TimerEnded struct {
	Position uint64 `json:"position"` // position of the timer's TimerSet event
	Result   string `json:"result"`
	// Attached means that the timer was cancelled atomically with the next client append in the log.
	Attached bool `json:"attached,omitzero"`
	// Unexpected means that the timer was refused for a reason other than its own conditions.
	Unexpected bool `json:"unexpected,omitzero"`
}

// These are the final states of a timer. A timer that fires is normally completed by its own append, and gets a
// TimerEnded event only if that append was a duplicate.
const (
	TimerFired     = "fired"
	TimerRefused   = "refused"
	TimerCancelled = "cancelled"
	TimerErased    = "erased" // its append was erased before it was due
)
