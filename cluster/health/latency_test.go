package health

import (
	"context"
	"strings"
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
