package removal

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/fsm/removed"
	"cairn/internal/testutil/sample"
)

// steadyLog simulates a log with an expiry rule, a leader and a follower.
type steadyLog struct {
	t      *testing.T
	expiry *removed.Expiry
	leader ruleTime
	other  ruleTime      // the follower's expiry clock
	ahead  time.Duration // the offset of the leader's clock
	late   time.Duration // how far the latest expiry time lagged behind the true time
	warned int
}

func newSteadyLog(t *testing.T) *steadyLog {
	l := &steadyLog{t: t}
	c, err := ExpiryCommand("k", time.Hour)
	if err == nil {
		err = l.note(c)
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *steadyLog) note(c event.Command) (err error) {
	l.expiry, err = l.expiry.With(&c.Append.Events[0])
	return err
}

// run advances time, and has the leader compute the time used for expiry every ten minutes.
func (l *steadyLog) run(length time.Duration) {
	l.t.Helper()
	for end := time.Now().Add(length); ; time.Sleep(10 * time.Minute) {
		at, jumped, err := l.leader.at(time.Now().Add(l.ahead).UnixNano(), func() *removed.Expiry { return l.expiry }, l.note)
		if err != nil {
			l.t.Fatal(err)
		}
		l.other.follow(l.expiry)
		if l.late = time.Since(time.Unix(0, at)); jumped {
			l.warned++
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

// restart simulates a leader that starts after the given downtime.
func (l *steadyLog) restart(after time.Duration) {
	time.Sleep(after)
	l.leader = ruleTime{}
}

// Expiry accepts a forward clock jump only after nodes have run with the new time for a day, across leader changes. A long
// downtime is treated as such a jump.
func TestRuleTime(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		l := newSteadyLog(t)
		expect := func(what string, least, most time.Duration, warned int) {
			t.Helper()
			if l.late < least || l.late > most || l.warned != warned {
				t.Errorf("%s: %v late, %d warnings; want %v to %v, %d", what, l.late, l.warned, least, most, warned)
			}
		}
		l.run(100 * day)
		expect("a long time later", 0, 0, 0)
		for range 3 {
			l.run(40 * time.Minute)
			l.leader, l.other = l.other, l.leader
			l.run(0)
			expect("after another node has taken over", 0, 0, 0)
		}
		l.restart(time.Minute)
		l.run(0)
		expect("after another start", 0, time.Hour+time.Minute, 0)
		l.run(26 * time.Hour)
		expect("a day after it", 0, 0, 0)

		l.ahead = 40 * day
		l.run(23 * time.Hour)
		expect("when it jumps", 0, 0, 1)
		l.restart(time.Minute)
		l.run(0)
		expect("when a node starts with it", 0, time.Hour+time.Minute, 2)
		l.ahead = 0
		l.run(0)
		expect("when it is right again", 0, time.Hour+time.Minute, 2)
		l.run(26 * time.Hour)
		expect("a day after that", 0, 0, 2)

		l.restart(30 * day)
		l.run(0)
		expect("after all nodes were off", 30*day, 30*day+time.Hour, 3)
		for range 4 { // the node runs for only eight hours a day
			l.run(8 * time.Hour)
			l.restart(16 * time.Hour)
		}
		l.run(0)
		expect("after they ran for a day", 16*time.Hour, 4*day, 7)

		l.ahead = -time.Hour
		l.run(0)
		expect("when it is behind", time.Hour, 4*day, 7)
	})
}

// Streams never expire early if clocks are wrong for less than a day at a time, even across restarts.
func TestRuleTime_NeverEarly(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			l := newSteadyLog(t)
			hours := func(n int) time.Duration { return time.Duration(rng.IntN(n*60)) * time.Minute }
			for range 30 {
				l.ahead = 0
				for range 1 + rng.IntN(3) {
					l.run(hours(30))
					l.restart(hours(1 + rng.IntN(200)))
				}
				for wrong := hours(23); wrong > 0; wrong -= 6 * time.Hour {
					l.ahead = hours(10_000)
					l.run(min(wrong, 6*time.Hour))
					if l.late < -time.Minute {
						t.Fatalf("seed %d: streams end %v early", seed, -l.late)
					}
					if rng.IntN(2) == 0 {
						l.restart(hours(3))
					}
				}
			}
			l.ahead = 0
			if l.run(27 * time.Hour); l.late != 0 {
				t.Errorf("seed %d: after a day with the right clock streams end %v late", seed, l.late)
			}
		})
	}
}
