package request

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"cairn/feature/usage"
)

// DefaultSlowAfter is Options.SlowAfter, if it is 0.
const DefaultSlowAfter = 500 * time.Millisecond

// phase is something that a request spends time on.
type phase int

const (
	asked      phase = iota // waiting that the caller has asked for, or that its limit imposes; it makes no request slow
	receiving               // the body
	confirming              // until the leader has confirmed a read, and this node has applied what was committed then
	deciding                // until the cluster has decided a change
	sending                 // until the client has taken the response
	phases
)

// times are the nanoseconds that a request has spent in each phase. Any goroutine of the request may add to them.
type times [phases]atomic.Int64

// note adds the time since begun to a phase, and returns it. t may be nil.
func (t *times) note(p phase, begun time.Time) time.Duration {
	took := time.Since(begun)
	if t != nil {
		t[p].Add(int64(took))
	}
	return took
}

func (t *times) of(p phase) time.Duration { return time.Duration(t[p].Load()) }

type timesKey struct{}

// timesOf returns the times of the request from whose method Within a context comes, or nil.
func timesOf(ctx context.Context) *times {
	t, _ := ctx.Value(timesKey{}).(*times)
	return t
}

// slowLog limits the lines about slow requests: a slow node has thousands of them.
type slowLog struct {
	lines   *rate.Limiter
	leftOut atomic.Int64 // since the last line
}

// After slowBurst lines, one is written every slowEvery.
const (
	slowBurst = 10
	slowEvery = 10 * time.Second
)

// TakesLong says that the caller has asked for something that takes long, so that the request is not logged as slow.
func (x *Exchange) TakesLong() { x.takesLong = true }

// NoteDecided notes that the cluster has decided appends of the request, which were proposed at a time. Any goroutine of the request
// may call it. Lines are logged if they were slow, because their request has no end.
func (x *Exchange) NoteDecided(proposed time.Time, appends int) {
	took := x.times.note(deciding, proposed)
	x.Node.Metrics.appendWait.Observe(took.Seconds())
	if x.long && took >= x.Node.SlowAfter {
		x.logSlow(took, "lines", appends, "deciding", shown(took))
	}
}

// noteIfSlow logs a request that has ended, if it was slow.
func (x *Exchange) noteIfSlow(took time.Duration) {
	if x.long || x.takesLong || x.fromNode {
		return
	}
	t := &x.times
	if took -= t.of(asked); took < x.Node.SlowAfter {
		return
	}
	working := max(0, took-t.of(receiving)-t.of(confirming)-t.of(deciding)-t.of(sending))
	x.logSlow(took, "status", x.Status, "receiving", shown(t.of(receiving)), "confirming", shown(t.of(confirming)), "deciding", shown(t.of(deciding)),
		"working", shown(working), "sending", shown(t.of(sending)))
}

// logSlow counts a slow request, and logs it unless there are too many. The line has the route and not the path, whose names may be
// personal data that an erasure could not reach here.
func (x *Exchange) logSlow(took time.Duration, details ...any) {
	n := x.Node
	n.Metrics.slow.Inc()
	if !n.slow.lines.Allow() {
		n.slow.leftOut.Add(1)
		return
	}
	line := append([]any{"token", x.tokenName(), "route", x.Request.Method + " " + x.Route, "took", shown(took)}, details...)
	if more := n.slow.leftOut.Swap(0); more > 0 {
		line = append(line, "left_out", more)
	}
	n.Logger.Info("slow request", line...)
}

func shown(d time.Duration) string { return d.Round(time.Millisecond).String() }

// tokenName returns what the log calls the caller.
func (x *Exchange) tokenName() string {
	if x.Caller == nil { // the request has not found a route
		return usage.NoToken
	}
	return cmp.Or(x.Caller.Name, usage.NoToken)
}

// LogAct logs what an administrator asks for, with the name of the token. It is for acts that may write no event, which would have
// the name. Call it before the act, which may end this node.
func (x *Exchange) LogAct(act string, details ...any) {
	if x.fromNode {
		return
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "request of an administrator", 0)
	line.Add("act", act, "token", x.tokenName(), "client", x.Request.RemoteAddr)
	line.Add(details...)
	// The handler writes it whatever the level of the log is. A log that fails is no reason to refuse the act.
	_ = x.Node.Logger.Handler().Handle(x.Request.Context(), line)
}
