package appends

import (
	"cmp"

	"cairn/client/api"
	"cairn/feature/usage"
	"cairn/httpapi/request"
)

// Each NDJSON line counts against the token's rate limit like a separate request. An unordered (named) line that
// exceeds the limit is rejected. Ordered lines are throttled instead, so that none is skipped.

// admitNamed reports whether an unordered line is within the rate limit. If it is not, admitNamed arranges for a
// rate-limited response.
func (l *lineAppends) admitNamed(p *pending) bool {
	x := l.lines.x
	v := x.Meter.AdmitLine(&p.append, usage.AtOnce)
	if !v.Refused {
		return true
	}
	p.fail(x.Meter.LimitProblem(v))
	l.start(&l.named.work, func() {
		x.Meter.HoldLine(l.ctx)
		l.runNamed([]*pending{p})
	})
	return false
}

// awaitRate waits until the rate limit admits an ordered line. If the wait would be too long, it fails the line, stops
// the request and returns false. It reports not-attempted rather than 429, because that makes clients of every release
// resend this line and the later ones. The new request then gets the 429.
func (l *lineAppends) awaitRate(p *pending) bool {
	x := l.lines.x
	v := x.Meter.AdmitLine(&p.append, usage.Flowing)
	if v.Refused {
		l.release(p)
		why := x.Meter.LimitProblem(v)
		l.end(&pending{request: p.request, limited: why},
			request.Problemf(api.CodeNotAttempted, "%s; this line and those after it were not attempted, send them again", why.Detail))
		return false
	}
	if v.Wait > 0 {
		l.sendNamed()
		x.Meter.Rest(l.ctx, v.Wait)
	}
	return true
}

// count records the line in the token's usage statistics if it failed.
func (p *pending) count(x *request.Exchange) {
	if p.fault != nil {
		x.Meter.CountProblem(cmp.Or(p.limited, p.fault))
	}
}
