package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"cairn/event"
)

// Settles makes an append the answer to a delivery: the event is settled in the same step. The append is
// refused if the delivery no longer counts; then IsLeaseLost or IsAlreadySettled holds for the error, and
// nothing was written. So each event is answered once, whatever crashes.
//
// The new events get the delivered one as their cause, and its correlation, unless they have these or an id.
// In a handler of [Client.Work], the append is tried again for as long as the handler may go on. There they can also
// inherit its tags: see WorkOptions.InheritTags.
//
// [Decider] and [event.Append] have a field Settles that does the same.
func Settles(d *Delivery) AppendOption {
	return func(o *appendOptions) { o.answers = append(o.answers, d) }
}

// IsLeaseLost reports whether a worker was too late: the event was handed out again, or taken back. What
// the worker wanted to write or settle did not count.
func IsLeaseLost(err error) bool { return isRefused(err, CodeLeaseLost) }

// IsAlreadySettled reports whether an event of a group can't be settled because it is settled already.
func IsAlreadySettled(err error) bool { return isRefused(err, CodeAlreadySettled) }

// answering returns events with the cause and the correlation of answers to a delivery; nil = they are none.
// Events with an id stay as they are: they may be in the log already, and the same id with another cause is
// refused. The slice is a copy if something was missing.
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
			events, copied = slices.Clone(events), true
		}
		e := &events[i]
		e.CausationID = cmp.Or(e.CausationID, d.Event.ID)
		e.CorrelationID = cmp.Or(e.CorrelationID, d.Event.CorrelationID, d.Event.ID)
	}
	return events
}

// underWay has the deliveries that handlers of Work have at the moment. So Work learns what became of the
// appends that settle them, in whatever way these were sent.
type underWay struct {
	mu   sync.Mutex
	open map[event.Settlement]*handling
}

// handling is a delivery that a handler has.
type handling struct {
	d    *Delivery
	ctx  context.Context // of the handler
	tags []string        // that its answers inherit

	// Under underWay.mu:
	settled bool
	refused error // why the last append that would settle it can never succeed; nil = it can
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

// end forgets a delivery. It reports whether an append has settled it, and why one never can.
func (u *underWay) end(d *Delivery) (settled bool, refused error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	h := u.open[d.Settlement()]
	delete(u.open, d.Settlement())
	return h.settled, h.refused
}

// each calls f with those of these deliveries that are under way.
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

// noteSettled notes that an append was accepted that settles these deliveries.
func (u *underWay) noteSettled(all []event.Settlement) {
	u.each(all, func(h *handling) { h.settled = true })
}

// noteRefused notes that an append that settles these deliveries was not accepted. It reports whether the same
// append may still be, and a handler waits for that.
func (u *underWay) noteRefused(all []event.Settlement, err error) (again bool) {
	u.each(all, func(h *handling) {
		if isWrongAnswer(err) {
			h.refused = err
		}
		again = h.ctx.Err() == nil && (IsUnknown(err) || IsUnavailable(err) || IsDiskFull(err))
	})
	return again
}

// wrongAnswers are the refusals that an append gets for its events, or for the token's rights. It is not worth
// running a handler again for them. A condition is the handler's own: it may read again, and set another one.
var wrongAnswers = []string{CodeInvalidRequest, CodeInvalidEvent, CodeTooLarge, CodeForbidden, CodeIDReused, CodeGuardFailed,
	CodeFoldFailed, CodeSchemaUnknown, CodeSchemaViolation}

// isWrongAnswer reports whether an append can never succeed.
func isWrongAnswer(err error) bool {
	return !IsUnknown(err) && slices.Contains(wrongAnswers, codeOf(err)) || errors.As(err, new(*encodingError))
}

// answered returns the delivery that an append answers; nil = none, or several.
func (u *underWay) answered(all []event.Settlement) (d *Delivery) {
	if len(all) == 1 {
		u.each(all, func(h *handling) { d = h.d })
	}
	return d
}

// tagged returns the events of an append with the tags that they inherit. They are the same in each attempt, so events with
// an id get them, too. The slice is a copy if there are such tags.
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

// checkSettles returns an error if the cluster has another log now, which lacks a delivery that an append
// settles.
func (c *Client) checkSettles(all []event.Settlement) error {
	var err error
	c.underWay.each(all, func(h *handling) {
		if err == nil {
			_, err = c.history.logFor(h.d.Log, h.d.Fence, true)
		}
	})
	return err
}
