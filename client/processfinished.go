package client

import (
	"context"
	"iter"
	"net/url"
	"time"

	"cairn/client/api"
)

// FinishedOptions filters [Client.FinishedProcesses]. Zero fields do not restrict the result.
type FinishedOptions struct {
	Outcome  string    // for example [api.ProcessFailed]
	From, To time.Time // From is inclusive, and To is exclusive
}

// FinishedProcesses iterates over the ended instances and ignored start events of a workflow, newest first. Servers up
// to release 0.6 return [CodeNotFound].
func (c *Client) FinishedProcesses(ctx context.Context, name string, o FinishedOptions) iter.Seq2[api.FinishedProcess, error] {
	q := url.Values{}
	if o.Outcome != "" {
		q.Set("outcome", o.Outcome)
	}
	for param, t := range map[string]time.Time{"from_time": o.From, "to_time": o.To} {
		if !t.IsZero() {
			q.Set(param, t.UTC().Format(time.RFC3339Nano))
		}
	}
	return func(yield func(api.FinishedProcess, error) bool) {
		of := func(p *api.FinishedProcesses) ([]api.FinishedProcess, string) { return p.Finished, p.Next }
		eachLinked(ctx, c, &call{target: withQuery(processesPath(name)+"/finished", q)}, 0, yield, of)
	}
}
