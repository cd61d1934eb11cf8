package membership

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxAhead is how far a timestamp may be above the median of the voters' clocks.
	maxAhead = time.Second
	// sampleAge is how long a sample of a voter's clock is used.
	sampleAge = time.Minute
	// aheadRounds is the number of consecutive polls with its clock too far ahead after which a leader transfers
	// leadership.
	aheadRounds = 3
)

// clock keeps the leader's timestamps within one second of the median of the voters' clocks. The upper bound stops one
// wrong clock from permanently pushing the log's time years ahead. The lower bound keeps the log's time advancing while
// the leader's clock is behind.
//
// Each status RPC samples a voter's clock, corrected by half the round-trip time. The sample then advances with this
// node's monotonic clock, so a step in this node's wall clock affects neither the samples nor the bound.
type clock struct {
	now   func() time.Time // the wall clock
	mono  func() time.Time // time source of which only the monotonic reading is used
	bound atomic.Pointer[bound]

	mu      sync.Mutex
	samples map[string]sample // by node id; guarded by mu
	newest  tick              // the newest event's timestamp, and the latest time it can have been issued; guarded by mu
	given   tick              // the last timestamp that this node issued; guarded by mu
	ahead   int               // polls in a row in which this node's clock was too far ahead; guarded by mu
	astray  int               // consecutive polls in which this node's clock was too far ahead or behind; guarded by mu
}

// tick pairs a log timestamp with the local monotonic time at which it was issued.
type tick struct {
	time int64
	at   time.Time
}

// sample pairs a reading of a voter's wall clock with the local monotonic time at which it arrived.
type sample struct {
	at    time.Time
	clock int64
}

// bound pairs the median of the voters' clocks with the local monotonic time at which it was computed.
type bound struct {
	at     time.Time
	median int64
	alone  bool // this node is the only voter: its own clock is the median
}

func newClock(now func() time.Time) *clock {
	return &clock{now: now, mono: now, samples: map[string]sample{}}
}

// known reports whether a majority of the clocks has been read at least once.
func (c *clock) known() bool { return c.bound.Load() != nil }

// wall returns this node's wall time, clamped to within a second of the voters' median. It returns 0 until the clocks
// of a quorum are known.
func (c *clock) wall() int64 {
	if !c.known() {
		return 0
	}
	now := c.median()
	return min(max(c.now().UnixNano(), now-int64(maxAhead)), now+int64(maxAhead))
}

// stamp issues the timestamp for a new entry (see logTime). A wrong timestamp cannot be undone, so until the clocks of
// a quorum are known it returns 0, which makes the state machine reuse the previous event's time.
func (c *clock) stamp(last int64) int64 {
	if !c.known() {
		return 0
	}
	stamp := c.logTime(last)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.given = tick{stamp, c.mono()}
	return stamp
}

// logTime returns the current log time, which is always greater than last, the newest event's timestamp. Normally it is
// the clamped wall time. If last is in the future because the clocks were wrong, log time advances from there at half
// speed until the clocks catch up. Timestamps thus stay ordered, and workers' leases and retry delays still expire, but
// never early, because log time does not advance faster than real time.
func (c *clock) logTime(last int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.mono()
	switch {
	case c.newest == tick{}: // first call
		c.newest = tick{last, now}
	case last == c.newest.time:
	case last == c.given.time:
		c.newest = c.given
	default: // issued by another leader at an unknown time, so conservatively assume now
		c.newest = tick{last, now}
	}
	return max(last+1+int64(now.Sub(c.newest.at)/2), c.wall())
}

// median returns the median of the voters' clocks, or this node's clock if no other is known.
func (c *clock) median() int64 {
	b := c.bound.Load()
	if b == nil || b.alone {
		return c.now().UnixNano()
	}
	return b.median + int64(c.mono().Sub(b.at))
}

// off returns how far a node's clock is ahead of the median, 0 if it is not known.
func (c *clock) off(id string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offLocked(id)
}

func (c *clock) offLocked(id string) time.Duration {
	s, ok := c.samples[id]
	if !ok {
		return 0
	}
	return time.Duration(s.clock + int64(c.mono().Sub(s.at)) - c.median())
}

// wrong returns the nodes whose clocks are more than a second off.
func (c *clock) wrong() (ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.samples {
		if c.offLocked(id).Abs() > maxAhead {
			ids = append(ids, id)
		}
	}
	return ids
}

// update records the clock samples from a status poll and recomputes the median.
func (c *clock) update(voters []string, self string, answers map[string]answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, a := range answers {
		c.samples[id] = sample{at: a.at, clock: a.Clock + int64(a.trip/2)}
	}
	now, own := c.mono(), c.now().UnixNano()
	maps.DeleteFunc(c.samples, func(_ string, s sample) bool { return now.Sub(s.at) > sampleAge })
	if len(voters) == 1 && voters[0] == self {
		c.bound.Store(&bound{at: now, alone: true})
		c.ahead, c.astray = 0, 0
		return
	}
	var clocks []int64
	for _, id := range voters {
		if id == self {
			clocks = append(clocks, own)
		} else if s, ok := c.samples[id]; ok {
			clocks = append(clocks, s.clock+int64(now.Sub(s.at)))
		}
	}
	if len(clocks) <= len(voters)/2 {
		return // without samples from a quorum, keep the previous median
	}
	b := &bound{at: now, median: median(clocks)}
	c.bound.Store(b)
	switch off := time.Duration(own - b.median); {
	case off > maxAhead:
		c.ahead++
		c.astray++
	case off < -maxAhead:
		c.ahead = 0
		c.astray++
	default:
		c.ahead = 0
		c.astray = 0
	}
}

// tooFarAhead reports whether this node should give up leadership because its clock was more than a second ahead of the
// median for aheadRounds polls. It resets the count when it returns true.
func (c *clock) tooFarAhead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ahead < aheadRounds {
		return false
	}
	c.ahead = 0
	return true
}

// isAstray reports that this node's clock was off by more than a second for several polls.
func (c *clock) isAstray() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.astray >= aheadRounds
}

// ClockOffset returns how far this node's clock is ahead of the median of the voters' clocks.
func (m *Membership) ClockOffset() time.Duration {
	return time.Duration(m.clock.now().UnixNano() - m.clock.median())
}

// TimeAhead returns how far the newest event's timestamp is ahead of the voters' median clock, or 0 if it is not ahead.
// Until the clocks catch up, event timestamps are inaccurate but still ordered.
func (m *Membership) TimeAhead() time.Duration {
	return max(0, time.Duration(m.deps.Log.Time()-m.clock.median()))
}

// warnClocks logs a warning if this node's clock is skewed. The leader also warns if the log's time is in the future.
func (m *Membership) warnClocks() {
	if m.clock.isAstray() {
		m.log.Warn("this node's clock differs from that of most voters", "ahead", m.ClockOffset().Round(time.Millisecond),
			"hint", "correct the clock, and keep it synchronized with NTP")
	}
	if ahead := m.TimeAhead(); ahead > maxAhead && m.leading.Load() {
		m.log.Warn("the clock of an earlier leader was ahead: the times of events advance at half speed until the clocks reach them",
			"ahead", ahead.Round(time.Second))
	}
}

// median returns the median of clocks. For an even count it returns the lower middle value, because either clock could
// be the wrong one and a timestamp that is too low does no lasting harm.
func median(clocks []int64) int64 {
	sorted := slices.Sorted(slices.Values(clocks))
	return sorted[(len(sorted)-1)/2]
}
