package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm/access"
)

// operator returns the verifier for operator tokens, which are derived from the cluster secret. It rereads the secret
// on every call, because it can be rotated at runtime.
func (n *Node) operator() (*access.Operator, error) {
	c := &n.options.Cluster
	secret := c.Secret
	if c.ReadSecret != nil {
		var err error
		secret, err = c.ReadSecret()
		if err != nil {
			return nil, err
		}
	}
	if len(secret) == 0 {
		return access.NewOperator()
	}
	return access.NewOperator(secret)
}

// requireTime is the timeout of one attempt to enable authentication for the cluster.
const requireTime = time.Second

// requireAuth enables token authentication for the whole cluster. It does so only if this node runs with -auth, the
// cluster version supports it, and no member would receive tokens unencrypted over the network.
func (n *Node) requireAuth() error {
	if !n.options.API.Auth || n.machine.Access().Required() || n.machine.ClusterVersion() < event.ClusterVersionAccess {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requireTime)
	defer cancel()
	for _, m := range n.cluster.Status(ctx).Members {
		if m.HTTP != "" && !Private(m.HTTP) {
			n.options.Logger.Warn("the cluster does not require tokens yet: others on the network could read them", "node", m.ID, "http", m.HTTP,
				"hint", "enable TLS on that node, or give the https URL of a proxy as -advertise-http")
			return nil
		}
	}
	c, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err == nil {
		_, err = task.Propose(ctx, n.cluster, c)
	}
	if err != nil {
		return fmt.Errorf("enable authentication for the cluster: %w", err)
	}
	return nil
}

// Private reports whether traffic to the URL is safe from network eavesdropping, because it uses HTTPS, a Unix socket
// or loopback.
func Private(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	if u.Scheme != "http" {
		return true
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// logAccess logs the node's authentication mode if the message differs from before, and returns the message.
func (n *Node) logAccess(before string) (message string) {
	address := n.options.Cluster.HTTP
	level := slog.LevelInfo
	hint := "start with -auth to require tokens"
	requiresTokens := n.machine.AsksCallers(n.options.API.Auth)
	switch {
	case !requiresTokens && n.options.API.Auth:
		message = "open to everyone who can reach it, until all nodes support tokens"
		level = slog.LevelWarn
		hint = "'cairn cluster status' shows the progress of the upgrade"
	case !requiresTokens && Private(address):
		message = "open to every program on this machine: it may read, append and administer"
	case !requiresTokens:
		message = "open to everyone who can reach it, to read, append and administer"
		level = slog.LevelWarn
	case len(n.options.Cluster.Secret) > 0 || n.machine.Access().HasCallers():
		message = "open to clients that have a token"
		hint = "create one with 'cairn token create --secret-file FILE'"
	default:
		message = "closed to all clients: the cluster requires tokens, but none exists"
		level = slog.LevelWarn
		hint = "start with -secret-file, and create one with 'cairn token create'"
	}

	if message != before && n.options.Listener != nil {
		n.options.Logger.Log(context.Background(), level, message, "http", address, "hint", hint)
	}
	return message
}
