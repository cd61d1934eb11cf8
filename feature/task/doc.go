// Package task runs a node's background tasks. A task inspects the state machine, may query the progress of other nodes,
// and proposes system events. Its step returns errors to the Runner, which backs off and reports lasting failures in the
// log, the metrics and the cluster status. It reports a step that hangs in the same way, so a long step must show its
// progress (package internal/watchdog).
//
// A Loop calls its step function on a single goroutine, so fields that only the step uses need no lock. Close waits for
// the last step. This package does not guarantee that only one node runs a task, because a deposed leader may still
// believe it leads. The state machine therefore validates every command that a task proposes.
//
// The feature packages and server/node use this package. It is safe for concurrent use, except for the function
// returned by YieldToAppends.
package task
