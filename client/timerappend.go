package client

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/event"
	"cairn/event/appendjson"
)

// NewTimer is a timer for [Client.AppendWithTimers].
type NewTimer struct {
	At         time.Time         // when the timer is due
	In         time.Duration     // the delay by the cluster's clock, if At is zero
	Events     []event.Event     // each must name its stream
	Conditions []event.Condition // checked when the timer fires
	// Key is optional, and determines the timer's ID as in [Client.AppendAt]. If another timer has this key, the append
	// fails with [CodeIDReused].
	Key string
}

// AppendWithTimers is like [Client.AppendMany], but also sets timers, which it returns in the same order. The events and
// the timers commit together or not at all. A retry returns the original timers. It requires cluster version 9.
func (c *Client) AppendWithTimers(ctx context.Context, a event.Append, timers ...NewTimer) (Result, []TimerSet, error) {
	call := c.manyCall(a)
	call.timers = timers
	for _, t := range timers {
		for i := range t.Conditions {
			call.position = max(call.position, t.Conditions[i].After)
		}
	}
	result, err := c.append(ctx, call)
	return result, call.set, err
}

func (c *Client) timersRequest(ctx context.Context, a *appendCall) (*call, error) {
	r := change(http.MethodPost, withQuery("/v1/append", c.cfg.readAs(nil, false)), nil)
	if a.Key != "" {
		r.header = map[string]string{headerIdempotencyKey: a.Key}
	}
	var w appendjson.Encoder
	c.beginAppend(ctx, &w, r, a.Append)
	w.Raw(`,"timers":[`)
	for i, t := range a.timers {
		if i > 0 {
			w.Raw(",")
		}
		t.Events = c.underWay.tagged(&event.Append{Events: t.Events, Settles: a.Settles})
		c.beginAppend(ctx, &w, r, event.Append{Events: t.Events, Conditions: t.Conditions})
		if t.At.IsZero() {
			optionalMember(&w, "in", max(t.In, 0).String())
		} else {
			optionalMember(&w, "at", t.At.UTC().Format(time.RFC3339Nano))
		}
		optionalMember(&w, "key", t.Key)
		w.Raw("}")
	}
	w.Raw("]}")
	r.body = w.B
	return r, w.Err
}

// beginAppend encodes a without its closing brace, and records the positions of its conditions in r.
func (c *Client) beginAppend(ctx context.Context, w *appendjson.Encoder, r *call, a event.Append) {
	a.Events = c.cfg.Tracing.traced(ctx, a.Events)
	w.Raw("{")
	w.Members(&a)
	for i := range a.Conditions {
		r.position = max(r.position, a.Conditions[i].After)
	}
}

// optionalMember encodes a comma and a JSON member, unless value is empty.
func optionalMember(w *appendjson.Encoder, name, value string) {
	if value != "" && w.Err == nil {
		w.B, w.Err = jsontext.AppendQuote(fmt.Appendf(w.B, ",%q:", name), value)
	}
}
