package event

// The system stream and event types of timers (scheduled appends). They require ClusterVersionGroups.
const (
	StreamTimers = "$timers"
	TypeTimerSet = "timer-set"
	// TypeTimerAppend follows each timer-set event. Its data is the scheduled append, encoded by EncodeCommand. It is a
	// separate event so that it can be erased.
	TypeTimerAppend = "timer-append"
	TypeTimerEnded  = "timer-ended"

	// TypeTimersUsed, in StreamGroups, records that the log uses timers, so that they are suspended after a restore.
	TypeTimersUsed = "timers-used"

	// AppendContent is the content type of a timer-append event.
	AppendContent = "application/vnd.cairn.append"
)

// TimerSet creates a timer. The event's position is the timer's number, and the event's ID is the timer's ID.
type TimerSet struct {
	Due int64 `json:"due"` // when to propose the append, in Unix nanoseconds
}

// TimerEnded finishes a timer without appending its events. A Failed event with the reason may follow.
type TimerEnded struct {
	Position uint64 `json:"position"` // position of the timer's TimerSet event
	Result   string `json:"result"`
}

// These are the final states of a timer. A timer that fires is normally completed by its own append, and gets a
// TimerEnded event only if that append was a duplicate.
const (
	TimerFired     = "fired"
	TimerRefused   = "refused"
	TimerCancelled = "cancelled"
	TimerErased    = "erased" // its append was erased before it was due
)
