package main

import (
	"context"
	"encoding/json"

	"cairn/client"
	"cairn/client/api"
)

// processCommand holds the arguments of the call tell_process in a conformance case.
type processCommand struct {
	Name, Tag, To, Reason string
	Result                json.RawMessage
}

func (p *processCommand) send(ctx context.Context, c *client.Client) (api.ProcessAnswer, error) {
	switch {
	case p.To == api.CommandCancel:
		return c.CancelProcess(ctx, p.Name, p.Tag, p.Reason)
	case p.To == api.CommandEnd:
		return c.EndProcess(ctx, p.Name, p.Tag, p.Reason)
	case p.To == api.CommandWake:
		return c.WakeProcess(ctx, p.Name, p.Tag)
	case p.Result == nil:
		return c.RetryProcess(ctx, p.Name, p.Tag)
	}
	return c.TellProcess(ctx, p.Name, p.To, api.ProcessCommand{Process: p.Tag, Result: []byte(p.Result)})
}
