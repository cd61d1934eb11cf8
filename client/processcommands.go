package client

import (
	"cmp"
	"context"
	"net/http"

	"cairn/client/api"
	"cairn/event"
)

// CancelProcess cancels the instance of the workflow name that tag identifies, such as "order:7". The instance starts
// no further steps, runs its compensations, and fails with reason. The response describes what will happen.
func (c *Client) CancelProcess(ctx context.Context, name, tag, reason string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandCancel, api.ProcessCommand{Process: tag, Reason: reason})
}

// EndProcess terminates the workflow instance that tag identifies, without running its compensations. The reason may be
// empty.
func (c *Client) EndProcess(ctx context.Context, name, tag, reason string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandEnd, api.ProcessCommand{Process: tag, Reason: reason})
}

// WakeProcess wakes the workflow instance that tag identifies. If its current wait has a timeout, the timeout expires
// immediately.
func (c *Client) WakeProcess(ctx context.Context, name, tag string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandWake, api.ProcessCommand{Process: tag})
}

// RetryProcess resumes a workflow instance that is parked or is backing off after a failure. To resolve a step whose
// outcome is unknown, use [Client.TellProcess].
func (c *Client) RetryProcess(ctx context.Context, name, tag string) (api.ProcessAnswer, error) {
	return c.TellProcess(ctx, name, api.CommandRetry, api.ProcessCommand{Process: tag})
}

// RerunOptions declares which completed steps [Client.RerunProcess] runs again, with new idempotency keys. A name may also be the type of
// an event that a wait returned. The workflow then waits for another one.
type RerunOptions struct {
	// Undoes lists the steps that each compensation undoes. Every compensation that has run needs an entry, which may be empty.
	Undoes map[string][]string
	// Repeat lists the steps that run again although no compensation has undone them.
	Repeat []string
	// AllowUnrecorded accepts that Undoes lists a step that the instance has not recorded, for a compensation that has run. By default
	// that is rejected as a likely misspelling.
	AllowUnrecorded bool
}

// RerunProcess runs a failed workflow instance again, with the same tag and start event. Completed steps keep their results, except
// for those that o names. It requires cluster version 11.
func (c *Client) RerunProcess(ctx context.Context, name, tag string, o RerunOptions) (api.ProcessAnswer, error) {
	command := api.ProcessCommand{Process: tag, Undoes: o.Undoes, Repeat: o.Repeat, AllowUnrecorded: o.AllowUnrecorded}
	return c.TellProcess(ctx, name, api.CommandRerun, command)
}

// ProcessCancellations lists the instances of a workflow that have been canceled but have not finished yet. Servers up
// to release 0.4 return [CodeNotFound].
func (c *Client) ProcessCancellations(ctx context.Context, name string) ([]api.ProcessCancellation, error) {
	of := func(p *api.ProcessCancellations) ([]api.ProcessCancellation, string) { return p.Cancellations, p.Next }
	return wholeList(ctx, c, processesPath(name)+"/cancellations", of)
}

// TellProcess sends a command to a workflow instance. The argument to is [api.CommandCancel], [api.CommandEnd],
// [api.CommandWake], [api.CommandRetry], [api.CommandRerun] or [api.CommandStart]. A command that is not valid in the
// instance's current state is rejected with [CodeConditionFailed]. Servers up to release 0.4 return [CodeNotFound].
func (c *Client) TellProcess(ctx context.Context, name, to string, command api.ProcessCommand) (api.ProcessAnswer, error) {
	command.ID = cmp.Or(command.ID, event.NewID())
	answer, err := fetch[api.ProcessAnswer](ctx, c, change(http.MethodPost, processesPath(name)+"/"+to, command))
	return answer, explainUnknown(err, "the workflow received the command; check its state before you retry")
}
