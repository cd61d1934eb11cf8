package api

import (
	"encoding/json/jsontext"
	"time"
)

// ProcessDefinition is the definition of a durable workflow (process): which events start and wake its instances.
type ProcessDefinition struct {
	Key    string   `json:"key"`             // Tag prefix that correlates events with instances: `order` for `order:71`.
	Begins string   `json:"begins"`          // Event type that starts an instance.
	Hears  []string `json:"hears,omitempty"` // Event types that an instance subscribes to and can wait for.
}

// ProcessReport is a worker's report of the point that a workflow function has reached. It has exactly one of `opens`,
// `starts`, `did`, `waits`, `reaches`, `restarts`, `fails` and `ends`.
type ProcessReport struct {
	Begins   string    `json:"begins"`          // Starting event type, from the worker's definition.
	Hears    []string  `json:"hears,omitempty"` // Subscribed event types, from the worker's definition.
	Worker   string    `json:"worker"`          // Random ID that is constant for the lifetime of the worker.
	Position uint64    `json:"position"`        // Position of the delivered event.
	Fence    uint64    `json:"fence"`           // Fencing token of the delivery.
	Attempt  uint32    `json:"attempt"`         // Attempt number of the delivery.
	Last     uint64    `json:"last,omitzero"`   // Value of `last` in the node's previous reply.
	Left     []uint64  `json:"left,omitempty"`  // Positions (`at`) of the stored outcomes that the replay has not reached yet.
	At       uint64    `json:"at,omitzero"`     // Position (`at`) of the last stored outcome that the function received.
	Now      time.Time `json:"now,omitzero"`    // Time of the last outcome that the function received, or of the starting event.
	// For a wait until a date: the position (`at`) of the `late` outcome from whose time the function computed that date.
	// Without it, the date is absolute and the node never moves it.
	NowAt uint64 `json:"now_at,omitzero"`

	// The function must replay its whole history before it does anything new. Requires cluster version 11.
	Strict bool `json:"strict,omitzero"`
	// Steps, waits, version markers and compensations that the function may skip. Requires cluster version 11.
	Removed []string `json:"removed,omitempty"`
	// Distinct types of the compensations registered so far. If omitted, they are unknown. Requires cluster version 11.
	Compensations []string `json:"compensations,omitzero"`
	// Number of version checks so far, by name. If omitted, they are unknown. Requires cluster version 11.
	Markers map[string]uint32 `json:"markers,omitzero"`

	Opens    bool            `json:"opens,omitzero"` // The worker is about to run the workflow function and requests its history.
	Starts   *ProcessStep    `json:"starts,omitzero"`
	Did      *ProcessStep    `json:"did,omitzero"`
	Waits    *ProcessWait    `json:"waits,omitzero"`
	Reaches  *ProcessChange  `json:"reaches,omitzero"`
	Restarts *ProcessRestart `json:"restarts,omitzero"`
	Fails    *ProcessFailure `json:"fails,omitzero"`
	Ends     *ProcessEnd     `json:"ends,omitzero"`
}

// ProcessStep is a workflow step that is about to run, or its outcome.
type ProcessStep struct {
	Type   string `json:"type"`
	N      uint32 `json:"n"`               // Number of earlier steps of this type in the workflow.
	Once   bool   `json:"once,omitzero"`   // The step must run at most once.
	Undoes bool   `json:"undoes,omitzero"` // The step is a compensation, run because the workflow has failed.
	// The step has no effect other than its events in `also`, so it can run again after a conflict. Requires cluster version 10.
	Decides bool   `json:"decides,omitzero"`
	Key     string `json:"key,omitzero"` // Idempotency key of the step, if the worker derived it from `key_names`.
	// Append conditions of a step with `decides`. If one fails, nothing is stored and the reply has `conflict`.
	Conditions []jsontext.Value `json:"conditions,omitempty" api:"Condition"`

	Data       jsontext.Value   `json:"data,omitzero"`       // Result of the step.
	Also       []jsontext.Value `json:"also,omitempty"`      // Events to append to other streams atomically with the result.
	Failure    *string          `json:"failure,omitzero"`    // Message of a non-retryable failure.
	Unstorable *string          `json:"unstorable,omitzero"` // Why the result cannot be stored, for example because it has no JSON encoding.
	Error      *string          `json:"error,omitzero"`      // Message of any other error from an at-most-once step.
	Again      bool             `json:"again,omitzero"`      // The error guarantees that the step had no effect, so it may be retried.
}

