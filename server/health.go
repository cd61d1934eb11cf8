package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"cairn/internal/launch"
)

// check asks the running node with the same settings whether it is ready. It is the health check of
// containers, which have no other program.
func check(ctx context.Context, c *Config) error {
	if files := c.Cluster.Certificates; files.Cert != "" {
		// If the files can't be read, the node goes on with what it has read before.
		if pair, err := tls.LoadX509KeyPair(files.Cert, files.Key); err == nil && time.Now().After(pair.Leaf.NotAfter) {
			return fmt.Errorf("the certificate for other nodes has expired at %s; replace the files of -node-cert and -node-key", pair.Leaf.NotAfter.Format(time.RFC3339))
		}
	}
	if path := socketPath(c.HTTP); path != "" {
		return launch.Ready(ctx, "unix", path, c.TLSCert != "")
	}
	return launch.Ready(ctx, "tcp", c.HTTP, c.TLSCert != "")
}
