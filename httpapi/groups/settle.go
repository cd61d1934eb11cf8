package groups

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/feature/work"
	"cairn/httpapi/request"
)

// To settle a delivery is to report its result. The worker identifies the delivery by the event's position and the
// lease's fence (fencing token), so a result is rejected once the event has been leased again.
//
// There are two ways to do so: POST /v1/groups/{name}/settle takes the results done, retry, park and extend, and an
// append can acknowledge deliveries in the same commit as its events.

const (
	maxIn     = 24 * time.Hour // longest retry delay or lease extension that a worker can request
	maxReason = 4_000          // failure reasons are truncated to this many bytes
)

// settleWork handles POST /v1/groups/{name}/settle.
func (s *Service) settleWork(x *request.Exchange, name string) error {
	var worker string
	var given []givenResult
	var resultErr error // error from decoding a result; kept separate because it already includes the field path
	err := x.Body.ReadObject(request.MaxBody, func(member string, d *event.Decoder) error {
		switch member {
		case "worker":
			return decodeWorker(d, &worker)
		case "results":
			raw, err := d.Raw()
			if err != nil {
				return err
			}
			given, resultErr = appendjson.DecodeArray(member, raw, work.MaxEvents, decodeResult)
			return nil
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return err
	}
	if resultErr != nil {
		return request.RequestError(resultErr)
	}
	if len(given) == 0 {
		return request.Problemf(api.CodeInvalidRequest, "results: must have at least one result")
	}

	results := make([]event.Result, len(given))
	maxFence := uint64(0)
	for i := range given {
		results[i] = given[i].result
		maxFence = max(maxFence, given[i].result.Fence)
	}

	ctx := x.Within(request.AppendTimeout)
	if err := s.mayExtendBy(ctx, results); err != nil {
		return err
	}
	if err := s.HasFence(ctx, maxFence, x.Log); err != nil {
		return err
	}

	g, err := s.Worked(ctx, x, name)
	if err != nil {
		return err
	}
	for i := range results {
		r := &results[i]
		if r.Result != event.ResultDone {
			continue
		}
		stalls, err := s.stalls(ctx, g, r.Position, r.Fence)
		if err != nil {
			return err
		}
		if stalls { // a workflow still needs the event (workflows.go)
			r.Result = event.ResultRetry
			given[i].reason = stallReason
		}
	}

	failed, err := s.work.SetKeys(g, results, func(i int) string { return given[i].reason })
	if err != nil {
		return err
	}
	statuses, err := s.work.Settle(ctx, g, worker, results, failed)
	if err != nil {
		return s.ChangeError(err)
	}

	return answerSettled(x, given, results, statuses)
}

// answerSettled responds with the status of each result. given is what the worker sent, and results what was proposed.
func answerSettled(x *request.Exchange, given []givenResult, results []event.Result, statuses []event.SettleStatus) error {
	answer := api.Settled{Results: make([]api.SettledResult, len(results))}
	for i := range results {
		answer.Results[i] = api.SettledResult{Position: results[i].Position, Status: http.StatusOK}
		if statuses[i] == event.SettleOK && results[i].Result != given[i].result.Result { // the event will be redelivered
			statuses[i] = event.LeaseLost
		}
		code := settleCode(statuses[i])
		if code != "" {
			answer.Results[i].Status = http.StatusConflict
			answer.Results[i].Type = api.CodePrefix + string(code)
		}
	}
	return x.AnswerApplied(http.StatusOK, &answer)
}

// mayExtendBy returns an error if a result extends a lease by an explicit duration and the cluster version does not
// support that.
func (s *Service) mayExtendBy(ctx context.Context, results []event.Result) error {
	if !slices.ContainsFunc(results, func(r event.Result) bool { return r.Result == event.ResultExtend && r.In != nil }) {
		return nil
	}
	return s.needsVersion(ctx, "extend with in needs", event.ClusterVersionRedelivered)
}

// givenResult is a worker's result for one delivered event, with an optional failure reason.
type givenResult struct {
	result event.Result
	reason string
}

// decodeResult decodes and validates one element of the request's results.
func decodeResult(raw []byte) (givenResult, error) {
	var r event.Result
	var reason string
	err := event.DecodeObject(raw, func(name string, d *event.Decoder) error {
		switch name {
		case "position":
			return d.Uint64(&r.Position)
		case "fence":
			return d.Uint64(&r.Fence)
		case "result":
			return d.Text(&r.Result)
		case "reason":
			return d.Text(&reason)
		case "in":
			var in time.Duration
			err := decodeDuration(d, &in, maxIn)
			r.In = new(int64(in))
			return err
		case "begun":
			r.Begun = new(bool)
			return d.Bool(r.Begun)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return givenResult{}, err
	}
	if len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "") + "…"
	}

	isFailure := r.Result == event.ResultRetry || r.Result == event.ResultPark
	switch {
	case !isFailure && r.Result != event.ResultDone && r.Result != event.ResultExtend:
		err = &event.InvalidError{Field: "result", Reason: "must be done, retry, park or extend"}
	case r.Position == 0 || r.Fence <= r.Position:
		err = &event.InvalidError{Field: "fence", Reason: "must be that of the delivery, and position that of its event"}
	case r.In != nil && r.Result != event.ResultRetry && r.Result != event.ResultExtend:
		err = &event.InvalidError{Field: "in", Reason: "is for the results retry and extend"}
	case r.Begun != nil && r.Result != event.ResultRetry:
		err = &event.InvalidError{Field: "begun", Reason: "is for the result retry"}
	case reason != "" && !isFailure:
		err = &event.InvalidError{Field: "reason", Reason: "is for the results retry and park"}
	}
	if r.Begun != nil && !*r.Begun && r.In == nil { // the worker never started on the event, so redeliver it without backoff
		r.In = new(int64)
	}
	return givenResult{r, reason}, err
}

// HasFence waits until this node has applied the delivery with the given fencing token, which is a log position. It
// returns an error if this log does not contain that position.
func (s *Service) HasFence(ctx context.Context, fence uint64, log string) error {
	err := s.CheckPositions(ctx, request.Position{N: fence, Log: log})
	if err == nil {
		err = s.CheckEnd(ctx, fence)
	}
	if p, ok := errors.AsType[*request.Problem](err); ok && (p.Code == api.CodeLogChanged || p.Code == api.CodeBeyondEnd) {
		p.Detail = "the fence does not belong to this log, so lease the events again: " + p.Detail
	}
	return err
}

// settleCode returns the problem code for a rejected result, or "" for an accepted one.
func settleCode(status event.SettleStatus) request.Code {
	switch status {
	case event.SettleOK:
		return ""
	case event.AlreadySettled:
		return api.CodeAlreadySettled
	}
	return api.CodeLeaseLost
}

// SetSettledKeys fills in the ordering key of each consumer group delivery that a acknowledges.
func (s *Service) SetSettledKeys(ctx context.Context, a *event.Append, log string) error {
	if err := s.CheckInForce(ctx); err != nil {
		return err
	}
	if err := s.HasFence(ctx, lastFence(a), log); err != nil {
		return err
	}

	for i := range a.Settles {
		g := s.Reads.Groups().Find(a.Settles[i].Group)
		if g != nil {
			if err := s.checkWorkflowAck(ctx, g, a, &a.Settles[i]); err != nil {
				return err
			}
		}
	}

	v := s.Reads.View(0).WithDeleted()
	defer v.Close()
	for i := range a.Settles {
		settles := &a.Settles[i]
		g := s.Reads.Groups().Find(settles.Group)
		if g == nil {
			continue // the group does not exist, but a retry of an earlier append must still succeed
		}
		e, err := v.Event(settles.Position)
		if err != nil {
			return err
		}
		settles.Key = g.IDOf(&e).Key
	}
	return nil
}

// lastFence returns the highest fencing token among the deliveries that a acknowledges.
func lastFence(a *event.Append) (last uint64) {
	for _, settles := range a.Settles {
		last = max(last, settles.Fence)
	}
	return last
}

// HasSettledKeys calls SetSettledKeys if that needs no waiting, and reports whether it succeeded. Only then can the
// append be batched with others.
func (s *Service) HasSettledKeys(x *request.Exchange, a *event.Append) bool {
	if len(a.Settles) == 0 {
		return true
	}
	if lastFence(a) > s.Applied() {
		return false
	}
	// On error the append is proposed on its own, which reports the error.
	return s.SetSettledKeys(x.Request.Context(), a, x.Log) == nil
}

// SettleProblem returns the problem for an append that tried to acknowledge a delivery which is already settled or
// whose lease was lost.
func (s *Service) SettleProblem(ctx context.Context, a *event.Append, o *event.Outcome) *request.Problem {
	for i, status := range o.Settled() {
		code := settleCode(status)
		if code == "" || i >= len(a.Settles) {
			continue
		}
		settles := &a.Settles[i]
		why := "was redelivered or released since the delivery with fence %d: nothing was written, leave the event to its new worker"
		_, err := s.Named(ctx, settles.Group)
		switch {
		case request.HasCode(err, api.CodeNotFound):
			return request.Problemf(api.CodeNotFound, "settles[%d]: there is no group %q", i, request.Clip(settles.Group)).Text("group", settles.Group)
		case code == api.CodeAlreadySettled:
			why = "is settled already, so the delivery with fence %d cannot settle it: nothing was written"
		}
		return request.Problemf(code, "event %d of group %s "+why, settles.Position, settles.Group, settles.Fence).Text("group", settles.Group).Number("position", settles.Position)
	}
	return request.Problemf(api.CodeInternal, "an append was refused for its settlements, but all were open")
}