// ProcessWait is a workflow's wait for an event, for a projection row, or for a time.
type ProcessWait struct {
	For   []string    `json:"for,omitempty"`  // Event types to wait for.
	Limit string      `json:"limit,omitzero"` // Timeout, as a duration (which may be negative) or a date. Omit to wait indefinitely.
	Row   *ProcessRow `json:"row,omitzero"`
	Name  string      `json:"name,omitzero"` // Identifies the wait across deployments. Without it, nodes match by order, types and timeout.
}

// ProcessRow is a projection row and the condition that a workflow waits for it to satisfy.
type ProcessRow struct {
	Projection string `json:"projection"`
	Key        string `json:"key"`
	Where      string `json:"where"` // An expression over `key` and `state`, such as `state.left > 0`.
}

// ProcessChange is a version check, with which a workflow asks whether a named code change applies at this point in its
// history.
type ProcessChange struct {
	Name string `json:"name"`
	N    uint32 `json:"n"` // Number of earlier checks with this name in the workflow.
}

// ProcessRestart is a request to restart a workflow with an empty step history (continue-as-new).
type ProcessRestart struct {
	State jsontext.Value `json:"state,omitzero"` // State to carry over, which becomes the data of `begun`.
}

// ProcessFailure is a report that a workflow has failed, sent before its compensations run.
type ProcessFailure struct {
	Undo []string `json:"undo,omitempty"` // Event types of the compensation steps.
}

// ProcessEnd is a report that a workflow instance has finished.
type ProcessEnd struct {
	Failure *string `json:"failure,omitzero"`
}

// ProcessReply is the node's response to a report, which tells the worker how to continue the workflow.
type ProcessReply struct {
	Last    uint64            `json:"last"`           // Value to send as `last` in the next report.
	Ahead   bool              `json:"ahead,omitzero"` // The worker may skip the `starts` report for the next step, unless it is at-most-once.
	Begun   jsontext.Value    `json:"begun,omitzero" api:"Event"`
	Past    []ProcessOutcome  `json:"past,omitempty"`    // Stored outcomes of earlier steps and waits, in log order.
	Changes map[string]uint32 `json:"changes,omitempty"` // For each named code change, the first check (`n`) to which it applies.
	Outcome *ProcessOutcome   `json:"outcome,omitzero"`
	Leave   *ProcessLeave     `json:"leave,omitzero"`

	Conflict bool   `json:"conflict,omitzero"` // A condition of the step failed. The worker reads and decides again.
	Position uint64 `json:"position,omitzero"` // A log position that includes everything that the workflow has appended or received.
	// Active cluster version, which determines the fields that all nodes accept and send. Nodes before release 0.8 omit it.
	ClusterVersion uint32 `json:"cluster_version,omitzero"`
	// In the reply to `opens`: for each step type that was renamed or that a rerun repeats, the name from which its idempotency keys derive.
	KeyNames map[string]string `json:"key_names,omitempty"`
	// In the reply to `opens`: how often the workflow has been rerun. The function may take another path in each run.
	Rerun uint32 `json:"rerun,omitzero"`
}

// ProcessOutcome is the result of a workflow step or wait. A wait has one of `event`, `row` and `timed_out`.
type ProcessOutcome struct {
	At   uint64    `json:"at,omitzero"` // Position of the event that stores the outcome. Omitted if none is needed.
	Time time.Time `json:"time"`
	Late bool      `json:"late,omitzero"` // A deploy inserted this step or wait, so `time` may be earlier than its end.

	Step    string         `json:"step,omitzero"` // For a step, its event type.
	N       uint32         `json:"n,omitzero"`
	Data    jsontext.Value `json:"data,omitzero"`
	Failure *string        `json:"failure,omitzero"`

	For   []string       `json:"for,omitempty"`  // Event types of the wait. Without `step`, `for` and `limit`, only the node can match the outcome.
	Limit string         `json:"limit,omitzero"` // Timeout of the wait.
	Name  string         `json:"name,omitzero"`  // Name of the wait.
	Event jsontext.Value `json:"event,omitzero" api:"Event"`
	Row   jsontext.Value `json:"row,omitzero"` // State of the projection row that satisfied the wait.
	// The wait reached its deadline. Nodes before release 0.8 indicate that only by omitting `event` and `row`.
	TimedOut bool `json:"timed_out,omitzero"`
}

