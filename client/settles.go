package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"cairn/event"
)

// Settles acknowledges a consumer group delivery atomically with the append, so that a handler's result is stored
// exactly once even if workers crash. If the lease was lost or the event is already settled, nothing is written and the
// error satisfies [IsLeaseLost] or [IsAlreadySettled].
//
// New events without an ID get the delivered event's ID as their causation ID and inherit its correlation ID, unless
// those fields are already set. So do the events of timers that are set with them.
//
// Inside a [Client.Work] handler, the append is retried until the handler's context is
// done, and the events can also inherit tags (see WorkOptions.InheritTags).
//
// The Settles fields of [Decider] and [event.Append] have the same effect.
func Settles(d *Delivery) AppendOption {
	return func(o *appendOptions) { o.answers = append(o.answers, d) }
}

// IsLeaseLost reports whether a worker has lost its lease, because the event was redelivered or the lease was revoked.
// The worker's append or settlement had no effect.
func IsLeaseLost(err error) bool { return isRefused(err, CodeLeaseLost) }

// IsAlreadySettled reports whether a consumer group delivery could not be settled because the event has already been
// settled.
func IsAlreadySettled(err error) bool { return isRefused(err, CodeAlreadySettled) }

// answering fills in the causation and correlation IDs of events from the delivery d, if d is non-nil. Events that have
// an ID are left unchanged, because they may already be in the log, and the same ID with a different causation ID would
// be rejected. It copies the slice before modifying it.
func answering(d *Delivery, events []event.Event) []event.Event {
	if d == nil {
		return events
	}
	copied := false
	for i := range events {
		if events[i].ID != "" {
			continue
		}
		if !copied {
			events = slices.Clone(events)
			copied = true
		}
		e := &events[i]
		e.CausationID = cmp.Or(e.CausationID, d.Event.ID)
		e.CorrelationID = cmp.Or(e.CorrelationID, d.Event.CorrelationID, d.Event.ID)
	}
	return events
}

// underWay tracks the deliveries whose Work handlers are currently running. It lets Work see the outcome of appends
// that acknowledge those deliveries, whichever method sent them.
type underWay struct {
	mu   sync.Mutex
	open map[event.Settlement]*handling
}

// handling is the state of a delivery whose handler is running.
type handling struct {
	d    *Delivery
	ctx  context.Context // the handler's context
	tags []string        // tags to add to the events of appends that acknowledge the delivery

	// These fields are guarded by underWay.mu.
	settled bool
	refused error // permanent rejection of an append that would have acknowledged the delivery, or nil
}

func (u *underWay) begin(ctx context.Context, d *Delivery, inheritTags bool) {
	h := &handling{d: d, ctx: ctx}
	if inheritTags {
		h.tags = slices.Clone(d.Event.Tags)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.open == nil {
		u.open = make(map[event.Settlement]*handling)
	}
	u.open[d.Settlement()] = h
}

// end stops tracking a delivery. It reports whether an append acknowledged it, and returns the error if such an append
// was permanently rejected.
func (u *underWay) end(d *Delivery) (settled bool, refused error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	h := u.open[d.Settlement()]
	delete(u.open, d.Settlement())
	return h.settled, h.refused
}

// each calls f for every listed delivery whose handler is running.
func (u *underWay) each(all []event.Settlement, f func(*handling)) {
	if len(all) == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range all {
		s.Key = ""
		if h := u.open[s]; h != nil {
			f(h)
		}
	}
}

// noteSettled records that a committed append acknowledged these deliveries.
func (u *underWay) noteSettled(all []event.Settlement) {
	u.each(all, func(h *handling) { h.settled = true })
}

// noteRefused records the failure of an append that would have acknowledged these deliveries. It reports whether to
// retry, which is the case if the failure is transient and the handler's context is not done.
func (u *underWay) noteRefused(all []event.Settlement, err error) (again bool) {
	u.each(all, func(h *handling) {
		if isWrongAnswer(err) {
			h.refused = err
		}
		again = h.ctx.Err() == nil && (IsUnknown(err) || IsUnavailable(err) || IsDiskFull(err))
	})
	return again
}

// wrongAnswers lists the rejections caused by an append's events or by the token's permissions, for which rerunning the
// handler is pointless. A failed condition is not among them, because the handler can read again and use a new
// condition.
var wrongAnswers = []string{CodeInvalidRequest, CodeInvalidEvent, CodeTooLarge, CodeForbidden, CodeIDReused, CodeGuardFailed,
	CodeFoldFailed, CodeSchemaUnknown, CodeSchemaViolation}

// isWrongAnswer reports whether err is a permanent rejection of an append.
func isWrongAnswer(err error) bool {
	return !IsUnknown(err) && slices.Contains(wrongAnswers, codeOf(err)) || errors.As(err, new(encodingError))
}

// answered returns the running delivery that an append acknowledges, or nil unless there is exactly one.
func (u *underWay) answered(all []event.Settlement) (d *Delivery) {
	if len(all) == 1 {
		u.each(all, func(h *handling) { d = h.d })
	}
	return d
}

// tagged returns the events of a with the tags inherited from the deliveries that it acknowledges. The tags are the
// same in every attempt, so events that have an ID get them too. It copies the slice before modifying it.
func (u *underWay) tagged(a *event.Append) []event.Event {
	var tags []string
	u.each(a.Settles, func(h *handling) { tags = append(tags, h.tags...) })
	if len(tags) == 0 {
		return a.Events
	}
	events := slices.Clone(a.Events)
	for i := range events {
		e := &events[i]
		for _, tag := range tags {
			if !slices.Contains(e.Tags, tag) {
				e.Tags = append(slices.Clip(e.Tags), tag)
			}
		}
	}
	return events
}

// checkSettles returns an error if one of the deliveries was lost when the cluster's log was replaced by a restore or
// recovery.
func (c *Client) checkSettles(all []event.Settlement) error {
	var err error
	c.underWay.each(all, func(h *handling) {
		if err == nil {
			_, err = c.history.logFor(h.d.Log, h.d.Fence, true)
		}
	})
	return err
}
