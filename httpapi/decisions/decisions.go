// Package decisions implements the HTTP route that shows what an event was decided on.
//
// Package httpapi serves its Routes, which are safe for concurrent use.
package decisions

import (
	"context"
	"encoding/json/jsontext"
	"net/http"

	"cairn/event"
	"cairn/feature/decision"
	"cairn/fsm"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// Routes returns the routes of this package.
func Routes() []request.Route {
	return []request.Route{{
		Method: "GET", Path: "/v1/events/{position}/decision", Handle: readDecision, Authorize: request.MayReadSomething, Traits: request.TakesParams,
		ID: "readEventDecision", Summary: "Show what an event was decided on",
		Description: "Reads the selection in the event's `meta.decided_on` as of the position before its append. That field has `streams`, `query` " +
			"or both, or a `row` with `projection` and `key`. Without it, the selection is the event's stream.",
		Params: request.Reads(
			request.Param{Name: "before", Form: "uint64 min=1", Text: "The `next` value of the previous page."},
			request.ParamLimit,
			request.ParamRaw,
			request.ParamSchemas,
			request.ParamPreview,
		),
		Responses: []request.Response{{Status: 200, Form: "DecisionPage", Text: "The part of the selection that the caller may read."}},
	}}
}

// page is a DecisionPage whose events are already encoded.
type page struct {
	DecisionPage
	Events []jsontext.Value `json:"events"`
}

// readDecision handles GET /v1/events/{position}/decision.
func readDecision(x *request.Exchange) error {
	p := x.Params()
	before := p.Number("before", 0, 1, request.MaxNumber)
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxLimit))
	options := p.ReadOptions()
	position, err := x.Node.AwaitEvent(x, p, (*fsm.View).Event)
	if err != nil {
		return err
	}
	ctx := x.Within(options.Timeout)
	converter, err := x.Node.Converter(ctx, options)
	if err != nil {
		return err
	}
	v := x.Node.Reads.View(0)
	defer v.Close()
	d, err := decision.Of(v, x.Node.Reads.Catalog(), position, x.Caller)
	if err != nil {
		return x.Node.NotFound(err, "the event was deleted")
	}
	answer, err := readPage(ctx, x, d, &converter, before, limit)
	if err != nil {
		return err
	}
	if before == 0 { // only the first page has a summary
		answer.Summary, err = d.Summary(ctx, x.Node.Rows)
		if err != nil {
			return err
		}
	}
	x.Meter.CountRead(len(answer.Events))
	return x.AnswerJSON(http.StatusOK, &answer)
}

func readPage(ctx context.Context, x *request.Exchange, d *decision.Decision, converter *request.Converter, before uint64, limit int) (page, error) {
	var answer page
	var last uint64
	size := 0
	err := d.Each(ctx, before, func(e *event.Event) (bool, error) {
		if len(answer.Events) == limit || size > request.PageBytes/2 { // the response is a second copy
			answer.Next = apischema.Position(last)
			return false, nil
		}
		sent, err := converter.Converted(e)
		if err != nil {
			return false, err
		}
		encoded := event.AppendJSON(nil, sent)
		answer.Events = append(answer.Events, encoded)
		last = e.Position
		size += len(encoded)
		return true, x.Hold(len(encoded))
	})
	return answer, err
}
