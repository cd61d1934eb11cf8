package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Delivery is an event that a consumer group has leased to a worker. Before the lease expires, the worker must settle
// it, that is, acknowledge, retry or park it. It does so by passing [Settles] to the append that records its result, by
// calling [Client.Settle], or by returning from its handler in [Client.Work].
type Delivery struct {
	Event event.Event
	Group string
	Key   string // ordering key: events with the same key are delivered in order; empty if the event is unordered
	// Attempt is the number of this delivery attempt. Failures and expired leases increment it, but retries requested
	// with [RetryIn] do not.
	Attempt int
	// Redelivered is true if an earlier attempt may have started handling the event, so that external side effects,
	// such as charging a card, may already have happened.
	Redelivered bool
	// Fence is a fencing token that increases with each delivery of an event. Pass it to external systems, so that they
	// can reject a stale worker once they have seen a higher token for the same Key.
	Fence   uint64
	Log     string    // ID of the log that Event.Position and Fence refer to
	Expires time.Time // when the lease expires, by the local clock
}

// Settlement returns the value to add to [event.Append].Settles to acknowledge the delivery atomically with an append.
func (d *Delivery) Settlement() event.Settlement {
	return event.Settlement{Group: d.Group, Position: d.Event.Position, Fence: d.Fence}
}

// LeaseOptions configures [Client.Lease].
type LeaseOptions struct {
	Worker string        // human-readable worker name, which is stored in the log
	Max    int           // maximum number of events, up to 1,000; zero means 1
	Run    int           // maximum number of events per ordering key, which must be settled in order; zero means 1
	Wait   time.Duration // how long to wait for the first event, up to a minute; zero returns immediately
	// Key is the idempotency key. Repeating a request with the same key returns the same deliveries, so an interrupted
	// worker can recover them. If it is empty, the client generates one.
	Key string
}

// Lease leases events from a consumer group. The result is empty if no event becomes available within o.Wait. Most
// applications should use [Client.Work], which leases, extends and settles automatically.
func (c *Client) Lease(ctx context.Context, group string, o LeaseOptions) ([]*Delivery, error) {
	form := api.LeaseRequest{Worker: o.Worker, Max: o.Max, Run: o.Run}
	if o.Wait > 0 {
		form.Wait = o.Wait.String()
	}
	if o.Key == "" {
		o.Key = event.NewID()
	}
	r := change(http.MethodPost, withQuery(groupPath(group)+"/lease", c.cfg.readAs(nil, false)), form)
	r.header = map[string]string{headerIdempotencyKey: o.Key}
	r.limit = o.Wait + c.cfg.AttemptTimeout
	resp, err := c.do(ctx, r)
	if err != nil {
		return nil, explainUnknown(err, "events were leased; retry with the same key")
	}
	var leased api.Leased
	if err := resp.decode(&leased); err != nil {
		return nil, err
	}
	var events eventParser
	deliveries := make([]*Delivery, len(leased.Deliveries))
	for i, form := range leased.Deliveries {
		d := Delivery{Group: group, Key: form.Key, Attempt: int(form.Attempt), Fence: form.Fence, Log: resp.header.Get(headerLog),
			Redelivered: form.Redelivered || form.Attempt > 1} // older nodes do not set Redelivered
		expiresIn, err := event.ParseDuration(form.ExpiresIn)
		if err == nil {
			d.Event, err = events.only(form.Event)
		}
		if err != nil {
			return nil, fmt.Errorf("response of %s, event %d: %w", resp.node, i, err)
		}
		d.Expires = time.Now().Add(expiresIn)
		deliveries[i] = &d
	}
	return deliveries, nil
}

// verdict is the error that a handler returns to park its event or to request a delayed retry.
type verdict struct {
	result string
	in     time.Duration // for api.WorkRetry: delay before redelivery
	reason string
	idle   bool // for api.WorkRetry: no handler has started on the event
}

func (v *verdict) Error() string { return v.reason }

// Verdict reports whether the event is to be parked and, if not, the delay before redelivery. Package process calls it
// through an interface.
func (v *verdict) Verdict() (parks bool, again time.Duration) { return v.result == api.WorkPark, v.in }

// Park returns an error that a handler can return to park (dead-letter) the event. [Client.Parked] lists parked events
// with their reasons. The error may be wrapped.
func Park(reason string) error { return &verdict{result: api.WorkPark, reason: reason} }

// RetryIn returns an error that a handler can return to have the event redelivered after wait, which is capped at 24
// hours. Ordinary errors also cause a redelivery, but they count against the group's attempt limit and use automatic
// backoff. The error may be wrapped.
func RetryIn(wait time.Duration, reason string) error {
	return &verdict{result: api.WorkRetry, in: min(max(wait, 0), maxRetryIn), reason: reason}
}

const (
	maxRetryIn = 24 * time.Hour
	maxReason  = 4000 // maximum length of a reason that nodes store, in bytes
)

