package appends

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// decodeTimed decodes an append and its optional schedule ("at" or "in"). The Moment is nil for an immediate append.
func decodeTimed(body []byte) (event.Append, *timers.Moment, error) {
	var when *timers.Moment
	a, err := decodeMembers(body, func(name string, raw []byte) error {
		if name != "at" && name != "in" {
			return &event.InvalidError{Field: "body", Reason: fmt.Sprintf("%q is not a known member; they are events, conditions, settles, at and in", request.Clip(name))}
		}
		if when != nil {
			return &event.InvalidError{Field: name, Reason: `can't be combined with another "at" or "in": send only one of them`}
		}
		when = &timers.Moment{}
		return when.Read(name, raw)
	})
	return a, when, err
}

// appendLater schedules an append and responds with the new timer.
func (s *Service) appendLater(x *request.Exchange, a *event.Append, when *timers.Moment, key string) error {
	if err := x.Meter.AdmitEvents(min(len(a.Events), event.MaxAppendEvents)); err != nil {
		return err
	}
	set, err := s.SetTimer(x.Request.Context(), x, a, when, key)
	if err != nil {
		return err
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/timers/" + url.PathEscape(set.Timer))}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusAccepted, &set)
}

// SetTimer schedules an append on behalf of x's caller without writing a response. Conditions and guards are evaluated
// when the timer fires.
func (s *Service) SetTimer(ctx context.Context, x *request.Exchange, a *event.Append, when *timers.Moment, key string) (api.TimerSet, error) {
	if len(a.Settles) > 0 {
		return api.TimerSet{}, request.Problemf(api.CodeInvalidRequest, "settles: a scheduled append can't settle events, because their leases would expire first")
	}
	if x.WithReceipt {
		return api.TimerSet{}, request.Problemf(api.CodeInvalidRequest, "receipt: is not available before the events are appended")
	}
	at, err := when.Due(time.Unix(0, s.Now()))
	if err != nil {
		return api.TimerSet{}, err
	}
	if err := prepare(x, a, key); err != nil {
		return api.TimerSet{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	if err := checkConditions(x, ctx, a.Conditions); err != nil {
		return api.TimerSet{}, err
	}
	return s.timers.Set(ctx, x.Caller, a, when, at, key)
}
