package health

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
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
	var trips roundTrips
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
		if got, want := e.lags("a") != "", outages > 2; got != want {
			t.Errorf("after %d outages, the node lags: got %t, want %t", outages, got, want)
		}
	}
}
