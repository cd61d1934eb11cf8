package task

import (
	"context"
	"fmt"

	"cairn/event"
)

// Requests performs the cluster operations of a feature on behalf of the client whose request ctx belongs to.
type Requests interface {
	// AwaitCurrent is a linearizable read barrier. It also revalidates the client's token.
	AwaitCurrent(ctx context.Context) error
	// Commit proposes c and waits until this node has applied it. A *fsm.RefusedError means that nothing was written.
	Commit(ctx context.Context, c event.Command) (event.Outcome, error)
	// Change is like Commit for one system event.
	Change(ctx context.Context, stream, typ string, body any) (event.Outcome, error)
}

// RejectedError reports that a feature rejected a request. Code is one of the error codes of package api.
type RejectedError struct{ Code, Reason string }

func (e *RejectedError) Error() string { return e.Reason }

// Reject returns a *RejectedError with a formatted reason.
func Reject(code, format string, args ...any) error {
	return &RejectedError{code, fmt.Sprintf(format, args...)}
}
