package membership

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"
)

// wallAndMono is a clock whose wall time can be stepped without its monotonic
// time, as a correction by NTP does. Time.Sub uses the monotonic part.
type wallAndMono struct {
	start time.Time
	mono  time.Duration
}

func (c *wallAndMono) now() time.Time { return c.start.Add(c.mono) }

const (
	second = int64(time.Second)
	hour   = 3600 * second
)

func TestClock_Median(t *testing.T) {
	for _, test := range []struct {
		clocks []int64
		want   int64
	}{
		{[]int64{5}, 5},
		{[]int64{9, 5}, 5},
		{[]int64{9, 1, 5}, 5},
		{[]int64{9, 1, 5, 7}, 5},
		{[]int64{100, 1, 2, 3, 100}, 3},
	} {
		if got := median(test.clocks); got != test.want {
			t.Errorf("median of %v is %d, want %d", test.clocks, got, test.want)
		}
	}
}

func TestClock_Stamp(t *testing.T) {
	for _, test := range []struct {
		name   string
		voters []string
		off    map[string]int64 // difference of the others' clocks to ours; other nodes don't answer
		want   int64            // expected timestamp, relative to the local clock
		none   bool             // no timestamp is expected
	}{
		{"alone", []string{"a"}, nil, 0, false},
		{"all agree", []string{"a", "b", "c"}, map[string]int64{"b": 0, "c": 0}, 0, false},
		{"ours is behind", []string{"a", "b", "c"}, map[string]int64{"b": hour, "c": hour}, hour - second, false},
		{"ours is ahead by half a second", []string{"a", "b", "c"}, map[string]int64{"b": -second / 2, "c": -second / 2}, 0, false},
		{"ours is ahead by an hour", []string{"a", "b", "c"}, map[string]int64{"b": -hour, "c": -hour}, -hour + second, false},
		{"another one is ahead", []string{"a", "b", "c"}, map[string]int64{"b": hour, "c": 0}, 0, false},
		{"one is silent", []string{"a", "b", "c"}, map[string]int64{"b": -hour}, -hour + second, false},
		{"two of two", []string{"a", "b"}, map[string]int64{"b": -hour}, -hour + second, false},
		{"a majority is silent", []string{"a", "b", "c"}, nil, 0, true},
		{"half is silent", []string{"a", "b", "c", "d"}, map[string]int64{"b": 0}, 0, true},
		{"who is no voter does not count", []string{"a", "b", "c"}, map[string]int64{"x": 0, "y": 0}, 0, true},
		{"no voter", nil, map[string]int64{"b": 0}, 0, true},
		{"seen by a non-voter", []string{"b", "c", "d"}, map[string]int64{"b": -hour, "c": -hour, "d": 0}, -hour + second, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			base := &wallAndMono{start: time.Now()}
			c := newClock(base.now)
			if c.stamp(0) != 0 || c.known() {
				t.Error("a stamp before the first round")
			}
			c.update(test.voters, "a", answersAt(base.now(), test.off))
			want := base.now().UnixNano() + test.want
			if test.none {
				want = 0
			}
			if got := c.stamp(0); got != want {
				t.Errorf("stamp is %v off", time.Duration(got-want))
			}
			if c.known() == test.none {
				t.Errorf("known is %v", c.known())
			}
		})
	}
}

// answersAt returns answers of nodes whose clocks differ from ours by off.
func answersAt(now time.Time, off map[string]int64) map[string]answer {
	answers := map[string]answer{}
	for id, d := range off {
		answers[id] = answer{peerStatus: peerStatus{ID: id, Clock: now.UnixNano() + d}, at: now}
	}
	return answers
}

// If the newest event's timestamp is ahead of all clocks, new timestamps advance at half speed so that the clocks catch up. This
// continues across leader changes.
func TestClock_LogAhead(t *testing.T) {
	base := &wallAndMono{start: time.Now()}
	c := newClock(base.now)
	c.update([]string{"a"}, "a", nil)
	year := base.now().AddDate(1, 0, 0).UnixNano()
	last, want := year, year+1 // the first timestamp adds only 1 ns, because the elapsed time is unknown
	for range 3 {
		got := c.stamp(last)
		if got != want {
			t.Errorf("%v after an event, the next one's time is %v later", time.Minute, time.Duration(got-last))
		}
		base.mono += 30 * time.Second
		if early := c.logTime(got); early != got+1+15*second {
			t.Errorf("half a minute after an event the log's time is %v later", time.Duration(early-got))
		}
		base.mono += 30 * time.Second
		last, want = got, got+1+30*second
	}
	if got := c.stamp(last - second); got != last-second+1 {
		t.Errorf("after an event of another leader the next one's time is %v later", time.Duration(got-last+second))
	}
	base.mono += 367 * 24 * time.Hour
	if got := c.stamp(year); got != base.now().UnixNano() {
		t.Errorf("more than a year later it is %v off", time.Duration(got-base.now().UnixNano()))
	}
}

func TestClock_HalfTheRoundTrip(t *testing.T) {
	base := &wallAndMono{start: time.Now()}
	c := newClock(base.now)
	// The other clock was read 2 s before the answer came. So by now it shows the same time as
	// ours.
	a := answersAt(base.now(), map[string]int64{"b": -2 * second})
	a["b"] = answer{peerStatus: a["b"].peerStatus, at: base.now(), trip: 4 * time.Second}
	c.update([]string{"a", "b"}, "a", a)
	if got := c.stamp(0); got != base.now().UnixNano() {
		t.Errorf("stamp is %v off", time.Duration(got-base.now().UnixNano()))
	}
}

