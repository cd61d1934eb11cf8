package history

import (
	"strings"
	"time"

	"cairn/event"
)

// A hold is a stream that expires unless it is paid in time. The decisions workload and its checker share these names.
const (
	HoldCategory = "hold"
	HoldTime     = time.Second // how long a hold stays open at least

	// The event types of a hold begin with these names, and end with Hold.Suffix.
	HoldPlaced  = "HoldPlaced"
	HoldPaid    = "HoldPaid"
	HoldExpired = "HoldExpired"
	// HoldChecked is the step that a workflow runs after its wait has timed out.
	HoldChecked = "HoldChecked"

	// HoldWorkflow is followed by the language in the name of an application's workflow.
	HoldWorkflow = "timeout"
)

// The two ways in which the manual implements a timeout.
const (
	TimerRecipe    = "timer"
	WorkflowRecipe = "workflow"
)

// Recipes lists them.
var Recipes = []string{TimerRecipe, WorkflowRecipe}

// Hold identifies a hold, and the application that is responsible for its timeout.
type Hold struct {
	Stream   string `json:"stream"`
	Language string `json:"language"`
	Recipe   string `json:"recipe"`
}

// Suffix returns the end of the hold's event types. It ensures that only the responsible workflow receives them.
func (h Hold) Suffix() string {
	if h.Recipe == WorkflowRecipe {
		return "." + h.Language
	}
	return ""
}

// Tag returns the tag of the hold's events, such as hold:7.
func (h Hold) Tag() string { return strings.Replace(h.Stream, "-", ":", 1) }

// WorkflowStream returns the stream of the hold's workflow.
func (h Hold) WorkflowStream() string {
	return HoldWorkflow + h.Language + strings.TrimPrefix(h.Stream, HoldCategory)
}

// IsHoldWorkflow reports whether a stream or a projection belongs to a workflow that expires holds.
func IsHoldWorkflow(name string) bool { return strings.HasPrefix(event.Category(name), HoldWorkflow) }

// HoldCommand is a decision that an application makes by itself. It appends one event if the stream has exactly After
// events, and otherwise rejects the command.
type HoldCommand struct {
	Stream string `json:"stream"`
	After  int    `json:"after"`
	Type   string `json:"type"`
	Tag    string `json:"tag"`

	Timer        string `json:"timer"` // the delay of the timer to set, if any; its key is the stream's name
	CancelsTimer bool   `json:"cancels_timer"`
}

// HoldCall is the placement or the payment of a hold.
type HoldCall struct {
	Hold
	Type string `json:"type"` // HoldPlaced or HoldPaid
	Return
}
