package task

import (
	"context"

	"cairn/event"
	"cairn/fsm"
	"cairn/internal/watchdog"
)

// Proposer proposes system events. *cluster.Node implements it.
type Proposer interface {
	// ProposeSystem proposes a command and waits for its outcome. After an error the command may still have committed;
	// it is safe to propose it again.
	ProposeSystem(context.Context, event.Command) (event.Outcome, error)
}

// Propose proposes a system command, and converts a rejection into an error.
func Propose(ctx context.Context, c Proposer, command event.Command) (event.Outcome, error) {
	out, err := c.ProposeSystem(ctx, command)
	if err == nil {
		err = fsm.Refusal(&out)
	}
	if err == nil {
		watchdog.NoteProgress(ctx)
	}
	return out, err
}
