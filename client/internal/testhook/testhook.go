// Package testhook gives tests outside package client access to state that the public API does not expose. Package
// client sets the variables during initialization and never reads them. Prefer the public API to adding a hook.
package testhook

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

var (
	// Of returns the hooks of c, which must be a *client.Client. Naming that type here would be an import cycle.
	Of func(c any) Client

	// ReleaseLines lets the body of a streaming request be read before the response header has arrived.
	ReleaseLines func(body io.Reader)
)

// These variables hold the values of the unexported identifiers of the same names in package client.
var (
	PageSize, SharedAfter, AloneAfterRedirect, DefaultTries, Crowd int

	SharedIdle  time.Duration
	ErrGiveBack error
)

// Client holds the hooks of one client. Only the hooks for shared connections may be used while calls are in flight.
type Client struct {
	// Transport.
	AttemptTimeout   time.Duration                       // Config.AttemptTimeout, or its default
	Plain, Streaming *http.RoundTripper                  // the client's transports, which a test may replace
	SetDialer        func(dial func() (net.Conn, error)) // replaces the dialer of both default transports

	// Shared connections.
	FastPage             *time.Duration // an iterator streams pages while its caller consumes each within this time
	ProbeDelay           *time.Duration // longest acceptable round trip of a new connection's probe
	Appending            *atomic.Int32  // number of appends in progress
	ShareAppends         func() bool    // starts opening the append connection if needed, and reports whether it is usable
	ShareReads           func()         // starts opening the read connection to the first configured node
	AppendConn, ReadConn func() Conn    // return the latest connection, which must exist

	// Cluster state.
	Nodes, FailedNodes func() []string              // return the addresses of all known nodes and of the failed ones
	MarkHealthy        func(node string)            // records a response from node
	SetLog             func(id string, seen uint64) // sets the expected log and the highest position seen in it

	// TurnQueues returns the keys of the queues in which conflicting Decide calls wait.
	TurnQueues func() []string
}

// Conn is a shared connection. Two values are equal if they refer to the same connection.
type Conn interface {
	Usable() bool // reports whether the connection accepts requests
	Closed() bool // reports whether the connection has shut down
	Wait()        // blocks until the connection has shut down
}
