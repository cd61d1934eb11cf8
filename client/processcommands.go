package client

import (
	"cmp"
	"context"
	"net/http"

	"cairn/client/api"
	"cairn/event"
)

// CancelProcess has the process with a tag fail for a reason: no new step starts, and those that were done are undone.
// The answer says what will happen.
func (c *Client) CancelProcess(ctx context.Context, name, tag, reason string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandCancel, api.ProcessCommand{Process: tag, Reason: reason})
}

// EndProcess ends the process with a tag for good, and undoes nothing. The reason may be empty.
func (c *Client) EndProcess(ctx context.Context, name, tag, reason string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandEnd, api.ProcessCommand{Process: tag, Reason: reason})
}

// WakeProcess wakes the process with a tag. If its wait has a limit, the time is up.
func (c *Client) WakeProcess(ctx context.Context, name, tag string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandWake, api.ProcessCommand{Process: tag})
}

// RetryProcess has the process with a tag go on that needs a person, or waits after a failure.
// To say whether a step has happened, use [Client.TellProcess].
func (c *Client) RetryProcess(ctx context.Context, name, tag string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandRetry, api.ProcessCommand{Process: tag})
}

// ProcessCancellations returns the cancellations of processes that have not ended yet. Nodes up to release 0.4 answer not-found.
func (c *Client) ProcessCancellations(ctx context.Context, name string) ([]api.ProcessCancellation, error) {
	all, err := fetch[api.ProcessCancellations](ctx, c, c.read(processesPath(name)+"/cancellations", &ReadOptions{}, nil))
	return all.Cancellations, err
}

// TellProcess sends a command to a process: to is api.CommandCancel, or one of its sisters. A command that doesn't fit the state of the process
// is refused with the code condition-failed. Nodes up to release 0.4 answer not-found.
func (c *Client) TellProcess(ctx context.Context, name, to string, command api.ProcessCommand) (api.ProcessAnswer, error) {
	command.ID = cmp.Or(command.ID, event.NewID())
	answer, err := fetch[api.ProcessAnswer](ctx, c, change(http.MethodPost, processesPath(name)+"/"+to, command))
	return answer, explainUnknown(err, "the process was told; look at it before you tell it again")
}
