package release

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/internal/sleep"
)

// maxTurnWait is the longest pause between the attempts of InTurn.
const maxTurnWait = 5 * time.Second

// InTurn repeats attempt while another release is being built or the node is overloaded, and passes each new reason to waiting.
// Nodes run only a few dry runs at a time, and each can take much longer than a client retries.
//
// Other deployments proceed during the wait, so an attempt that writes must first check that its plan still holds.
func InTurn(ctx context.Context, waiting func(reason string), attempt func() error) error {
	var reported string
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, maxTurnWait) {
		err := attempt()
		problem, ok := errors.AsType[*client.Problem](err)
		_, wroteNothing := errors.AsType[*client.UnavailableError](err) // otherwise an earlier request may have committed
		mustWait := ok && (problem.Code == api.CodeReleasePending || problem.Code == api.CodeOverloaded && wroteNothing)
		if !mustWait {
			return err
		}

		if problem.Detail != reported {
			reported = problem.Detail
			waiting(reported)
		}
		if sleep.For(ctx, wait) != nil {
			return fmt.Errorf("%s: %w", reported, ctx.Err())
		}
	}
}
