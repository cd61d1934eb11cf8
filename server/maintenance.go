package server

import (
	"context"
	"log/slog"

	"cairn/server/node"
)

// idle implements -maintenance. The image has no shell, so only the node's process can keep its container alive while an
// operator runs offline commands in it. idle passes liveness probes until ctx is done, and opens neither the data
// directory nor the ports for peers.
func idle(ctx context.Context, c *Config, logger *slog.Logger) error {
	secure, err := secureHTTP(c, logger)
	if err != nil {
		return err
	}
	listener, err := listenHTTP(c.HTTP)
	if err != nil {
		return listenError(c, "http", c.HTTP, err)
	}
	logger.Warn("maintenance mode: the node is stopped", "hint", "run offline commands now, then restart without "+c.from("maintenance"))
	return node.ServeMaintenance(ctx, listener, secure, logger)
}
