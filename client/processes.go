package client

import (
	"context"
	"net/http"
	"net/url"

	"cairn/client/api"
	"cairn/event"
)

func processesPath(name string) string { return "/v1/processes/" + url.PathEscape(name) }

// DefineProcesses defines the group of processes and their list, or adds types to the group. Package process calls it.
func (c *Client) DefineProcesses(ctx context.Context, name string, d api.ProcessDefinition) error {
	_, err := c.do(ctx, change(http.MethodPut, processesPath(name), d))
	return explainUnknown(err, "the processes were defined; define them again, that is safe")
}

// ReportProcess tells a node what the function of a process came to, and returns how it goes on. Package process calls it.
func (c *Client) ReportProcess(ctx context.Context, d *Delivery, report *api.ProcessReport) (api.ProcessReply, error) {
	r := change(http.MethodPost, withQuery(processesPath(d.Group)+"/report", c.cfg.readAs(nil, false)), report)
	r.log, r.position = d.Log, max(d.Fence, report.Last)
	reply, err := fetch[api.ProcessReply](ctx, c, r)
	if reply.Leave != nil && reply.Leave.How == api.LeaveSettled {
		c.underWay.noteSettled([]event.Settlement{d.Settlement()})
	}
	return reply, explainUnknown(err, "the report has counted; send it again, that is safe")
}