// These are the values of ProcessLeave.How.
const (
	LeaveDone    = "done"
	LeaveSettled = "settled"
	LeaveRetry   = "retry"
	LeavePark    = "park"
	LeaveUndo    = "undo"
)

// ProcessLeave is an instruction to the worker to stop executing the workflow function.
type ProcessLeave struct {
	// `settled`: the node has already acknowledged the delivery. `undo`: fail the workflow with `reason` and run its
	// compensations. For the other values, settle the delivery with that result.
	How    string `json:"how" api:"enum=done|settled|retry|park|undo"`
	In     string `json:"in,omitzero"` // For `retry`: the delay before redelivery.
	Reason string `json:"reason,omitzero"`
}

// These are the operator commands for a workflow instance. Each is the last path segment of its route.
const (
	CommandCancel = "cancel"
	CommandEnd    = "end"
	CommandWake   = "wake"
	CommandRetry  = "retry"
	CommandRerun  = "rerun"
	CommandStart  = "start"
)

// These are the states of a workflow instance.
const (
	ProcessNotBegun    = "not-begun"
	ProcessRunning     = "running"
	ProcessRetrying    = "retrying"
	ProcessSleeping    = "sleeping"
	ProcessNeedsPerson = "needs-person"
	ProcessUndoing     = "undoing"
	ProcessEnded       = "ended"
)

// ProcessCommand is an operator's command to a workflow instance.
type ProcessCommand struct {
	Process string         `json:"process"`           // Tag that identifies the instance, such as `order:71`.
	ID      string         `json:"id,omitzero"`       // Idempotency key. A command that is resent with the same ID takes effect once.
	Reason  string         `json:"reason,omitzero"`   // Reason for `cancel` (required) or `end` (optional).
	Result  jsontext.Value `json:"result,omitzero"`   // For `retry`: declares that the step with an unknown outcome succeeded, with this result.
	NotDone bool           `json:"not_done,omitzero"` // For `retry`: declares that the step with an unknown outcome did not happen.

	Removed  []string `json:"removed,omitempty"`  // For `retry`: recorded steps, waits, version markers and compensations that the code may skip.
	Inserted []string `json:"inserted,omitempty"` // For `retry`: new steps and waits that may run before the recorded history is replayed.

	// For `rerun`: the steps that each compensation undoes, by event type. They run again with new idempotency keys. Every
	// compensation that has run needs an entry, which may be empty. The type of an event that a wait returned makes it wait for another.
	Undoes map[string][]string `json:"undoes,omitempty"`
	// For `rerun`: further steps and awaited events that happen again in the same way, although no compensation has undone them.
	Repeat []string `json:"repeat,omitempty"`
	// For `rerun`: accepts that `undoes` lists a step that the workflow has not recorded, for a compensation that has run. By default
	// that is rejected, because a misspelled name would keep the result of a step that was undone.
	AllowUnrecorded bool `json:"allow_unrecorded,omitzero"`
	// For `rerun`: starts nothing, and only returns `unrecorded`.
	CheckNames bool `json:"check_names,omitzero"`
}

// ProcessAnswer is the response to a workflow command.
type ProcessAnswer struct {
	Process string `json:"process"` // Tag that identifies the instance.
	// State of the instance when the command arrived.
	State string `json:"state" api:"enum=not-begun|running|retrying|sleeping|needs-person|undoing|ended"`
	Done  string `json:"done"` // Human-readable description of the command's effect, worded to follow the tag in a sentence.
	// For `check_names`: the names in `undoes` and `repeat` that the failed run has not recorded.
	Unrecorded *[]string `json:"unrecorded,omitzero"`
}

// ProcessCancellation is the cancellation of a workflow instance that has not finished yet.
type ProcessCancellation struct {
	Process string `json:"process"` // Tag that identifies the instance.
	// Current state of the instance.
	State  string    `json:"state" api:"enum=not-begun|running|retrying|sleeping|needs-person|undoing"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"` // When the instance was cancelled.
}

// ProcessCancellations is the list of cancellations that workers have not completed yet.
type ProcessCancellations struct {
	Cancellations []ProcessCancellation `json:"cancellations"` // Ordered by tag.
	Next          string                `json:"next,omitzero"` // Path of the next page.
}
