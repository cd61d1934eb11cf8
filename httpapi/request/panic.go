package request

import (
	"fmt"
	"runtime/debug"

	"cairn/client/api"
)

// Panicked logs a recovered panic with its stack and returns an internal-error problem. It returns nil if value is nil.
// Call it with the result of recover() in a deferred function. An append that was in flight may still have committed.
func (n *Node) Panicked(route string, value any) *Problem {
	if value == nil {
		return nil
	}
	n.Logger.Error("handler panicked", "route", route, "panic", fmt.Sprint(value), "stack", string(debug.Stack()))
	return Problemf(api.CodeInternal, "see the node's log for details")
}
