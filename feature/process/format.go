package process

import (
	"encoding/json"
	"time"

	"cairn/client/api"
)

// These are the suffixes of the internal event types, which have the form "<definition name>.<suffix>". DESIGN.md
// describes them.
const (
	TypeBegun   = "Begun"
	TypeFailed  = "Failed"
	TypeWaiting = "Waiting"
	TypeWaited  = "Waited"
	TypeStarted = "Started"
	TypeNotDone = "NotDone"
	TypeReached = "Reached"
	TypeEnded   = "Ended"
	TypeWoken   = "Woken"   // appended to the stream named after the definition
	TypeIgnored = "Ignored" // appended to the same stream as Woken
)

// These are the payloads of the internal events. Workers from earlier releases also read and write them.
type (
	begunData struct {
		After uint64          `json:"after"`
		Early []uint64        `json:"early,omitempty"`
		State json.RawMessage `json:"state,omitempty"` // nil unless the workflow was restarted
		Rerun *rerunData      `json:"rerun,omitempty"`
	}
	failedData struct {
		Step    string `json:"step"`
		Failure string `json:"failure"`
	}
	waitingData struct {
		ID     string     `json:"id"`
		For    []string   `json:"for"`
		Until  *time.Time `json:"until,omitempty"`
		Worker string     `json:"worker"`
	}
	waitedData struct {
		Heard uint64          `json:"heard,omitempty"`
		Row   json.RawMessage `json:"state,omitempty"`
	}
	startedData struct {
		ID   string `json:"id"`
		Step string `json:"step,omitempty"`
	}
	endedData struct {
		Failure *string `json:"failure,omitempty"`
	}
	ignoredData struct {
		Start uint64 `json:"start"`
	}
	wokenData struct {
		Cancel *string `json:"cancel"`
	}
)

// rerunData describes how a rerun continues a failed run. It is the only member of its Begun event. Workers from before release 0.4 read
// the stream themselves and would repeat every step, but they stop if the member "after" is missing.
type rerunData struct {
	Number uint32   `json:"number"` // 1 for the first rerun
	Begun  uint64   `json:"begun"`  // position of the first run's Begun event
	After  uint64   `json:"after"`  // After and Early are those of that event
	Early  []uint64 `json:"early,omitempty"`

	Kept      []keptEvent       `json:"kept,omitempty"`      // the outcomes and markers that remain valid, in log order
	Gaps      []gap             `json:"gaps,omitempty"`      // the steps before or between them that run again
	Discarded []uint64          `json:"discarded,omitempty"` // positions of the consumed events that no wait returns again
	Keys      map[string]uint32 `json:"keys,omitempty"`      // for each step type with new idempotency keys, the rerun that introduced them
}

// keptEvent refers to an event of an earlier run. It is not copied, because readers would count a step's event twice.
type keptEvent struct {
	At   uint64 `json:"at"`
	N    uint32 `json:"n,omitempty"`    // the sequence number of a step
	Late uint64 `json:"late,omitempty"` // see notes.Late; an outcome that an operator supplied lacks it
}

// gap is a step that runs again before kept outcomes.
type gap struct {
	Step  string `json:"step"`
	N     uint32 `json:"n,omitempty"`
	After uint64 `json:"after"` // the step precedes the kept events after this position
}

// UnmarshalJSON also sets After and Early for a rerun.
func (b *begunData) UnmarshalJSON(data []byte) error {
	type plain begunData
	err := json.Unmarshal(data, (*plain)(b))
	if b.Rerun != nil {
		b.After = b.Rerun.After
		b.Early = b.Rerun.Early
	}
	return err
}

// notes is the metadata of a workflow event. Workers from earlier releases write no metadata.
type notes struct {
	// For, Limit, Row and Name are the arguments of a wait: event types, timeout, row condition and name. One of the first three is set.
	For   []string        `json:"for,omitempty"`
	Limit string          `json:"limit,omitempty"`
	Row   *api.ProcessRow `json:"row,omitempty"`
	Name  string          `json:"name,omitempty"`
	// Pins is set on the Waiting event of a row wait. It holds the schema versions for which the condition was written.
	Pins map[string]uint32 `json:"pins,omitempty"`
	// Offset is the duration d if the workflow appears to have computed the deadline in Limit as its current time plus d.
	Offset time.Duration `json:"offset,omitempty"`
	// Passes is set on a sleep that a deploy inserted. The workflow was already suspended at a longer sleep, and the new code puts this
	// one before it. The time already spent sleeping counted towards this sleep too. The longer sleep is not over, and the function can
	// still reach it.
	Passes bool `json:"passes,omitempty"`

	// Late is set if a deploy inserted this step or wait into recorded history. It is the position of the last outcome replayed before it.
	Late uint64 `json:"late,omitempty"`
	// Now is the time that the workflow function sees after such an inserted step or wait. Zero means the event's timestamp.
	Now time.Time `json:"now,omitzero"`
	// From is set if a deploy inserted this wait and the workflow was suspended at it. It is the position of the last outcome replayed
	// before the wait. Replay continues after the wait's own position, because the function may never reach the outcomes in between.
	From   uint64 `json:"from,omitempty"`
	Undoes bool   `json:"undoes,omitempty"`

	// Skipped is set on the Begun events of a workflow that the start command has started.
	Skipped bool `json:"skipped,omitempty"`

	// Strict records that the workflow requires strict replay from now on.
	Strict bool `json:"strict,omitempty"`
	// Compensations lists the registered compensation types that no earlier event lists.
	Compensations []string `json:"compensations,omitempty"`
	// AllCompensations states that these lists are complete for all earlier steps. Workers before release 0.9 report none.
	AllCompensations bool `json:"all_compensations,omitempty"`

	// Required is set on the Reached event of a strict workflow, if the worker reports its version markers.
	Required bool `json:"required,omitempty"`
	// Adopted is set on a Reached event if code without the marker has recorded its new branch. Such code may still continue.
	Adopted bool `json:"adopted,omitempty"`
	// Declined lists the markers that have returned false, and that no earlier event lists. They are never adopted.
	Declined []string `json:"declined,omitempty"`

	// The following five fields are set on Started events, which record a step whose outcome is not known yet.
	Fence      uint64 `json:"fence,omitempty"`
	Reason     string `json:"reason,omitempty"`     // why an operator must intervene; empty if the step is about to run
	Repeatable bool   `json:"repeatable,omitempty"` // the step may run again without confirmation that it had no effect
	Ran        bool   `json:"ran,omitempty"`        // the step is known to have run, but its result was rejected
	Doubt      bool   `json:"doubt,omitempty"`      // the step has not run, and an operator must decide whether it should

	// The following fields are set on Woken events. They apply to the history before that event.
	DryRun   *dryRunNote `json:"dry_run,omitempty"`
	Inserted []string    `json:"inserted,omitempty"` // IDs or names of the calls that may precede that history
	Removed  []string    `json:"removed,omitempty"`  // names of its parts that the function may skip

	Told *told `json:"told,omitempty"` // the operator command that appended this event
}

// told records an operator command and its response.
type told struct {
	To      string `json:"to"`
	Process string `json:"process"`
	ID      string `json:"id,omitempty"`
	State   string `json:"state"`
	Done    string `json:"done"`
}

// encode returns the JSON of one of the types above.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // these types hold only strings, numbers, log timestamps and validated JSON
	}
	return b
}
