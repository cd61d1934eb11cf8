package request

import (
	"context"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/feature/usage"
)

// meter tracks a request's usage for per-token accounting and rate limiting. Any goroutine of the request may call the
// methods in this file, except admit and BecomeSubscription.
type meter struct {
	account *usage.Account             // nil if the request is neither counted nor rate-limited
	bytes   atomic.Int64               // total bytes received and sent
	bill    atomic.Pointer[usage.Bill] // the latest rate limit charge, which Delay waits for
}

// admit counts the request against the caller's rate limit. It returns a problem if the token is paused or over its
// limit.
func (x *Exchange) admit(m *Route) error {
	if x.fromNode || m.Traits&NoToken != 0 {
		return nil
	}
	x.account = x.Node.Usage.Account(x.Caller.Number)
	x.count(usage.Requests, 1)
	if m.Traits&EndsWork != 0 {
		x.Charge(1)
		return nil
	}
	v := x.account.Take(1, usage.AtOnce)
	if !v.Refused {
		return nil
	}
	if length := x.Request.ContentLength; length > 0 && length <= MaxBody {
		x.discardBody()
	} else if length != 0 && x.Request.ProtoMajor < 2 {
		x.Header()["Connection"] = []string{"close"} // otherwise net/http would wait for the rest of the body
	}
	return x.refuse(v)
}

// AdmitEvents charges the caller's rate limit for every event of an append after the first. It may block, or return a
// rate-limited problem.
func (x *Exchange) AdmitEvents(events int) error {
	if x.account == nil || events < 2 {
		return nil
	}
	v := x.account.Take(events-1, usage.Rest)
	if v.Refused {
		return x.refuse(v)
	}
	x.Rest(x.Request.Context(), v.Wait)
	return nil
}

// AdmitLine counts one NDJSON append line as a request and charges its events to the caller's rate limit.
func (x *Exchange) AdmitLine(events int, t usage.Terms) usage.Verdict {
	x.count(usage.Requests, 1)
	return x.account.Take(max(events, 1), t)
}

// HoldLine delays the rate-limit rejection of an NDJSON line if the caller has had many rejections.
func (x *Exchange) HoldLine(ctx context.Context) { x.Rest(ctx, x.account.Hold()) }

// refuse returns a rate-limited problem. It first waits if the caller has had many rejections, to slow down retry
// loops.
func (x *Exchange) refuse(v usage.Verdict) error {
	hold, done := x.account.HoldRequest()
	defer done()
	x.Rest(x.Request.Context(), hold)
	v.Wait -= hold
	return x.LimitProblem(v)
}

// LimitProblem returns the 429 problem, with Retry-After, for a caller that is paused or over its rate limit.
func (x *Exchange) LimitProblem(v usage.Verdict) *Problem {
	p := Problemf(api.CodeRateLimited, "token %q is over its rate limit of %d per second", x.Caller.Name, v.Limit.Rate)
	switch {
	case v.Limit.Paused && x.Caller.User != 0:
		p = Problemf(api.CodeRateLimited, "user %q, or one of its roles, is paused until an administrator resumes it", x.Caller.Name)
	case v.Limit.Paused:
		p = Problemf(api.CodeRateLimited, "token %q is paused until an administrator resumes it", x.Caller.Name)
	}
	seconds := uint64(max(1, math.Ceil(v.Wait.Seconds())))
	p.header = [2]string{"Retry-After", strconv.FormatUint(seconds, 10)}
	return p.Number("retry_after", seconds)
}

// Rest sleeps for d to enforce the caller's rate limit. It returns early if ctx is done or the node is shutting down.
func (x *Exchange) Rest(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	defer x.times.note(asked, time.Now())
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-x.Node.Ending.Done():
	}
}

// Charge deducts cost requests from the caller's rate limit without rejecting anything.
func (x *Exchange) Charge(cost int) {
	if x.account == nil || cost <= 0 {
		return
	}
	if bill := x.account.Charge(cost); bill != nil {
		x.bill.Store(bill)
	}
}

// Delay returns how long a streaming response must wait for the rate limit before calling Delay again. Zero means that
// it may send now.
func (x *Exchange) Delay() time.Duration {
	if x.account == nil {
		return 0
	}
	return x.account.Delay(x.bill.Load())
}

// EndIfPaused asks a blocked request to finish if its token has been paused.
func (x *Exchange) EndIfPaused() {
	if x.endWaiting != nil && x.account.Limit().Paused {
		x.endWaiting()
	}
}

func (x *Exchange) count(kind usage.Kind, n int) {
	if x.account != nil && n > 0 {
		x.account.Count(kind, n)
	}
}

// countBytes records n request or response bytes and charges them to the caller's rate limit.
func (x *Exchange) countBytes(kind usage.Kind, n int) {
	x.count(kind, n)
	after := x.bytes.Add(int64(n))
	x.Charge(int(after/usage.BytesPerRequest - (after-int64(n))/usage.BytesPerRequest))
}

// CountReceived counts bytes of the body that were read.
func (x *Exchange) CountReceived(n int) { x.countBytes(usage.Received, n) }

// CountAppended counts events that were accepted.
func (x *Exchange) CountAppended(events int) {
	x.Node.Metrics.Events.Add(float64(events))
	x.count(usage.Appended, events)
}

// CountRead counts events that were sent to a reader, subscriber or worker.
func (x *Exchange) CountRead(events int) {
	x.Node.Metrics.Read.Add(float64(events))
	x.count(usage.Read, events)
}

// CountProblem records a failed request or NDJSON line in the token's usage.
func (x *Exchange) CountProblem(p *Problem) {
	if p.Code == api.CodeRateLimited {
		x.count(usage.Limited, 1)
		return
	}
	x.count(usage.Refused, 1)
}

// BecomeSubscription marks the request as long-running and counts it among the token's open subscriptions.
func (x *Exchange) BecomeSubscription() error {
	err := x.BecomeConnection()
	if err == nil && x.account != nil {
		x.cancels = append(x.cancels, x.account.Subscribe())
	}
	return err
}
