package removed

import (
	"slices"
	"time"

	"cairn/event"
)

// Deletion is irreversible, so a clock that jumps forward must not expire streams before an operator can notice. The
// leader therefore periodically writes a clock reading to the log, with the uptime elapsed since the previous reading
// (event.ExpiryClock).
//
// Each reading gives an estimate of the current time: its clock value plus the uptime since then. Expiry uses the
// steady time, the lowest estimate from the last day's readings. A forward jump thus takes effect only after a day of
// uptime. Restarts and leader changes do not shorten that day.
//
// Downtime of the whole cluster looks like a jump, and also takes effect only after a day. This can delay expiry, but
// never makes it early. A restart also loses the uptime since the last reading, so readings are more frequent during that day.
// Otherwise a node that never runs for a whole hour would never expire anything.

const (
	// steadyFor is the uptime after which a clock that jumped forward is trusted.
	steadyFor = 24 * time.Hour
	// steadyWithin is the largest forward clock jump that is trusted immediately.
	steadyWithin = time.Minute
	// noteClockEvery is how often the leader writes a clock reading to the log.
	noteClockEvery = time.Hour
	// noteDistrustedEvery replaces noteClockEvery while the steady time lags behind the clock.
	noteDistrustedEvery = 5 * time.Minute
)

// clockNote is a reading of the leader's clock, decoded from an event.ExpiryClock.
type clockNote struct {
	clock int64         // wall-clock time, in Unix nanoseconds
	ran   time.Duration // lower bound on the uptime since the previous reading
}

// Noted returns the latest leader clock reading in the log, or 0 if there is none.
func (x *Expiry) Noted() int64 {
	if x == nil || len(x.clocks) == 0 {
		return 0
	}
	return x.clocks[len(x.clocks)-1].clock
}

// ClockReadings returns how many of the latest clock readings SteadyTime uses.
func (x *Expiry) ClockReadings() int {
	if x == nil {
		return 0
	}
	return len(x.clocks)
}

// SteadyTime returns the current time for stream expiry, ignoring recent forward clock jumps. now is the wall-clock
// time, and ran is the leader's known uptime since the latest clock reading in the log.
func (x *Expiry) SteadyTime(now int64, ran time.Duration) int64 {
	steady := now
	for _, n := range slices.Backward(x.clocks) {
		steady = min(steady, n.clock+int64(ran))
		ran += n.ran
	}
	if now-steady <= int64(steadyWithin) {
		return now
	}
	return steady
}

// SteadyTimeNow is SteadyTime for a node that does not know the leader's uptime since the latest clock reading. It
// estimates the uptime from now, capped at noteClockEvery, so a fast clock can put the result up to an hour ahead.
func (x *Expiry) SteadyTimeNow(now int64) int64 {
	if x == nil || len(x.clocks) == 0 {
		return now
	}
	sinceReading := time.Duration(now - x.Noted())
	return x.SteadyTime(now, min(sinceReading, noteClockEvery))
}

// MustNote reports whether the leader must log a clock reading before it expires streams. It must if there is no
// reading yet, periodically, and after the clock was set back. ran is as in SteadyTime.
func (x *Expiry) MustNote(now int64, ran time.Duration) bool {
	if x == nil || len(x.clocks) == 0 || ran >= noteClockEvery {
		return true
	}
	if ran >= noteDistrustedEvery && x.SteadyTime(now, ran) < now {
		return true
	}
	newest := x.clocks[len(x.clocks)-1]
	return newest.clock-now > int64(steadyWithin)
}

// withClock returns the clock readings with b added and outdated ones dropped.
func (x *Expiry) withClock(b *event.ExpiryClock) ([]clockNote, error) {
	ran, err := time.ParseDuration(b.Ran)
	if err != nil || ran < 0 {
		return nil, &event.InvalidError{Field: "ran", Reason: "must be a duration"}
	}
	if len(x.rules) == 0 {
		return nil, nil
	}
	clocks := append(slices.Clone(x.clocks), clockNote{b.Clock.UnixNano(), ran})
	first := len(clocks) - 1
	// Keep just enough recent readings to span steadyFor of uptime.
	for since := time.Duration(0); first > 0 && since < steadyFor; first-- {
		since += clocks[first].ran
	}
	return clocks[first:], nil
}
