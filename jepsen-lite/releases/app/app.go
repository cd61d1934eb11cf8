// Package app implements the application of the release checker once for each client: Go in this process, and Python and
// TypeScript as child processes. Each serves any number of deployments. Results are texts in business terms, which do not
// depend on the language or on the representation of events. All methods may be called concurrently.
package app

import (
	"context"
	"strings"

	"cairn/jepsen-lite/releases/bank"
	"cairn/jepsen-lite/releases/refund"
)

// Languages lists the clients.
var Languages = []string{"go", "python", "typescript"}

// App is the application in one language.
type App interface {
	// Do performs a command and returns its result.
	Do(ctx context.Context, d *Deployment, c Command) string
	Close()
}

// Deployment is one version of the code, connected to one cluster. It gets its own client and cache at its first command.
type Deployment struct {
	ID    string   `json:"id"`
	Nodes []string `json:"nodes"`
	bank.Code
}

// Op is the operation of a command.
type Op string

// These are the operations.
const (
	Append   Op = "append"
	Schedule Op = "schedule" // sets a timer for an append
	Refund   Op = "refund"   // decides to refund an amount, unless the account has had that refund
	Read     Op = "read"     // describes the events of a stream
	List     Op = "list"     // pages through the accounts by balance
	Define   Op = "define"   // defines a projection, and waits until it is live
	Spend    Op = "spend"    // decides to withdraw an amount, if the balance in the stream's row covers it
	Review   Op = "review"   // starts a worker of the workflow that pays refunds
	Work     Op = "work"     // starts the workers of the consumer group and the workflow
	Retire   Op = "retire"   // stops all workers, closes the client, and returns the error of a worker that had ended early
)

// Command is a request to the application.
type Command struct {
	Op     Op        `json:"op"`
	Stream string    `json:"stream,omitempty"`
	Kind   bank.Kind `json:"kind,omitempty"`
	Amount int       `json:"amount"`           // in euros
	Note   int       `json:"note,omitempty"`   // length of a text that no rule reads
	Omit   string    `json:"omit,omitempty"`   // a field that the event lacks
	Delay  int       `json:"delay,omitempty"`  // of a timer, in milliseconds
	Key    string    `json:"key,omitempty"`    // idempotency key of an append or a timer
	Query  bool      `json:"query,omitempty"`  // the decision selects by type and tag instead of by stream
	Cached bool      `json:"cached,omitempty"` // the decision uses the cached aggregate

	Fields     map[string]string `json:"fields,omitempty"`     // further data of the event
	Projection string            `json:"projection,omitempty"` // to define, or to decide from
	Definition map[string]any    `json:"definition,omitempty"`
	RowScale   int               `json:"row_scale,omitempty"` // units per euro that the code expects in the row
	Workflow   *refund.Version   `json:"workflow,omitempty"`
}

// The end of an order's stream name selects the course of its workflow.
const (
	// Unpaid orders time out after a second. Others wait for an hour.
	Unpaid = "unpaid"
	// Stalled orders are parked after they have charged the card, until the stream "cleared-ORDER" exists. The payment
	// gateway is the stream "gateway-ORDER", which has one event per idempotency key.
	Stalled = "stalled"
)

// OK is the result of a command that has succeeded and returns nothing.
const OK = "ok"

// Unknown is the result of a command that may or may not have committed.
const Unknown = "error: the outcome is unknown"

// These start the result of a command that the cluster has rejected with that error code.
const (
	SchemaUnknown   = "error: schema-unknown"
	SchemaViolation = "error: schema-violation"
)

// Failure returns the result for an error that is not a business rule's rejection.
func Failure(err error) string { return "error: " + err.Error() }

// IsFailure reports whether a result is such an error.
func IsFailure(result string) bool { return strings.HasPrefix(result, "error: ") }

// Start starts the application in one of the Languages. The working directory must be the root of the repository.
func Start(language string) (App, error) {
	switch language {
	case "python":
		return startChild("python3", "-B", "jepsen-lite/releases/app/bank.py")
	case "typescript":
		return startChild("node", "jepsen-lite/releases/app/bank.mjs")
	}
	return &goApp{instances: map[string]*instance{}}, nil
}