// Timestamps are capped by the peers' clocks. Between polls, the cap advances with monotonic time, even if the local wall clock
// is stepped.
func TestClock_AdvancesBetweenPolls(t *testing.T) {
	base := &wallAndMono{start: time.Now()}
	c := newClock(base.now)
	voters := []string{"a", "b", "c"}
	c.update(voters, "a", answersAt(base.now(), map[string]int64{"b": -hour, "c": -hour}))
	first := c.stamp(0)
	base.mono += 10 * time.Second
	if got := c.stamp(0) - first; got != 10*second {
		t.Errorf("stamp went on by %v in 10s", time.Duration(got))
	}
	// No peer responds for a long time. Clock samples older than a minute are discarded, but the last cap on timestamps still
	// applies.
	base.mono += 2 * time.Minute
	c.update(voters, "a", nil)
	if got := c.stamp(0) - first; got != 130*second {
		t.Errorf("stamp went on by %v in 130s", time.Duration(got))
	}
	if len(c.samples) != 0 {
		t.Errorf("%d old samples are kept", len(c.samples))
	}
}

func TestClock_TooFarAhead(t *testing.T) {
	base := &wallAndMono{start: time.Now()}
	c := newClock(base.now)
	voters := []string{"a", "b", "c"}
	round := func(off int64) bool {
		base.mono += time.Second
		c.update(voters, "a", answersAt(base.now(), map[string]int64{"b": off, "c": off}))
		return c.tooFarAhead()
	}
	steps := []struct {
		off  int64
		want bool
	}{
		{-2 * second, false}, {-2 * second, false}, {0, false}, // a good sample interrupts the series of bad ones
		{-2 * second, false}, {-2 * second, false}, {-2 * second, true},
		{-2 * second, false}, {-2 * second, false}, {-2 * second, true}, // the count starts again
		{-second, false}, {-second, false}, {-second, false}, {-second, false}, // just within the limit
		{hour, false}, {hour, false}, {hour, false}, {hour, false}, // a clock that is behind does no harm
	}
	for i, s := range steps {
		if got := round(s.off); got != s.want {
			t.Errorf("step %d: %v, want %v", i, got, s.want)
		}
	}
}

func TestClock_HandsOver(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	handed := 0
	m.deps.Handover = func(context.Context, ...string) error { handed++; return nil }
	for i := range aheadRounds {
		if m.checkClock(t.Context()); handed != 0 {
			t.Fatalf("handed over after %d rounds", i)
		}
		m.clock.update([]string{"a", "b"}, "a", answersAt(time.Now(), map[string]int64{"b": -hour}))
	}
	if m.checkClock(t.Context()); handed != 1 {
		t.Errorf("handed over %d times", handed)
	}
}

// A leader with a wrong clock transfers leadership only to a node whose clock is correct.
func TestClock_HandsOverToCorrectClock(t *testing.T) {
	m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
	var not []string
	m.deps.Handover = func(_ context.Context, ids ...string) error { not = ids; return nil }
	for range aheadRounds {
		m.clock.update([]string{"a", "b", "c", "d", "e"}, "a", answersAt(time.Now(), map[string]int64{"b": 0, "c": -hour, "d": -hour, "e": -hour}))
	}
	if m.checkClock(t.Context()); !slices.Equal(not, []string{"b"}) {
		t.Errorf("handed over to any but %v", not)
	}
	for range aheadRounds {
		m.clock.update([]string{"a"}, "a", nil)
	}
	if m.clock.isAstray() {
		t.Error("alone, its clock is still taken for wrong")
	}
}

// A clock problem is logged, and reported by ClockOffset and TimeAhead.
func TestClock_ReportsSkew(t *testing.T) {
	sm, lines := &memberSM{}, &memberLines{}
	m := bareMembership(t, sm, &Config{NodeID: "a", Logger: slog.New(slog.NewTextHandler(lines, nil))})
	m.leading.Store(true)
	round := func(off int64) {
		m.clock.update([]string{"a", "b", "c"}, "a", answersAt(time.Now(), map[string]int64{"b": off, "c": off}))
		m.warnClocks()
	}
	for range 2 * aheadRounds {
		round(0)
	}
	if text := lines.b.String(); text != "" || m.TimeAhead() > 0 || m.ClockOffset().Abs() > time.Second {
		t.Errorf("all is well, and it says %q", text)
	}
	for range aheadRounds {
		round(hour)
	}
	if lines.count("this node's clock differs from that of most voters") != 1 || m.ClockOffset().Round(time.Minute) != -time.Hour || m.clock.off("b").Abs() > time.Second {
		t.Errorf("an hour behind: by %s, b by %s; it says %q", m.ClockOffset(), m.clock.off("b"), lines.b.String())
	}
	sm.time = time.Now().AddDate(1, 0, 0).UnixNano()
	round(0)
	if lines.count("the clock of an earlier leader was ahead") != 1 || m.TimeAhead() < 364*24*time.Hour {
		t.Errorf("the log is a year ahead: %s; it says %q", m.TimeAhead(), lines.b.String())
	}
}
