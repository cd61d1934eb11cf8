package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
)

// AppendAt schedules an append (a timer). At the given time the cluster appends the events once, provided that
// a.Conditions are met then. The timer fires even if the application has exited, with the permissions of this client's
// token and the schema versions that were current when it was set.
//
// The append is limited to 64 KiB. If the outcome is unknown, call AppendAt again with the same a.Key, which prevents a
// duplicate timer. Without a Key, each call creates a new timer.
//
// Reusing the Key of a pending timer with a different time returns a *[Problem] with [CodeIDReused]: use
// [Client.RescheduleTimer]. A retry that computes now + delay again is an exception: if the new time is not earlier, and
// the delay is within one minute of the first call's, AppendAt returns the existing timer with its original time.
//
// A Key cannot be reused after its timer has finished. Doing so returns a *[Problem] with [CodeAlreadySettled], unless
// that timer had the same due time and has fired.
func (c *Client) AppendAt(ctx context.Context, at time.Time, a event.Append) (TimerSet, error) {
	return c.setTimer(ctx, "at", at.UTC().Format(time.RFC3339Nano), "", a)
}

// AppendIn is like [Client.AppendAt], but takes a delay, which is measured by the cluster's clock rather than the local
// one. Each call produces a different due time, so handlers that may run twice should use AppendAt.
func (c *Client) AppendIn(ctx context.Context, in time.Duration, a event.Append) (TimerSet, error) {
	return c.setTimer(ctx, "in", max(in, 0).String(), "", a)
}

func (c *Client) setTimer(ctx context.Context, member, when, replaces string, a event.Append) (TimerSet, error) {
	if err := c.pinned.checkAppend(&a); err != nil {
		return TimerSet{}, err
	}
	key := a.Key
	if key == "" {
		key = event.NewID()
	}
	r := change(http.MethodPost, withQuery("/v1/append", c.cfg.readAs(nil, false)), nil)
	var w appendjson.Encoder
	c.beginAppend(ctx, &w, r, a)
	optionalMember(&w, member, when)
	optionalMember(&w, "replaces", replaces)
	w.Raw("}")
	if w.Err != nil {
		return TimerSet{}, fmt.Errorf("encode append: %w", encodingError{w.Err})
	}
	r.body = w.B
	r.header = map[string]string{headerIdempotencyKey: key}
	set, err := fetch[TimerSet](ctx, c, r)
	return set, explainUnknown(err, "the timer was set; call it again with the same key")
}

// Timers iterates over the pending timers, earliest due time first.
func (c *Client) Timers(ctx context.Context) iter.Seq2[Timer, error] {
	return func(yield func(Timer, error) bool) {
		eachLinked(ctx, c, &call{target: "/v1/timers"}, 0, yield, func(page *api.Timers) ([]Timer, string) { return page.Timers, page.Next })
	}
}

// Timer returns a pending or finished timer. If there is no timer with this ID, the error satisfies [IsNotFound].
func (c *Client) Timer(ctx context.Context, id string) (Timer, error) {
	return c.sendToTimer(ctx, id, call{})
}

// CancelTimer cancels a pending timer. If the timer has already finished, it returns a *[Problem] with
// [CodeAlreadySettled].
func (c *Client) CancelTimer(ctx context.Context, id string) (Timer, error) {
	t, err := c.sendToTimer(ctx, id, *change(http.MethodDelete, "", nil))
	return t, explainUnknown(err, "the timer was cancelled; it is safe to retry")
}

// sendToTimer sends a request about one timer. The ID contains a slash, which many proxies decode or reject in a path,
// so it goes into the query. Nodes up to release 0.7 accept it only in the path.
func (c *Client) sendToTimer(ctx context.Context, id string, r call) (Timer, error) {
	byQuery := r
	byQuery.target = "/v1/timers/-?id=" + url.QueryEscape(id)
	t, err := fetch[Timer](ctx, c, &byQuery)
	if codeOf(err) != CodeInvalidRequest {
		return t, err
	}
	r.target = "/v1/timers/" + url.PathEscape(id)
	return fetch[Timer](ctx, c, &r)
}
