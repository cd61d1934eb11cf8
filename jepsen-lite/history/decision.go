package history

import (
	"strings"
	"time"

	"cairn/event"
)

// Names that the decisions workload and its checker share.
const (
	LedgerCategory   = "ledger"   // streams that decisions read; also the prefix of their projections
	ExpiringCategory = "expiring" // like LedgerCategory, but the streams expire and are never deleted by request

	// NoteTag precedes an event's note in its first tag, which identifies the event after its payload is gone. A note has the
	// form APPEND.INDEX and is unique in a run. The data contains it too, and each upcast adds UpcastMark to that copy.
	NoteTag    = "note:"
	UpcastMark = "+"
	// ErasedMark precedes the note of an erased event in a state.
	ErasedMark = "erased:"
)

// The client settings of the decisions workload.
const (
	DecisionAttemptTimeout = 2 * time.Second
	DecisionRetryFor       = 6 * time.Second
)

// Languages lists the clients that the decisions workload uses.
var Languages = []string{"go", "python", "typescript"}

// IsLedger reports whether a stream or a projection belongs to the decisions workload.
func IsLedger(name string) bool {
	category := event.Category(name)
	return category == LedgerCategory || category == ExpiringCategory
}

// Note returns the note of an event of the decisions workload, and "" for any other event.
func (e *Event) Note() string {
	if len(e.Tags) == 0 || !strings.HasPrefix(e.Tags[0], NoteTag) {
		return ""
	}
	return e.Tags[0][len(NoteTag):]
}

// Call holds the arguments of a call to a client's decide or load. The state is the list of the selected events' notes.
type Call struct {
	Streams []string `json:"streams,omitempty"`
	Tag     string   `json:"tag,omitempty"`   // selects events with a query
	Types   []string `json:"types,omitempty"` // restricts that query
	Row     string   `json:"row,omitempty"`   // the projection whose row of Streams[0] is the state

	Load         bool `json:"load,omitempty"`
	Thinks       bool `json:"thinks,omitempty"` // the call loads, runs the callback, and appends on that read instead of using decide
	Cached       bool `json:"cached,omitempty"`
	Linearizable bool `json:"linearizable,omitempty"`
	FailOnErased bool `json:"fail_on_erased,omitempty"`
	Settles      bool `json:"settles,omitempty"` // the call runs in a consumer group's handler, and acknowledges the delivery

	Hold *HoldCommand `json:"hold,omitempty"` // replaces all other fields
}

// Result is how a call ended, according to the client.
type Result string

const (
	Committed  Result = "committed"
	Empty      Result = "empty"    // the callback returned no events
	Rejected   Result = "rejected" // the callback returned an error
	Loaded     Result = "loaded"
	SawErased  Result = "erased"  // FailOnErased ended the call
	NotWritten Result = "failed"  // any other error of the client that means that nothing was written
	Unresolved Result = "unknown" // the client does not know whether the append has committed
	Crashed    Result = "crashed" // an undocumented error, or the call never returned
)

// Return is what a call returned.
type Return struct {
	Result   Result   `json:"result"`
	State    []string `json:"state,omitempty"`    // set for Committed, Empty and Loaded
	Position uint64   `json:"position,omitempty"` // of the last committed event, the loaded state or the erased event
	Error    string   `json:"error,omitempty"`
}

// Decision is a call to decide or load. Unlike other operations, it includes the client's retries on any node.
type Decision struct {
	Language string `json:"language"`
	Call
	Return
	Tries []Try `json:"tries,omitempty"`
	// Faults lists what the proxy did to the call's requests.
	Faults []string `json:"faults,omitempty"`
}

// The values of Decision.Faults.
const (
	DelayedRequest = "delayed request" // a node responded to an append after the client had retried it
	LostResponse   = "lost response"
	SplitRead      = "multi-page read"
	LocalRead      = "local read" // not injected, but observed
)

// Try is one invocation of a decision's callback.
type Try struct {
	At     time.Duration `json:"at"`
	State  []string      `json:"state"`
	Events []Event       `json:"events,omitempty"` // without IDs if the client generates them
	// Responses has the problem code, or Accepted, of each response to the append that the proxy passed to the client.
	Responses []string `json:"responses,omitempty"`
}

// Accepted stands for a successful append in Try.Responses.
const Accepted = "accepted"

// Conclusive reports whether a response to a decision's append determines the outcome of all its attempts. A guard's
// rejection does not, because the guard may accept an attempt that arrives later.
func Conclusive(response string) bool {
	switch response {
	case Accepted, "condition-failed", "id-reused", "lease-lost", "already-settled":
		return true
	}
	return false
}
