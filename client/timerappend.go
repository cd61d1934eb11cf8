package client

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// NewTimer is a timer for [Client.AppendWithTimers] or for [Writes].
type NewTimer struct {
	At         time.Time         // when the timer is due
	In         time.Duration     // the delay by the cluster's clock, if At is zero
	Events     []event.Event     // each must name its stream, unless a Decider has a default stream
	Conditions []event.Condition // checked when the timer fires
	// Key is optional, and determines the timer's ID as in [Client.AppendAt]. If another timer has this key, the append
	// fails with [CodeIDReused].
	Key string
	// NoLaterEvents lets the timer fire only if the streams of its events receive no other event after this append, and
	// are not deleted. It adds an [event.NoLaterEvents] condition for each stream, and requires cluster version 10. It suits
	// a timeout for inactivity; other timeouts should use Unless.
	NoLaterEvents bool
	// Unless stops the timer if one of these events is appended after this append, even if it is deleted later. Each has
	// only a type and a stream, with the same default as in Events. It requires cluster version 10.
	Unless []event.Event
}

// AllConditions returns t.Conditions, followed by those that t.NoLaterEvents and t.Unless add.
func (t NewTimer) AllConditions() []event.Condition {
	all := slices.Clone(t.Conditions)
	for _, stream := range t.watchedStreams() {
		all = append(all, event.Condition{Kind: event.NoLaterEvents, Stream: stream})
	}

	// The order is canonical, because a rescheduled timer continues only an identical condition.
	types := map[string][]string{}
	for i := range t.Unless {
		e := &t.Unless[i]
		types[e.Stream] = append(types[e.Stream], e.Type)
	}
	for _, stream := range slices.Sorted(maps.Keys(types)) {
		slices.Sort(types[stream])
		stopping := event.Query{Streams: []string{stream}, Items: []event.QueryItem{{Types: slices.Compact(types[stream])}}}
		all = append(all, event.Condition{Kind: event.NoLaterEvents, Query: stopping})
	}
	return all
}

// watchedStreams returns the streams in which t.NoLaterEvents tolerates no further event.
func (t NewTimer) watchedStreams() (streams []string) {
	for i := range t.Events {
		if stream := t.Events[i].Stream; t.NoLaterEvents && !slices.Contains(streams, stream) {
			streams = append(streams, stream)
		}
	}
	return streams
}

// checkUnless returns an error if an event of t.Unless has a field that no condition compares, such as data.
func (t NewTimer) checkUnless() error {
	for _, e := range t.Unless {
		if !reflect.DeepEqual(e, event.Event{Stream: e.Stream, Type: e.Type}) {
			return invalidRequest("an event in Unless has only a type and a stream: use a condition with a query to match tags")
		}
	}
	return nil
}

// watchesAmbiguously reports whether t.NoLaterEvents watches several streams, or one that is not among those in own.
func (t NewTimer) watchesAmbiguously(own map[string]bool) bool {
	watched := t.watchedStreams()
	return len(watched) > 1 || len(watched) == 1 && len(own) > 0 && !own[watched[0]]
}

// ownStreams returns the streams that a reads or writes, or nil if a query makes them unknown.
func ownStreams(a *event.Append) map[string]bool {
	own := map[string]bool{}
	for i := range a.Conditions {
		if a.Conditions[i].HasQuery() {
			return nil
		}
		own[a.Conditions[i].Stream] = true
	}
	for i := range a.Events {
		own[a.Events[i].Stream] = true
	}
	return own
}

const ambiguousWatch = "NoLaterEvents watches several streams, or one that the append neither reads nor writes, and any event there " +
	"stops the timer: list the events that should stop it in Unless instead"

// AppendWithTimers is like [Client.AppendMany], but also sets timers, which it returns in the same order. The events and
// the timers commit together or not at all. A retry returns the original timers. It requires cluster version 9.
func (c *Client) AppendWithTimers(ctx context.Context, a event.Append, timers ...NewTimer) (Result, []TimerSet, error) {
	result, err := c.AppendCancellingTimers(ctx, a, nil, timers...)
	return result, result.Timers, err
}

// AppendCancellingTimers is like [Client.AppendWithTimers], but also cancels the timers with the given IDs if and only if
// the append commits. It skips timers that have finished or do not exist. Cancelling requires cluster version 10.
func (c *Client) AppendCancellingTimers(ctx context.Context, a event.Append, cancel []string, timers ...NewTimer) (Result, error) {
	timers = Writes{Events: a.Events, Timers: timers}.answering(c.underWay.answered(a.Settles)).Timers
	call := c.manyCall(a)
	call.changeTimers(timers, cancel)
	return c.append(ctx, call)
}

// changeTimers makes the append set and cancel timers.
func (a *appendCall) changeTimers(set []NewTimer, cancel []string) {
	a.timers, a.cancelTimers = set, cancel
	for _, t := range set {
		for i := range t.Conditions {
			a.position = max(a.position, t.Conditions[i].After)
		}
	}
}

func (a *appendCall) changesTimers() bool { return len(a.timers) > 0 || len(a.cancelTimers) > 0 }

// timersRequest encodes an append that changes timers. If isTraced is true, their events get the trace context of ctx.
func (c *Client) timersRequest(ctx context.Context, a *appendCall, isTraced bool) (*call, error) {
	r := change(http.MethodPost, withQuery("/v1/append", c.cfg.readAs(nil, false)), nil)
	if a.Key != "" {
		r.header = map[string]string{headerIdempotencyKey: a.Key}
	}
	write := appendjson.Write{Append: a.Append, CancelTimers: a.cancelTimers}
	own := ownStreams(&a.Append)
	for _, t := range a.timers {
		if err := t.checkUnless(); err != nil {
			return nil, err
		}
		if t.watchesAmbiguously(own) {
			c.noteWarning(ctx, http.Header{headerWarning: {ambiguousWatch}})
		}
		events := c.underWay.tagged(&event.Append{Events: t.Events, Settles: a.Settles})
		if isTraced {
			events = c.cfg.Tracing.traced(ctx, events)
		}
		scheduled := event.Append{Events: events, Conditions: t.AllConditions()}
		write.Timers = append(write.Timers, appendjson.Timer{Append: scheduled, At: t.At, In: max(t.In, 0), Key: t.Key})
	}
	var w appendjson.Encoder
	w.Raw("{")
	w.WriteMembers(&write)
	w.Raw("}")
	r.body = w.B
	r.position = a.position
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
