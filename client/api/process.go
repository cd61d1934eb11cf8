package api

import (
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// ProcessDefinition says which events begin and wake processes.
type ProcessDefinition struct {
	Key    string   `json:"key"`             // What their tags begin with: `order` for `order:71`.
	Begins string   `json:"begins"`          // The type of the event that begins a process.
	Hears  []string `json:"hears,omitempty"` // The types of the events that a process can wait for.
}

// ProcessReport is what the function of a process came to. It has one of the members from `opens` on.
type ProcessReport struct {
	Begins   string    `json:"begins"`          // As in the definition.
	Hears    []string  `json:"hears,omitempty"` // As in the definition.
	Worker   string    `json:"worker"`          // A random text, which stays the same until the worker ends.
	Position uint64    `json:"position"`        // Of the delivered event.
	Fence    uint64    `json:"fence"`           // Of the delivery.
	Attempt  uint32    `json:"attempt"`         // Of the delivery.
	Last     uint64    `json:"last,omitzero"`   // As in the last reply.
	Left     []uint64  `json:"left,omitempty"`  // `at` of each outcome in `past` to which the function has not come.
	At       uint64    `json:"at,omitzero"`     // Of the last outcome that the function got and that has one.
	Now      time.Time `json:"now,omitzero"`    // `time` of the last outcome that the function got, or that of `begun`.

	Opens    bool            `json:"opens,omitzero"` // The function is about to run.
	Starts   *ProcessStep    `json:"starts,omitzero"`
	Did      *ProcessStep    `json:"did,omitzero"`
	Waits    *ProcessWait    `json:"waits,omitzero"`
	Reaches  *ProcessChange  `json:"reaches,omitzero"`
	Restarts *ProcessRestart `json:"restarts,omitzero"`
	Fails    *ProcessFailure `json:"fails,omitzero"`
	Ends     *ProcessEnd     `json:"ends,omitzero"`
}

// ProcessStep is a step that is about to be done, or what came of it.
type ProcessStep struct {
	Type   string `json:"type"`
	N      uint32 `json:"n"`               // How many steps of this type the function came to before.
	Once   bool   `json:"once,omitzero"`   // It must not be done twice.
	Undoes bool   `json:"undoes,omitzero"` // It is done because the function has failed.

	Data       jsontext.Value   `json:"data,omitzero"`       // What it returned.
	Also       []jsontext.Value `json:"also,omitempty"`      // Events for other streams, as in an append.
	Failure    *string          `json:"failure,omitzero"`    // Why it has failed for good.
	Unstorable *string          `json:"unstorable,omitzero"` // Why what it returned has no JSON form.
	Error      *string          `json:"error,omitzero"`      // Another error of a step that must not be done twice.
	Again      bool             `json:"again,omitzero"`      // That error says that the step has not happened.
}

// ProcessWait is a wait for events, for a row, or only for time.
type ProcessWait struct {
	For   []string    `json:"for,omitempty"`  // Types of events.
	Limit string      `json:"limit,omitzero"` // A duration, which may be negative, or a date. Left out: there is none.
	Row   *ProcessRow `json:"row,omitzero"`
	Name  string      `json:"name,omitzero"` // By which the nodes know the wait after a deploy. Left out: they go by its place, its types and its limit.
}

// ProcessRow is a row that has to fulfil a condition.
type ProcessRow struct {
	Projection string `json:"projection"`
	Key        string `json:"key"`
	Where      string `json:"where"` // An expression over `key` and `state`, such as `state.left > 0`.
}

// ProcessChange is a place where the function asks whether a change of the program is in force.
type ProcessChange struct {
	Name string `json:"name"`
	N    uint32 `json:"n"` // How often the function has asked for this name before.
}

// ProcessRestart has the function begin anew.
type ProcessRestart struct {
	State jsontext.Value `json:"state,omitzero"` // The data of `begun` from then on.
}

// ProcessFailure says that the function has failed, before anything is undone.
type ProcessFailure struct {
	Undo []string `json:"undo,omitempty"` // The types of the steps that undo others.
}

// ProcessEnd is the end of a process.
type ProcessEnd struct {
	Failure *string `json:"failure,omitzero"`
}

// ProcessReply says how the function of a process goes on.
type ProcessReply struct {
	Last    uint64            `json:"last"`           // For the next report.
	Ahead   bool              `json:"ahead,omitzero"` // The next step needs no report `starts`, unless it must not be done twice.
	Begun   jsontext.Value    `json:"begun,omitzero" api:"Event"`
	Past    []ProcessOutcome  `json:"past,omitempty"`    // In the order of the log.
	Changes map[string]uint32 `json:"changes,omitempty"` // From which call on each change of the program is in force.
	Outcome *ProcessOutcome   `json:"outcome,omitzero"`
	Leave   *ProcessLeave     `json:"leave,omitzero"`
}

// ProcessOutcome is what a step or a wait returns. The time of a wait was up if it has neither `event` nor `row`.
type ProcessOutcome struct {
	At   uint64    `json:"at,omitzero"` // The position of its event. Left out if it needs none.
	Time time.Time `json:"time"`

	Step    string         `json:"step,omitzero"` // The type of a step.
	N       uint32         `json:"n,omitzero"`
	Data    jsontext.Value `json:"data,omitzero"`
	Failure *string        `json:"failure,omitzero"`

	For   []string       `json:"for,omitempty"`  // As the wait had it. Without `step`, `for` and `limit`, only the node knows what the outcome fits.
	Limit string         `json:"limit,omitzero"` // As the wait had it.
	Name  string         `json:"name,omitzero"`  // As the wait had it.
	Event jsontext.Value `json:"event,omitzero" api:"Event"`
	Row   jsontext.Value `json:"row,omitzero"` // The state of the row.
}

// These are the ways to leave the function of a process.
const (
	LeaveDone    = "done"
	LeaveSettled = "settled"
	LeaveRetry   = "retry"
	LeavePark    = "park"
	LeaveUndo    = "undo"
)

// ProcessLeave has a worker leave the function.
type ProcessLeave struct {
	// `settled`: the node has settled the delivery. `undo`: the function has failed with `reason`. The others are results for the delivery.
	How    string `json:"how" api:"enum=done|settled|retry|park|undo"`
	In     string `json:"in,omitzero"` // Of `retry`: a duration.
	Reason string `json:"reason,omitzero"`
}

// These are what a person can tell a process. Each is the end of a route.
const (
	CommandCancel = "cancel"
	CommandEnd    = "end"
	CommandWake   = "wake"
	CommandRetry  = "retry"
)

// These are the states of a process.
const (
	ProcessNotBegun    = "not-begun"
	ProcessRunning     = "running"
	ProcessRetrying    = "retrying"
	ProcessSleeping    = "sleeping"
	ProcessNeedsPerson = "needs-person"
	ProcessUndoing     = "undoing"
	ProcessEnded       = "ended"
)

// ProcessCommand is what a person tells a process.
type ProcessCommand struct {
	Process string         `json:"process"`           // Its tag, such as `order:71`.
	ID      string         `json:"id,omitzero"`       // A random text. A command that is sent again with it counts once.
	Reason  string         `json:"reason,omitzero"`   // Why it is cancelled or ended. A cancellation needs one.
	Result  jsontext.Value `json:"result,omitzero"`   // Of `retry`: the step that nobody knows about has happened, with this result.
	NotDone bool           `json:"not_done,omitzero"` // Of `retry`: that step has not happened.
}

// ProcessAnswer says what follows from a command.
type ProcessAnswer struct {
	Process string `json:"process"` // Its tag.
	// In which the command found it.
	State string `json:"state" api:"enum=not-begun|running|retrying|sleeping|needs-person|undoing|ended"`
	Done  string `json:"done"` // What was done and what will happen, for people. The text follows the tag.
}

// ProcessCancellation is that of a process which has not ended yet.
type ProcessCancellation struct {
	Process string `json:"process"` // Its tag.
	// In which it is now.
	State  string    `json:"state" api:"enum=not-begun|running|retrying|sleeping|needs-person|undoing"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"` // When it was cancelled.
}

// ProcessCancellations are those that workers have yet to carry out.
type ProcessCancellations struct {
	Cancellations []ProcessCancellation `json:"cancellations"` // Ordered by tag.
}
