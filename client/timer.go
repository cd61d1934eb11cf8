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

// AppendAt has an append wait until a time. Until then it is a timer. When the time has come, the cluster
// appends the events, once, if the conditions of a hold then. The timer fires with the rights of this
// Client's token and the schemas of now, even if the program has ended.
//
// The append may have up to 64 KiB. If the error says that the outcome is not known, call AppendAt again with
// the same Key in a: then there is one timer. Without a Key, a second call sets a second timer.
//
// A Key sets no other timer after its first one has ended. Then the error is a *Problem with CodeAlreadySettled, unless
// the timer was due at this time and has fired.
func (c *Client) AppendAt(ctx context.Context, at time.Time, a event.Append) (TimerSet, error) {
	return c.setTimer(ctx, "at", at.UTC().Format(time.RFC3339Nano), a)
}

// AppendIn is [Client.AppendAt] for a time from now. The clock of the cluster decides, and that of this machine may be wrong.
// The time from now is another one with each call, so a handler that may run twice uses AppendAt.
func (c *Client) AppendIn(ctx context.Context, in time.Duration, a event.Append) (TimerSet, error) {
	return c.setTimer(ctx, "in", max(in, 0).String(), a)
}

func (c *Client) setTimer(ctx context.Context, member, when string, a event.Append) (TimerSet, error) {
	key := a.Key
	if key == "" {
		key = event.NewID()
	}
	var w appendjson.Encoder
	w.Append(&a)
	body := fmt.Appendf(w.B[:len(w.B)-1], `,%q:%q}`, member, when)
	r := change(http.MethodPost, withQuery("/v1/append", c.cfg.readAs(nil, false)), nil)
	r.body, r.header = body, map[string]string{headerIdempotencyKey: key}
	for i := range a.Conditions {
		r.position = max(r.position, a.Conditions[i].After)
	}
	set, err := fetch[TimerSet](ctx, c, r)
	return set, explainUnknown(err, "the timer was set; call it again with the same key")
}

// Timers returns the timers that wait, the earliest first.
func (c *Client) Timers(ctx context.Context) iter.Seq2[Timer, error] {
	return func(yield func(Timer, error) bool) {
		eachLinked(ctx, c, &call{target: "/v1/timers"}, 0, yield, func(page *api.Timers) ([]Timer, string) { return page.Timers, page.Next })
	}
}

// Timer returns a timer, also one that has ended. If there is none with this id, IsNotFound holds for the
// error.
func (c *Client) Timer(ctx context.Context, id string) (Timer, error) {
	return fetch[Timer](ctx, c, &call{target: "/v1/timers/" + url.PathEscape(id)})
}

// CancelTimer cancels a timer. If it has ended already, the error is a *Problem with CodeAlreadySettled.
func (c *Client) CancelTimer(ctx context.Context, id string) (Timer, error) {
	t, err := fetch[Timer](ctx, c, change(http.MethodDelete, "/v1/timers/"+url.PathEscape(id), nil))
	return t, explainUnknown(err, "the timer was cancelled; call it again, that is safe")
}
