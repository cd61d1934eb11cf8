package appends

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// timedAppend is the body of POST /v1/append.
type timedAppend struct {
	appendjson.Write
	due      appendjson.Due // not given for an immediate append
	replaces string         // ID of the timer that a scheduled append replaces
}

func (t *timedAppend) when() *timers.Moment { return &timers.Moment{At: t.due.At, In: t.due.In} }

func decodeTimed(d *appendjson.Decoder, body []byte) (t timedAppend, err error) {
	if err := request.CheckDepth(body); err != nil {
		return t, err
	}
	t.Write, err = d.Write(body, func(name string, raw []byte) error {
		switch name {
		case "at", "in":
			return t.due.Decode(name, raw)
		case "replaces":
			return appendjson.DecodeName(name, raw, &t.replaces)
		}
		return appendjson.Unknown(name, "events, conditions, settles, timers, cancel_timers, at, in and replaces")
	})
	switch {
	case err != nil:
	case !t.due.Given && t.replaces != "":
		err = request.Problemf(api.CodeInvalidRequest, `replaces: requires the new time in "at" or "in"`)
	case t.due.Given && len(t.Timers) > 0:
		err = request.Problemf(api.CodeInvalidRequest, "timers: a scheduled append cannot set further timers")
	case t.due.Given && len(t.CancelTimers) > 0:
		err = request.Problemf(api.CodeInvalidRequest, `cancel_timers: a scheduled append cannot cancel timers: use "replaces", or give them a condition`)
	}
	return t, err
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
		set, err = s.SetTimer(x.Request.Context(), x, &t.Append, t.when(), key)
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
	next := timers.Scheduled{Append: t.Append, When: t.when(), Key: api.DerivedID("", t.replaces, "reschedule", 0)}
	if key != "" && key != next.Key {
		return api.TimerSet{}, request.Problemf(api.CodeInvalidRequest, "Idempotency-Key: omit it, because rescheduling derives the key from the ID of the old timer")
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.prepareTimer(ctx, x, &next); err != nil {
		return api.TimerSet{}, err
	}
	return s.timers.Replace(ctx, x, t.replaces, &next)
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
	if t.Append.HasHistory() {
		return request.Problemf(api.CodeInvalidRequest, "history: a scheduled event has not happened yet, so it cannot be history: append it now, or omit the mark")
	}
	if err := s.timers.CheckConditions(ctx, t.Append.Conditions); err != nil {
		return err
	}
	return checkConditions(x, ctx, t.Append.Conditions)
}

// attachmentOf returns the changes that w makes to timers.
func attachmentOf(w *appendjson.Write) timers.Attachment {
	changes := timers.Attachment{Cancel: w.CancelTimers}
	for _, sent := range w.Timers {
		changes.Set = append(changes.Set, timers.Scheduled{Append: sent.Append, When: &timers.Moment{At: sent.At, In: sent.In}, Key: sent.Key})
	}
	return changes
}

// prepareTimers validates and authorizes the timers that an append sets, and charges them to the rate limit.
func (s *Service) prepareTimers(ctx context.Context, x *request.Exchange, all []timers.Scheduled) (err error) {
	if len(all) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, request.AppendTimeout)
	defer cancel()
	for i := range all {
		t := &all[i]
		if t.Key != "" {
			t.Key, err = s.CheckedKey("key", t.Key)
		}
		if err == nil {
			err = s.prepareTimer(ctx, x, t)
		}
		if err == nil {
			err = checkDistinctKey(x.Caller, t, all[:i])
		}
		if err != nil {
			return s.timers.ProblemAt(i, err)
		}
		x.Meter.Charge(len(t.Append.Events))
	}
	if warning := timers.SiblingWarning(all); warning != "" {
		x.Header().Set(request.HeaderWarning, warning)
	}
	return nil
}

// checkDistinctKey returns an error if t has the key of one of the timers that precede it in an append.
func checkDistinctKey(c *access.Caller, t *timers.Scheduled, others []timers.Scheduled) error {
	key := t.StoredKey(c)
	if key != "" && slices.ContainsFunc(others, func(other timers.Scheduled) bool { return other.StoredKey(c) == key }) {
		return request.Problemf(api.CodeInvalidRequest, "key: must differ from the keys of the other timers, because it determines the timer's ID")
	}
	return nil
}

// encodeTimers adds the timers of a committed append to its JSON response.
func (s *Service) encodeTimers(x *request.Exchange, response []byte, o *event.Outcome) ([]byte, error) {
	changes, err := s.timers.Attached(x.Within(request.AppendTimeout), o)
	if err != nil { // any other code would claim that nothing was written
		return response, request.Problemf(api.CodeOutcomeUnknown, "the append was committed at position %d, but this node cannot read its timers: %v", o.First, err)
	}
	encoded, err := request.Encode(&changes)
	if err != nil || len(changes.Set)+len(changes.Cancelled) == 0 {
		return response, err
	}
	response[len(response)-1] = ',' // join the two objects
	return append(response, encoded[1:]...), nil
}
