package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/client"
)

// MemberClient returns a client that uses only one address. Call it after Connect.
func (a *App) MemberClient(address string, retryFor time.Duration) (*client.Client, error) {
	return client.New(a.Resolved.WithTLS(client.Config{Nodes: []string{address}, Fixed: true, RetryFor: retryFor, Token: a.Resolved.Token}))
}

// CheckLog returns an error if c's node has a different log ID. From this host, a member's advertised address may reach
// another cluster, for example through a tunnel.
func CheckLog(ctx context.Context, c *client.Client, log string) error {
	if log == "" {
		return errors.New("the cluster has no log yet; see 'cairn cluster status'")
	}
	s, err := c.Cluster(ctx)
	if err == nil && s.Log != log {
		err = fmt.Errorf("a node of another cluster responds at its address, with log %s", s.Log)
	}
	return err
}

// PausedNotice returns a notice if consumer groups and timers are paused after a restore or recovery, and "" otherwise.
func PausedNotice(s *client.Cluster) string {
	if !s.Held {
		return ""
	}
	return "consumer groups and timers are paused until 'cairn resume', because the cluster was restored or recovered\n"
}

// MemberName returns a member's node ID, or its server ID if the node is listed twice.
func MemberName(s *client.Cluster, m client.Member) string {
	for _, other := range s.Members {
		if other.ID == m.ID && other.Server != m.Server {
			return m.Server
		}
	}
	return m.ID
}
