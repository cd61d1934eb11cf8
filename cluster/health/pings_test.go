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

// Repeated outages must stand out although real timers add a millisecond or two to the pings of every link.
func TestLags_FlappingAmidNoise(t *testing.T) {
	const noise = 2 * time.Millisecond
	var trips window
	for outages := 1; outages <= 4; outages++ {
		for range 15 {
			trips.add(noise)
		}
		trips.add(850 * time.Millisecond)
		e := Evidence{voters: []string{"a", "b", "c"}, reports: map[string]report{
			"a": {Delays: map[string]time.Duration{"b": trips.mean(), "c": trips.mean()}},
			"b": {Delays: map[string]time.Duration{"c": noise}},
			"c": {Delays: map[string]time.Duration{"b": noise}},
		}}
		for id, r := range e.reports {
			r.Trips = r.Delays // the nodes are next to each other
			e.reports[id] = r
		}
		if got, want := e.lagSymptom("a", 0) != "", outages > 2; got != want {
			t.Errorf("after %d outages, the node lags: got %t, want %t", outages, got, want)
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
