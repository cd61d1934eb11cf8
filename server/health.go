package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"cairn/internal/launch"
)

// check implements -check: it asks the running node with the same settings whether it is ready. Container images use it
// as their health check, because they contain no other tool.
func check(ctx context.Context, c *Config) error {
	if files := c.Cluster.Certificates; files.Cert != "" {
		// Ignore unreadable files, because the running node keeps using the previously loaded certificate.
		if pair, err := tls.LoadX509KeyPair(files.Cert, files.Key); err == nil && time.Now().After(pair.Leaf.NotAfter) {
			return fmt.Errorf("the certificate for other nodes has expired at %s; replace the files of -node-cert and -node-key", pair.Leaf.NotAfter.Format(time.RFC3339))
		}
	}
	if path := socketPath(c.HTTP); path != "" {
		return launch.Ready(ctx, "unix", path, c.TLSCert != "")
	}
	return launch.Ready(ctx, "tcp", c.HTTP, c.TLSCert != "")
}
