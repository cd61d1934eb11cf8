package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/client"
	"cairn/internal/parallel"
)

// memberTimeout is how long a backup waits for a member to respond before skipping it.
const memberTimeout = 2 * time.Second

// memberClient returns a client that uses only one address.
func (a *app) memberClient(t *target, address string, retryFor time.Duration) (*client.Client, error) {
	return client.New(t.withTLS(client.Config{Nodes: []string{address}, Fixed: true, RetryFor: retryFor, Token: t.token}))
}

// checkLog returns an error if c's node has a different log ID. From this host, a member's advertised address may reach
// another cluster, for example through a tunnel.
func checkLog(ctx context.Context, c *client.Client, log string) error {
	s, err := c.Cluster(ctx)
	if err == nil && s.Log != log {
		err = fmt.Errorf("a node of another cluster responds at its address, with log %s", s.Log)
	}
	return err
}

// reachable returns the advertised addresses of the live members that respond. The leader is last, because it is the
// busiest.
func (a *app) reachable(ctx context.Context, t *target, cluster *client.Cluster) (addresses []string) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	responds := parallel.Map(cluster.Members, func(m client.Member) bool {
		if !m.Alive || m.HTTP == "" {
			return false
		}
		c, err := a.memberClient(t, m.HTTP, -1)
		if err != nil {
			return false
		}
		defer c.Close()
		return checkLog(ctx, c, cluster.Log) == nil
	})
	for i, m := range cluster.Members {
		if responds[i] && m.ID != cluster.Leader {
			addresses = append(addresses, m.HTTP)
		}
	}
	if i := slices.IndexFunc(cluster.Members, func(m client.Member) bool { return m.ID == cluster.Leader }); i >= 0 && responds[i] {
		addresses = append(addresses, cluster.Members[i].HTTP)
	}
	return addresses
}
