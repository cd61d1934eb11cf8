package appends

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// timedAppend is the body of POST /v1/append. When is nil for an immediate append.
type timedAppend struct {
	timers.Scheduled
	replaces string             // ID of the timer that a scheduled append replaces
	attached []timers.Scheduled // timers to set together with an immediate append
}

func decodeTimed(body []byte) (t timedAppend, err error) {
	hasTimers := false
	t.Append, err = decodeMembers(body, func(name string, raw []byte) (err error) {
		switch name {
		case "at", "in":
			return decodeMoment(name, raw, &t.Scheduled)
		case "replaces":
			return decodeName(name, raw, &t.replaces)
		case "timers":
			if hasTimers {
				return appendjson.Twice(name)
			}
			hasTimers = true
			t.attached, err = appendjson.DecodeArray(name, raw, event.MaxAppendTimers, decodeAttached)
			return err
		}
		return unknownMember(name, "events, conditions, settles, timers, at, in and replaces")
	})
	switch {
	case err != nil:
	case t.When == nil && t.replaces != "":
		err = request.Problemf(api.CodeInvalidRequest, `replaces: requires the new time in "at" or "in"`)
	case t.When != nil && len(t.attached) > 0:
		err = request.Problemf(api.CodeInvalidRequest, "timers: a scheduled append cannot set further timers")
	}
	return t, err
}

// decodeAttached decodes one element of "timers".
func decodeAttached(body []byte) (t timers.Scheduled, err error) {
	t.Append, err = appendjson.Decode(body, func(name string, raw []byte) error {
		switch name {
		case "at", "in":
			return decodeMoment(name, raw, &t)
		case "key":
			return decodeName(name, raw, &t.Key)
		}
		return unknownMember(name, "events, conditions, at, in and key")
	})
	if err == nil && t.When == nil {
		err = &event.InvalidError{Field: "at", Reason: `is missing: a timer requires "at" or "in"`}
	}
	return t, err
}

func unknownMember(name, known string) error {
	return &event.InvalidError{Field: "body", Reason: fmt.Sprintf("%q is not a known member; they are %s", request.Clip(name), known)}
}

func decodeMoment(name string, raw []byte, to *timers.Scheduled) error {
	if to.When != nil {
		return &event.InvalidError{Field: name, Reason: `can't be combined with another "at" or "in": send only one of them`}
	}
	to.When = &timers.Moment{}
	return to.When.Read(name, raw)
}

func decodeName(name string, raw []byte, to *string) error {
	if *to != "" {
		return appendjson.Twice(name)
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	if *to = string(text); err != nil || *to == "" {
		return &event.InvalidError{Field: name, Reason: "must be a non-empty string"}
	}
	return nil
}

// appendLater schedules an append and responds with the new timer.
func (s *Service) appendLater(x *request.Exchange, t timedAppend, key string) error {
	if x.WithReceipt {
		return request.Problemf(api.CodeInvalidRequest, "receipt: is not available before the events are appended")
	}
	err := x.Meter.AdmitEvents(min(len(t.Append.Events), event.MaxAppendEvents))
	if err != nil {
		return err
	}
	var set api.TimerSet
	if t.replaces == "" {
		set, err = s.SetTimer(x.Request.Context(), x, &t.Append, t.When, key)
	} else {
		set, err = s.replaceTimer(x, &t, key)
	}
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
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	t := timers.Scheduled{Append: *a, When: when, Key: key}
	if err := s.prepareTimer(ctx, x, &t); err != nil {
		return api.TimerSet{}, err
	}
	return s.timers.Set(ctx, x.Caller, &t)
}

func (s *Service) replaceTimer(x *request.Exchange, t *timedAppend, key string) (api.TimerSet, error) {
	if t.Key = api.DerivedID("", t.replaces, "reschedule", 0); key != "" && key != t.Key {
		return api.TimerSet{}, request.Problemf(api.CodeInvalidRequest, "Idempotency-Key: omit it, because rescheduling derives the key from the ID of the old timer")
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.prepareTimer(ctx, x, &t.Scheduled); err != nil {
		return api.TimerSet{}, err
	}
	return s.timers.Replace(ctx, x, t.replaces, &t.Scheduled)
}

// prepareTimer validates and authorizes a scheduled append, and sets its due time.
func (s *Service) prepareTimer(ctx context.Context, x *request.Exchange, t *timers.Scheduled) (err error) {
	if len(t.Append.Settles) > 0 {
		return request.Problemf(api.CodeInvalidRequest, "settles: a scheduled append can't settle events, because their leases would expire first")
	}
	if t.Due, err = t.When.Due(time.Unix(0, s.Now())); err != nil {
		return err
	}
	if err := prepare(x, &t.Append, t.Key); err != nil {
		return err
	}
	return checkConditions(x, ctx, t.Append.Conditions)
}

// attachTimers validates and authorizes timers, and attaches them to the prepared append a. key is a's idempotency key.
func (s *Service) attachTimers(x *request.Exchange, a *event.Append, key string, all []timers.Scheduled) (err error) {
	ctx, cancel := context.WithTimeout(x.Request.Context(), request.AppendTimeout)
	defer cancel()
	keys := []string{key}
	for i := range all {
		t := &all[i]
		if t.Key != "" {
			if t.Key, err = s.CheckedKey("key", t.Key); err == nil && slices.Contains(keys, t.Key) {
				err = request.Problemf(api.CodeInvalidRequest, "key: must differ from the keys of the append and its other timers, because event IDs are derived from it")
			}
			keys = append(keys, t.Key)
		}
		if err == nil {
			err = s.prepareTimer(ctx, x, t)
		}
		if err != nil {
			return s.timers.ProblemAt(i, err)
		}
		x.Meter.Charge(len(t.Append.Events))
	}
	return s.timers.Attach(ctx, x.Caller, a, all)
}

// encodeTimers adds the timers of a committed append to its JSON response.
func (s *Service) encodeTimers(x *request.Exchange, response []byte, o *event.Outcome) ([]byte, error) {
	set, err := s.timers.Attached(x.Within(request.AppendTimeout), o)
	if err != nil { // any other code would claim that nothing was written
		return response, request.Problemf(api.CodeOutcomeUnknown, "the append was committed at position %d, but this node cannot read its timers: %v", o.First, err)
	}
	encoded, err := request.Encode(set)
	return fmt.Appendf(response[:len(response)-1], `,"timers":%s}`, encoded), err
}
