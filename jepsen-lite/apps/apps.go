// Package apps runs one small application for each public client: Go in this process, and Python and TypeScript as child
// processes. An application calls decide or load on request, and leaves the decision itself to its caller. It has one client,
// one cached aggregate and one consumer group worker, which all calls share. It also implements both of the manual's
// recipes for a timeout: a timer that a decision sets, and a workflow.
//
// All methods may be called concurrently.
package apps

import (
	"context"
	"encoding/json"
	"time"

	"cairn/jepsen-lite/history"
)

// App is a running application.
type App interface {
	// Call performs one call. If call.Settles is set, it first waits for a delivery from Config.Group. Deliveries for which no
	// call is waiting are acknowledged.
	Call(ctx context.Context, call history.Call, decide Callback) history.Return
	Close()
}

// Callback makes a decision in a state.
type Callback func(state []string) Choice

// Choice is the result of a Callback.
type Choice struct {
	Events []Event `json:"events,omitempty"`
	Reject bool    `json:"reject,omitempty"`
}

// Event is an event to append.
type Event struct {
	Stream string          `json:"stream"`
	Type   string          `json:"type"`
	ID     string          `json:"id,omitempty"`
	Tags   []string        `json:"tags"`
	Data   json.RawMessage `json:"data"`
}

// Config configures an application.
type Config struct {
	Nodes []string `json:"nodes"`
	Token string   `json:"token,omitempty"`
	Group string   `json:"group"`
	// Naive expires holds without a condition. The checker must detect this mistake.
	Naive bool `json:"naive"`
}

// StepTime is how long a workflow pauses between finding a hold unpaid and expiring it, so that payments arrive in between.
const StepTime = 100 * time.Millisecond

// handlers is the number of deliveries that an application handles concurrently.
const handlers = 4

// Start starts the application in one of [history.Languages]. The working directory must be the root of the repository.
func Start(language string, c Config) (App, error) {
	switch language {
	case "python":
		return startChild(c, "python3", "-B", "jepsen-lite/apps/app.py")
	case "typescript":
		return startChild(c, "node", "jepsen-lite/apps/app.mjs")
	}
	return startGo(c)
}