// resultOf converts the outcome of a delivery (nil, a handler's error or errExtend) to its wire format.
func resultOf(d *Delivery, outcome error) api.WorkResult {
	r := api.WorkResult{Position: d.Event.Position, Fence: d.Fence, Result: api.WorkDone}
	var v *verdict
	switch {
	case outcome == nil:
		return r
	case errors.Is(outcome, errExtend):
		r.Result = api.WorkExtend
		return r
	case !errors.As(outcome, &v):
		r.Result = api.WorkRetry
	case v.result == api.WorkRetry:
		r.Result, r.In = v.result, v.in.String()
		if v.idle {
			r.Begun = new(bool)
		}
	default:
		r.Result = v.result
	}
	reason := outcome.Error()
	r.Reason = strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "?")
	return r
}

// errExtend is a pseudo-outcome that requests a lease extension.
var errExtend = errors.New("extend")

// Settle reports the outcome of a delivery to its consumer group. As with a handler's return value, nil acknowledges
// the event, [Park] dead-letters it, and [RetryIn] or any other error causes a redelivery.
//
// If the returned error satisfies [IsLeaseLost] or [IsAlreadySettled], the outcome was not recorded.
func (c *Client) Settle(ctx context.Context, d *Delivery, outcome error) error {
	return c.settleOne(ctx, d, resultOf(d, outcome))
}

// Extend renews the lease on d and on the other deliveries with the same ordering key. If the error satisfies
// [IsLeaseLost], the event was redelivered or the lease was revoked, and the worker should stop handling it.
func (c *Client) Extend(ctx context.Context, d *Delivery) error {
	return c.settleOne(ctx, d, resultOf(d, errExtend))
}

// ExtendFor is like [Client.Extend], but renews the lease for the given duration from now. It is for workers that
// cannot renew periodically.
func (c *Client) ExtendFor(ctx context.Context, d *Delivery, in time.Duration) error {
	r := resultOf(d, errExtend)
	r.In = in.String()
	return c.settleOne(ctx, d, r)
}

func (c *Client) settleOne(ctx context.Context, d *Delivery, r api.WorkResult) error {
	all, err := c.settle(ctx, d.Group, d.Log, api.SettleRequest{Results: []api.WorkResult{r}})
	if err != nil {
		return explainUnknown(err, "the event was settled; it is safe to retry")
	}
	return all[0]
}

// settle sends the outcomes of deliveries that belong to one log. It returns one error per outcome, which is nil if the
// outcome was recorded.
func (c *Client) settle(ctx context.Context, group, log string, form api.SettleRequest) ([]error, error) {
	r := change(http.MethodPost, groupPath(group)+"/settle", form)
	r.log = log
	for i := range form.Results {
		r.position = max(r.position, form.Results[i].Fence)
	}
	resp, err := c.do(ctx, r)
	idle := func(r api.WorkResult) bool { return r.Begun != nil }
	if codeOf(err) == CodeInvalidRequest && slices.ContainsFunc(form.Results, idle) {
		for i := range form.Results {
			form.Results[i].Begun = nil // older nodes reject this field
		}
		r.form = form
		resp, err = c.do(ctx, r)
	}
	if code := codeOf(err); code == CodeInvalidRequest || code == CodeTooLarge {
		return c.settleApart(ctx, group, log, form, err)
	}
	if err != nil {
		return nil, err
	}
	var settled api.Settled
	if err := resp.decode(&settled); err != nil {
		return nil, err
	}
	if len(settled.Results) != len(form.Results) {
		return nil, fmt.Errorf("%s was sent %d results but responded to %d", resp.node, len(form.Results), len(settled.Results))
	}
	resultErrs := make([]error, len(form.Results))
	for i, s := range settled.Results {
		if s.Status == http.StatusOK {
			continue
		}
		p := &Problem{
			Type:          s.Type,
			Code:          strings.TrimPrefix(s.Type, CodePrefix),
			Status:        s.Status,
			Node:          resp.node,
			Group:         group,
			EventPosition: s.Position,
			Detail:        fmt.Sprintf("the event at position %d was redelivered, or its lease was revoked", s.Position),
		}
		if p.Code == CodeAlreadySettled {
			p.Detail = fmt.Sprintf("the event at position %d is already settled", s.Position)
		}
		resultErrs[i] = p
	}
	return resultErrs, nil
}

// settleApart splits a batch that was rejected with err and resends each half, so that one invalid result does not
// block the others.
func (c *Client) settleApart(ctx context.Context, group, log string, form api.SettleRequest, err error) ([]error, error) {
	half := len(form.Results) / 2
	if half == 0 {
		return []error{err}, nil
	}
	var all []error
	for _, part := range [][]api.WorkResult{form.Results[:half], form.Results[half:]} {
		each, err := c.settle(ctx, group, log, api.SettleRequest{Worker: form.Worker, Results: part})
		if err != nil {
			return nil, err
		}
		all = append(all, each...)
	}
	return all, nil
}
