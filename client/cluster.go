package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

const (
	// discoverLimit is the timeout for fetching the cluster status from one node. If a node has not responded after
	// discoverNext, the client also queries the next one.
	discoverLimit = 2 * time.Second
	discoverNext  = 200 * time.Millisecond
	// changeLimit is the timeout for a change to the cluster's configuration. It exceeds the server's own limit of 30
	// seconds.
	changeLimit = 35 * time.Second
)

// Cluster returns the cluster status as seen by the first node that responds.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	named := c.nodes.leadersNamed.Load()
	a, err := c.do(ctx, &call{target: "/v1/cluster"})
	if err != nil {
		return Cluster{}, err
	}
	return c.decodeCluster(a, named)
}

// decodeCluster decodes the cluster status and updates the client's record of the members and the leader.
func (c *Client) decodeCluster(a *response, leadersNamed uint64) (Cluster, error) {
	var s Cluster
	if err := a.decode(&s); err != nil {
		return Cluster{}, err
	}
	if c.cfg.Fixed {
		return s, nil
	}
	if s.Log != "" { // the header lacks the ID if the log was created during the request
		c.history.move("", s.Log)
	}
	var members []string
	for _, m := range s.Members {
		if base, err := nodeURL(m.HTTP); err == nil && !slices.Contains(members, base) {
			members = append(members, base)
		}
	}
	leader, _ := nodeURL(s.LeaderHTTP())
	c.nodes.learn(members, leader, leadersNamed)
	c.probe() // appends on a shared connection never probe, so they would otherwise not return to a recovered leader
	return s, nil
}

// Discover queries each known node once, until one returns the cluster status. It fails within seconds if no node
// responds, which makes it a quick connectivity check. Other methods do not require a prior call to Discover.
func (c *Client) Discover(ctx context.Context) (Cluster, error) {
	type reply struct {
		cluster Cluster
		err     error
	}
	nodes := c.nodes.all()
	replies := make(chan reply, len(nodes))
	ctx, cancel := context.WithCancel(ctx)
	var asked sync.WaitGroup
	defer asked.Wait()
	defer cancel()
	timer := time.NewTimer(discoverNext)
	defer timer.Stop()
	var errs []error
	for next := 0; len(errs) < len(nodes); {
		if next < len(nodes) {
			node := nodes[next]
			next++
			asked.Go(func() {
				s, err := c.askNode(ctx, node)
				replies <- reply{s, err}
			})
			timer.Reset(discoverNext)
		}
		select {
		case r := <-replies:
			if r.err == nil {
				return r.cluster, nil
			}
			errs = append(errs, r.err)
		case <-timer.C:
		}
	}
	return Cluster{}, &UnavailableError{Nodes: nodes, Attempts: len(errs), Err: errors.Join(errs...)}
}

// askNode fetches the cluster status from one node and records whether the node is usable.
func (c *Client) askNode(ctx context.Context, node string) (Cluster, error) {
	named := c.nodes.leadersNamed.Load()
	a, err := c.attempt(ctx, node, &call{target: "/v1/cluster", limit: min(c.cfg.AttemptTimeout, discoverLimit)})
	if err != nil {
		if ctx.Err() == nil {
			c.nodes.failed(node)
		}
		return Cluster{}, err
	}
	s, err := c.decodeCluster(a, named)
	if err == nil && s.Leader == "" && len(s.Members) > 1 {
		c.nodes.failed(node) // a node that is cut off from the others still returns its status, but stalls requests
	} else {
		c.nodes.answered(node, "", c.cfg.Fixed)
	}
	return s, err
}

// probe checks in the background whether a failed node has recovered, if the cooldown of any such node has expired.
func (c *Client) probe() {
	node := c.nodes.toProbe()
	if node == "" {
		return
	}
	c.probes.Go(func() {
		_, _ = c.askNode(c.open, node) // askNode records the result in c.nodes
	})
}

