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

// DefaultSlowAfter is the default threshold for the slow request log (Options.SlowAfter).
const DefaultSlowAfter = 500 * time.Millisecond

// phase is a stage of a request that is timed separately for the slow request log.
type phase int

const (
	asked      phase = iota // waits requested by the client or imposed by its rate limit; not counted as slowness
	receiving               // reading the request body
	confirming              // waiting for the linearizable read barrier
	deciding                // waiting for a write to be committed and applied
	sending                 // writing the response to the client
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

// timesOf returns the request timings that Exchange.Within stored in ctx, or nil.
func timesOf(ctx context.Context) *times {
	t, _ := ctx.Value(timesKey{}).(*times)
	return t
}

// slowLog rate-limits the slow request log, because an overloaded node has thousands of slow requests.
type slowLog struct {
	lines   *rate.Limiter
	leftOut atomic.Int64 // slow requests suppressed since the last log line
}

// The slow request log allows a burst of slowBurst lines, and then one line per slowEvery.
const (
	slowBurst = 10
	slowEvery = 10 * time.Second
)

// Timer measures a request for the slow request log.
type Timer struct {
	x         *Exchange
	begun     time.Time
	times     times
	takesLong bool // exempt from the slow request log
}

// TakesLong exempts the request from the slow request log because it is expected to take a long time.
func (t *Timer) TakesLong() { t.takesLong = true }

// NoteDecided records the latency of a batch of appends that was proposed at the given time. For a streaming request,
// which may never finish, it logs a slow batch immediately. Any goroutine of the request may call it.
func (t *Timer) NoteDecided(proposed time.Time, appends int) {
	took := t.times.note(deciding, proposed)
	t.x.Node.Metrics.appendWait.Observe(took.Seconds())
	if t.x.long && took >= t.x.Node.SlowAfter {
		t.logSlow(took, "lines", appends, "deciding", shown(took))
	}
}

// noteIfSlow logs a request that has ended, if it was slow.
func (t *Timer) noteIfSlow(took time.Duration) {
	if t.x.long || t.takesLong || t.x.fromNode {
		return
	}
	spent := &t.times
	took -= spent.of(asked)
	if took < t.x.Node.SlowAfter {
		return
	}
	working := max(0, took-spent.of(receiving)-spent.of(confirming)-spent.of(deciding)-spent.of(sending))
	t.logSlow(took, "status", t.x.Status, "receiving", shown(spent.of(receiving)), "confirming", shown(spent.of(confirming)), "deciding", shown(spent.of(deciding)),
		"working", shown(working), "sending", shown(spent.of(sending)))
}

// logSlow counts a slow request and logs it, subject to a rate limit. It logs the route template instead of the path,
// because the path may contain personal data that erasure cannot remove from log files.
func (t *Timer) logSlow(took time.Duration, details ...any) {
	n := t.x.Node
	n.Metrics.slow.Inc()
	if !n.slow.lines.Allow() {
		n.slow.leftOut.Add(1)
		return
	}
	line := append([]any{"token", t.x.tokenName(), "route", t.x.Request.Method + " " + t.x.Route, "took", shown(took)}, details...)
	if more := n.slow.leftOut.Swap(0); more > 0 {
		line = append(line, "left_out", more)
	}
	n.Logger.Info("slow request", line...)
}

func shown(d time.Duration) string { return d.Round(time.Millisecond).String() }

// tokenName returns the caller's name for log messages.
func (x *Exchange) tokenName() string {
	if x.Caller == nil { // the request matched no route
		return usage.NoToken
	}
	return cmp.Or(x.Caller.Name, usage.NoToken)
}

// LogAct writes an audit log line with the administrator's token name. Use it for operations that may not record their
// caller in an event. Call it before the operation, which may stop this node.
func (x *Exchange) LogAct(act string, details ...any) {
	if x.fromNode {
		return
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "request of an administrator", 0)
	line.Add("act", act, "token", x.tokenName(), "client", x.Request.RemoteAddr)
	line.Add(details...)
	// Calling the handler directly bypasses the log level. A logging failure must not block the operation.
	_ = x.Node.Logger.Handler().Handle(x.Request.Context(), line)
}
