package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"cairn/client/api"
	"cairn/event"
)

func processesPath(name string) string { return "/v1/processes/" + url.PathEscape(name) }

// DefineProcesses creates the consumer group of a workflow and the projection that lists its instances, or adds event
// types to the existing group. Applications use it through package [cairn/client/process].
func (c *Client) DefineProcesses(ctx context.Context, name string, d api.ProcessDefinition) error {
	if err := c.pinned.check(append([]string{d.Begins}, d.Hears...)...); err != nil {
		return err
	}
	_, err := c.do(ctx, change(http.MethodPut, processesPath(name), d))
	return explainUnknown(err, "the workflow was defined; it is safe to retry")
}

// ReportProcess reports the step or wait that a workflow function has reached, and returns the node's instructions.
// Applications use it through package [cairn/client/process].
//
// If the report may have been recorded, the error satisfies [IsUnknown], and it is safe to send the report again.
func (c *Client) ReportProcess(ctx context.Context, d *Delivery, report *api.ProcessReport) (api.ProcessReply, error) {
	if err := c.pinned.checkReport(report); err != nil {
		return api.ProcessReply{}, err
	}
	r := change(http.MethodPost, withQuery(processesPath(d.Group)+"/report", c.cfg.readAs(nil, false)), report)
	r.header = traceCarrier(c.cfg.Tracing.current(ctx))
	r.log, r.position = d.Log, max(d.Fence, report.Last)
	reply, err := fetch[api.ProcessReply](ctx, c, r)
	if reply.Leave != nil && reply.Leave.How == api.LeaveSettled {
		c.underWay.noteSettled([]event.Settlement{d.Settlement()})
	}
	if errors.As(err, new(*unknownOutcomeError)) {
		err = &unknownReportError{explainUnknown(err, "the report was recorded; it is safe to retry")}
	}
	return reply, err
}

// unknownReportError marks a workflow report whose outcome is unknown. It satisfies [IsUnknown], so that the worker
// resends the report instead of running a completed step again.
type unknownReportError struct{ error }

func (e *unknownReportError) Unwrap() error { return e.error }
