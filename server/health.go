package server

import (
	"context"

	"cairn/internal/launch"
)

// check asks the running node with the same settings whether it is ready. It is the health check of
// containers, which have no other program.
func check(ctx context.Context, c *Config) error {
	if path := socketPath(c.HTTP); path != "" {
		return launch.Ready(ctx, "unix", path, c.TLSCert != "")
	}
	return launch.Ready(ctx, "tcp", c.HTTP, c.TLSCert != "")
}
