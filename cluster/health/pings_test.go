package health

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/sample"
)

func delay(milliseconds time.Duration) func(int) error {
	return func(int) error {
		time.Sleep(milliseconds * time.Millisecond)
		return nil
	}
}

// busyA adds to a scenario that server "a" uses a whole core.
func busyA(s scenario) scenario {
	return func(c *Config, active func() bool) {
		s(c, active)
		if begun := time.Now(); c.Server == "a" {
			c.CPU = func() time.Duration { return time.Since(begun) }
		}
	}
}

// slowLinks delays the calls between pairs of servers, such as "ab ac".
func slowLinks(pairs string, milliseconds time.Duration) scenario {
	return func(c *Config, active func() bool) {
		call := c.Call
		c.Call = func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) {
			if active() && strings.Contains(pairs, min(c.Server, string(to.ID))+max(c.Server, string(to.ID))) {
				time.Sleep(milliseconds * time.Millisecond)
			}
			return call(ctx, to, body)
		}
	}
}

// pingedLink holds the pings from one end of a link.
type pingedLink struct {
	distance       time.Duration
	delays, totals window
}

// ping records count pings that each took extra beyond the distance.
func (l *pingedLink) ping(count int, extra time.Duration) {
	for range count {
		l.delays.add(extra - l.distance)
		l.totals.add(extra + l.distance)
	}
}

// lagsOver reports whether voter "a" lags behind "b" and "c", given the pings that each has sent to each other.
func lagsOver(link func(from, to string) *pingedLink) bool {
	e := Evidence{voters: []string{"a", "b", "c"}, reports: map[string]report{}}
	for _, from := range e.voters {
		r := report{Delays: map[string]time.Duration{}, Trips: map[string]time.Duration{}}
		for _, to := range without(e.voters, from) {
			l := link(from, to)
			r.Delays[to], r.Trips[to] = l.delays.mean(), l.totals.mean()
		}
		e.reports[from] = r
	}
	return e.lagSymptom("a", 0) != ""
}

// The third outage must stand out at any distance, although real timers add a millisecond or two to the pings of every link.
func TestLags_Flapping(t *testing.T) {
	const noise = 2 * time.Millisecond
	for _, distance := range []time.Duration{0, 60 * time.Millisecond} {
		steady := pingedLink{distance: distance}
		steady.ping(delayWindow, noise)
		flapping := steady
		for outages := 1; outages <= 4; outages++ {
			flapping.ping(15, noise)
			flapping.ping(1, 850*time.Millisecond)
			got := lagsOver(func(from, to string) *pingedLink {
				if from == "a" || to == "a" {
					return &flapping
				}
				return &steady
			})
			if want := outages > 2; got != want {
				t.Errorf("at a distance of %s, after %d outages, the node lags: got %t, want %t", distance, outages, got, want)
			}
		}
	}
}

// When all links lose a few packets, one end of a link often loses several pings by chance. Both ends rarely do.
func TestLags_LossAtOneEnd(t *testing.T) {
	for _, distance := range []time.Duration{time.Millisecond, 60 * time.Millisecond} {
		lossy := func(lost int) *pingedLink {
			l := pingedLink{distance: distance}
			l.ping(delayWindow-lost, 0)
			l.ping(lost, distance+200*time.Millisecond) // TCP's retransmission timeout
			return &l
		}
		for lostByPeers, want := range map[int]bool{1: false, 4: true} {
			got := lagsOver(func(from, to string) *pingedLink {
				switch {
				case from == "a":
					return lossy(4)
				case to == "a":
					return lossy(lostByPeers)
				}
				return lossy(0)
			})
			if got != want {
				t.Errorf("at a distance of %s, if its peers lost %d pings, the node lags: got %t, want %t", distance, lostByPeers, got, want)
			}
		}
	}
}

// A link's round trip can grow for good, for example after a route change. That is distance, whatever the link was before.
func TestMonitor_LastingDelayBecomesDistance(t *testing.T) {
	sample.Long(t)
	always := func() bool { return true }
	for name, c := range map[string]struct {
		scenario
		lagsUntil, healthyFrom float64
	}{
		"one node moves away": {slowLinks("ab ac", 100), 35, 90},
		"all nodes move away": {slowLinks("ab ac bc", 100), 0, 0},
		"links become as slow as the third": {func(c *Config, active func() bool) {
			slowLinks("bc", 100)(c, always)
			slowLinks("ab ac", 100)(c, active)
		}, 0, 0},
		"links become much slower than the third": {func(c *Config, active func() bool) {
			slowLinks("ab ac bc", 20)(c, always)
			slowLinks("ab ac", 120)(c, active)
		}, 35, 90},
		"throttling remains a fault": {callsOfA(func(int) error {
			time.Sleep(96*time.Millisecond - time.Duration(time.Now().UnixNano())%(100*time.Millisecond))
			return nil
		}), 135, 147},
		"a delay beyond any distance remains a fault": {slowLinks("ab ac", 700), 135, 148},
		"heavy loss between distant nodes": {func(c *Config, active func() bool) {
			slowLinks("ab ac bc", 30)(c, always)
			var calls atomic.Int64
			slowLinks("ab ac", 230)(c, func() bool { return active() && calls.Add(1)%5 < 3 })
		}, 135, 148},
	} {
		t.Run(name, func(t *testing.T) {
			watchFor(t, 150, c.scenario, func(second float64, d *Diagnosis) {
				got := summary(d.Problems())
				if second >= c.healthyFrom && (got != "" || d.Impairment != "") {
					t.Fatalf("second %.1f: %s reports %q and impairment %q, want nothing", second, d.self, got, d.Impairment)
				} else if second > 20 && second < c.lagsUntil && got != "slow-node:a" {
					t.Fatalf("second %.1f: %s reports %q, want a slow node", second, d.self, got)
				}
			})
		})
	}
}
