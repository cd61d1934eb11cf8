package api

import "time"

// These are the values of FinishedProcess.Outcome.
const (
	ProcessCompleted  = "completed"
	ProcessFailed     = "failed"
	ProcessCancelled  = "cancelled"
	ProcessTerminated = "terminated"
	ProcessErased     = "erased"
	ProcessIgnored    = "ignored"
)

// FinishedProcess is a workflow instance that has ended, or a start event that was ignored.
type FinishedProcess struct {
	Process string `json:"process"` // Tag of the instance.
	Stream  string `json:"stream"`  // Stream with the history of the instance.
	// `terminated` means ended by an operator, `erased` that the result was erased, and `ignored` that a start event
	// started nothing because its tag was already used.
	Outcome  string    `json:"outcome" api:"enum=completed|failed|cancelled|terminated|erased|ignored"`
	Reason   string    `json:"reason,omitzero"` // The failure, or the operator's reason.
	Time     time.Time `json:"time"`            // When the outcome was recorded.
	Position uint64    `json:"position"`        // Position of the event that records the outcome.
	Start    uint64    `json:"start,omitzero"`  // Position of the ignored start event.
	Rerun    bool      `json:"rerun,omitzero"`  // The workflow has been run again since this failure.
}

// FinishedProcesses is a page of finished workflow instances.
type FinishedProcesses struct {
	Finished []FinishedProcess `json:"finished"`      // Newest first.
	Next     string            `json:"next,omitzero"` // Path of the next page.
}
