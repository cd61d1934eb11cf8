package request

import (
	"context"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/usage"
)

// Meter tracks a request's usage for per-token accounting and rate limiting. Any goroutine of the request may call its
// exported methods, except Admit.
type Meter struct {
	x          *Exchange
	endWaiting func()                     // cancels x.Ending when the token is paused; nil if pausing does not stop this request
	account    *usage.Account             // nil if the request is neither counted nor rate-limited
	refusal    *usage.Verdict             // a pending rejection, which Admit may waive
	bytes      atomic.Int64               // total bytes received and sent
	bill       atomic.Pointer[usage.Bill] // the latest rate limit charge, which Delay waits for
}

// admit counts the request against the caller's share of the node and its rate limit. It returns a problem if the token
// is paused or has reached either.
func (m *Meter) admit(r *Route) error {
	if m.x.fromNode || r.Traits&NoToken != 0 {
		return m.x.takeShare()
	}
	m.account = m.x.Node.Usage.Account(m.x.Caller.Number)
	if m.x.Caller.Number != 0 {
		m.x.holder = m.account.Holder()
	}
	m.count(usage.Requests, 1)
	if err := m.x.takeShare(); err != nil { // this comes first, because a rate-limited request waits before it is rejected
		return err
	}
	if r.Traits&EndsWork != 0 {
		m.Charge(1)
		return nil
	}
	if v := m.account.Take(1, usage.AtOnce); v.Refused {
		m.refusal = new(v)
	}
	if r.Traits&MayEndWork != 0 && m.x.Caller.MayWorkSome() {
		return nil
	}
	return m.reject()
}

// IsLimited reports whether Admit would reject a request that does not end work.
func (m *Meter) IsLimited() bool { return m.refusal != nil }

// Admit completes the admission of a request to a MayEndWork route. endsWork means that the request records the result
// of a delivery. It is then charged but never rejected, because a redelivery would repeat the worker's side effects.
func (m *Meter) Admit(endsWork bool) error {
	if m.refusal == nil {
		return nil
	}
	if !endsWork {
		return m.LimitProblem(*m.refusal) // the router calls reject once the handler has released its buffers
	}
	m.refusal = nil
	m.Charge(1)
	return nil
}

// reject carries out the pending rejection, if there is one.
func (m *Meter) reject() error {
	if m.refusal == nil {
		return nil
	}
	v := *m.refusal
	m.refusal = nil
	length := m.x.Request.ContentLength
	if length > 0 && length <= MaxBody {
		m.x.Body.discard()
	} else if length != 0 && m.x.Request.ProtoMajor < 2 {
		m.x.Header()["Connection"] = []string{"close"} // otherwise net/http would wait for the rest of the body
	}
	return m.refuse(v)
}

// AdmitEvents charges the caller's rate limit for every event of an append after the first. It may block, or return a
// rate-limited problem.
func (m *Meter) AdmitEvents(events int) error {
	if m.account == nil || events < 2 {
		return nil
	}
	v := m.account.Take(events-1, usage.Rest)
	if v.Refused {
		return m.refuse(v)
	}
	m.Rest(m.x.Request.Context(), v.Wait)
	return nil
}

// AdmitLine counts one NDJSON append line as a request and charges its events to the caller's rate limit. Like
// Admit, it never rejects a line that acknowledges a delivery.
func (m *Meter) AdmitLine(a *event.Append, t usage.Terms) usage.Verdict {
	m.count(usage.Requests, 1)
	cost := max(len(a.Events), 1)
	if len(a.Settles) > 0 && m.x.Caller.MayWorkSome() {
		m.Charge(cost)
		return usage.Verdict{}
	}
	return m.account.Take(cost, t)
}

// HoldLine delays the rate-limit rejection of an NDJSON line if the caller has had many rejections.
func (m *Meter) HoldLine(ctx context.Context) { m.Rest(ctx, m.account.Hold()) }

// refuse returns a rate-limited problem. It first waits if the caller has had many rejections, to slow down retry
// loops.
func (m *Meter) refuse(v usage.Verdict) error {
	hold, done := m.account.HoldRequest()
	defer done()
	m.Rest(m.x.Request.Context(), hold)
	v.Wait -= hold
	return m.LimitProblem(v)
}

// LimitProblem returns the 429 problem, with Retry-After, for a caller that is paused or over its rate limit.
func (m *Meter) LimitProblem(v usage.Verdict) *Problem {
	p := Problemf(api.CodeRateLimited, "token %q is over its rate limit of %d per second", m.x.Caller.Name, v.Limit.Rate)
	switch {
	case v.Limit.Paused && m.x.Caller.User != 0:
		p = Problemf(api.CodeRateLimited, "user %q, or one of its roles, is paused until an administrator resumes it", m.x.Caller.Name)
	case v.Limit.Paused:
		p = Problemf(api.CodeRateLimited, "token %q is paused until an administrator resumes it", m.x.Caller.Name)
	}
	seconds := uint64(max(1, math.Ceil(v.Wait.Seconds())))
	p.header = [2]string{"Retry-After", strconv.FormatUint(seconds, 10)}
	return p.Number("retry_after", seconds)
}

// Rest sleeps for d to enforce the caller's rate limit. It returns early if ctx is done or the node is shutting down.
func (m *Meter) Rest(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	defer m.x.Timer.times.note(asked, time.Now())
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-m.x.Node.Ending.Done():
	}
}

// Charge deducts cost requests from the caller's rate limit without rejecting anything.
func (m *Meter) Charge(cost int) {
	if m.account == nil || cost <= 0 {
		return
	}
	if bill := m.account.Charge(cost); bill != nil {
		m.bill.Store(bill)
	}
}

// Delay returns how long a streaming response must wait for the rate limit before calling Delay again. Zero means that
// it may send now.
func (m *Meter) Delay() time.Duration {
	if m.account == nil {
		return 0
	}
	return m.account.Delay(m.bill.Load())
}

// EndIfPaused asks a blocked request to finish if its token has been paused.
func (m *Meter) EndIfPaused() {
	if m.endWaiting != nil && m.account.Limit().Paused {
		m.endWaiting()
	}
}

func (m *Meter) count(kind usage.Kind, n int) {
	if m.account != nil && n > 0 {
		m.account.Count(kind, n)
	}
}

// countBytes records n request or response bytes and charges them to the caller's rate limit.
func (m *Meter) countBytes(kind usage.Kind, n int) {
	m.count(kind, n)
	after := m.bytes.Add(int64(n))
	before := after - int64(n)
	// Charge one request for each multiple of BytesPerRequest that the total has passed.
	m.Charge(int(after/usage.BytesPerRequest - before/usage.BytesPerRequest))
}

// CountReceived counts bytes of the body that were read.
func (m *Meter) CountReceived(n int) { m.countBytes(usage.Received, n) }

// CountAppended counts events that were accepted.
func (m *Meter) CountAppended(events int) {
	m.x.Node.Metrics.Events.Add(float64(events))
	m.count(usage.Appended, events)
}

// CountRead counts events that were sent to a reader, subscriber or worker.
func (m *Meter) CountRead(events int) {
	m.x.Node.Metrics.Read.Add(float64(events))
	m.count(usage.Read, events)
}

// CountProblem records a failed request or NDJSON line in the token's usage.
func (m *Meter) CountProblem(p *Problem) {
	if p.Code == api.CodeRateLimited {
		m.count(usage.Limited, 1)
		return
	}
	m.count(usage.Refused, 1)
}