// learnIfDue refreshes the member list if it is stale. Only one caller refreshes it, while the others continue with the
// cached list. Errors are ignored, because the caller's own request will report an unreachable cluster.
func (c *Client) learnIfDue(ctx context.Context) {
	if c.cfg.Fixed || !c.learning.TryLock() {
		return
	}
	defer c.learning.Unlock()
	if c.nodes.due() {
		if _, err := c.Discover(ctx); err != nil {
			c.nodes.learnSoon()
		}
	}
}

// Transfer transfers Raft leadership to the member with the ID to. If to is empty, the cluster chooses a member. See
// [Client.Resize] for error handling.
func (c *Client) Transfer(ctx context.Context, to string) error {
	form := map[string]string{}
	if to != "" {
		form["to"] = to
	}
	_, err := c.administer(ctx, &call{method: http.MethodPost, target: "/v1/cluster/transfer", form: form})
	return err
}

// Remove permanently removes a member from the cluster. It is [Client.RemoveServer] without the server ID in the
// result.
func (c *Client) Remove(ctx context.Context, id string) error {
	_, err := c.RemoveServer(ctx, id)
	return err
}

// RemoveServer permanently removes a member from the cluster and returns its server ID. name is a node ID or a server
// ID. A node that rejoins with an empty disk gets a new server ID; its node ID then selects the old, dead server. Once a server
// has been removed, only the server ID removes a successor. See [Client.Resize] for error handling.
func (c *Client) RemoveServer(ctx context.Context, name string) (server string, err error) {
	a, err := c.administer(ctx, &call{method: http.MethodDelete, target: "/v1/cluster/members/" + url.PathEscape(name)})
	if err != nil {
		return "", err
	}
	return cmp.Or(a.header.Get("Cairn-Server"), name), nil
}

// Resize sets the number of voters. Additional nodes are non-voters, one of which is promoted when a voter dies.
//
// Changes to the cluster, including this one, are not retried if an attempt may have succeeded. The error then reports
// an unknown outcome; check [Client.Cluster] before you try again.
func (c *Client) Resize(ctx context.Context, size int) error {
	_, err := c.administer(ctx, &call{method: http.MethodPut, target: "/v1/cluster/size", form: map[string]int{"size": size}})
	return err
}

// Upgrade activates the highest cluster version that all nodes support. The cluster also does this automatically some
// time after the last node is upgraded. Afterwards, nodes can no longer be downgraded.
func (c *Client) Upgrade(ctx context.Context) error {
	_, err := c.administer(ctx, upgradeCall("{}"))
	return err
}

// HoldUpgrade pins the current cluster version until [Client.Upgrade] is called. Nodes running an older release reject
// the request, so HoldUpgrade tries each node until one accepts it.
func (c *Client) HoldUpgrade(ctx context.Context) error {
	var refused, failed error // a rejection is more informative than a connection error, so it takes precedence
	for _, node := range c.nodes.all() {
		r := upgradeCall(`{"hold":true}`)
		r.log = c.history.newest()
		_, err := c.attempt(ctx, node, r)
		switch {
		case err == nil:
			return nil
		case errors.As(err, new(*Problem)):
			refused = err
		default:
			failed = err
		}
	}
	return cmp.Or(refused, failed, errors.New("no node is known"))
}

func upgradeCall(body string) *call {
	return &call{method: http.MethodPost, target: "/v1/cluster/upgrade", body: []byte(body), limit: changeLimit}
}

// administer sends a change to the cluster's configuration. It does not retry an attempt that may have succeeded.
func (c *Client) administer(ctx context.Context, r *call) (*response, error) {
	r.leader = true
	r.write = true
	r.once = true
	r.limit = changeLimit
	a, err := c.do(ctx, r)
	return a, explainUnknown(err, "the cluster changed")
}

// Ready returns nil if at least one node is ready to serve requests.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.do(ctx, &call{target: "/readyz"})
	return err
}
