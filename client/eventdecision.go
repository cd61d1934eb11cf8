package client

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"net/url"
	"strconv"

	"cairn/client/api"
	"cairn/event"
)

// DecisionSummary describes what an event was decided on, and what has happened to that since.
type DecisionSummary = api.DecisionSummary

// DecisionOptions selects a page of [Client.EventDecision].
type DecisionOptions struct {
	Before  uint64 // DecisionPage.Next of the previous page; zero for the first page
	Limit   int    // maximum number of events; zero means the node's default
	Preview int    // as in ReadOptions
	Raw     bool   // return events as stored, without upcasting
	Log     string // ID of the log that the position refers to; empty means the log from which this client read it
}

// DecisionPage is one page of what an event was decided on.
type DecisionPage struct {
	Summary DecisionSummary // set only on the first page
	Events  []event.Event   // the selected events that remain, newest first
	Next    uint64          // zero on the last page
}

// EventDecision returns the events or the row that the author of an event read, if it had Config.RecordDecisions, and
// otherwise the events of its stream before its append. It requires nodes of release 0.8.
func (c *Client) EventDecision(ctx context.Context, position uint64, o DecisionOptions) (DecisionPage, error) {
	parameters := url.Values{}
	if o.Before > 0 {
		parameters.Set("before", strconv.FormatUint(o.Before, 10))
	}
	read := ReadOptions{Limit: o.Limit, Preview: o.Preview, Raw: o.Raw, Log: o.Log}
	request := c.read(fmt.Sprintf("/v1/events/%d/decision", position), &read, c.cfg.readAs(parameters, o.Raw))
	request.position = max(request.position, position)
	form, err := fetch[struct {
		Summary DecisionSummary  `json:"summary"`
		Events  []jsontext.Value `json:"events"`
		Next    uint64           `json:"next"`
	}](ctx, c, request)
	if err != nil {
		return DecisionPage{}, err
	}
	page := DecisionPage{Summary: form.Summary, Next: form.Next}
	for _, encoded := range form.Events {
		e, err := event.DecodeEvent(encoded)
		if err != nil {
			return DecisionPage{}, fmt.Errorf("decode the decision of event %d: %w", position, err)
		}
		page.Events = append(page.Events, e)
	}
	return page, nil
}
