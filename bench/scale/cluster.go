package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// readyLimit is the timeout for the start of a server that has nothing to copy.
const readyLimit = 5 * time.Minute

// startPoll is short enough to time a restart, and long enough not to slow down a node that copies the log.
const startPoll = 50 * time.Millisecond

// cluster is the nodes under measurement.
type cluster struct {
	binary string
	nodes  []*local.Node
	leader *local.Node // as of the last start; the benchmark causes no other elections
}

func newCluster(s *settings) (*cluster, error) {
	c := &cluster{binary: s.binary}
	for i := range s.nodes {
		n, err := local.NewNode(fmt.Sprintf("node-%d", i+1), s.data, s.out)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// start starts the stopped nodes, and waits until all nodes are ready voters. A single node begins a new log if it has none. With
// several nodes, one must have the log, and the empty ones copy it.
func (c *cluster) start(ctx context.Context) error {
	expect := 0
	if len(c.nodes) == 1 {
		expect = 1
	}
	for _, n := range c.nodes {
		if n.PID() != 0 {
			continue
		}
		if err := n.Start(c.binary, n.Joining(expect, c.nodes...)...); err != nil {
			return fmt.Errorf("%w (make build)", err)
		}
	}
	return local.Await(ctx, settleLimit, c.nodes, func(ctx context.Context) error {
		if err := c.checkFormed(ctx); err != nil {
			return errors.Join(err, measure.Sleep(ctx, startPoll))
		}
		return nil
	})
}

// checkFormed returns an error unless the voters are exactly the cluster's nodes, and all are ready. It records the leader.
func (c *cluster) checkFormed(ctx context.Context) error {
	if err := local.Ready(ctx, c.nodes); err != nil {
		return err
	}
	var status struct {
		Leader  string
		Members []struct{ ID, Role string }
	}
	if err := getJSON(ctx, c.nodes[0], "/v1/cluster", &status); err != nil {
		return err
	}
	if len(status.Members) != len(c.nodes) {
		return fmt.Errorf("the cluster has %d members instead of %d", len(status.Members), len(c.nodes))
	}
	for _, m := range status.Members {
		if m.Role == "non-voter" {
			return fmt.Errorf("%s is not a voter yet", m.ID)
		}
	}
	leader := slices.IndexFunc(c.nodes, func(n *local.Node) bool { return n.Name == status.Leader })
	if leader < 0 {
		return errors.New("there is no leader yet")
	}
	c.leader = c.nodes[leader]
	return nil
}

// follower returns a node other than the leader, or nil if there is none.
func (c *cluster) follower() *local.Node {
	for _, n := range c.nodes {
		if n != c.leader {
			return n
		}
	}
	return nil
}

// request sends a request on a new connection. Any status that is not listed is an error.
func request(ctx context.Context, n *local.Node, method, path string, body []byte, statuses ...int) (measure.Response, error) {
	c, err := measure.Dial(ctx, measure.At(n.Client))
	if err != nil {
		return measure.Response{}, err
	}
	defer c.Close()
	r, err := c.Send(method, path, body)
	if err == nil && !slices.Contains(statuses, r.Status) {
		err = unexpected(path, r)
	}
	return r, err
}

func getJSON(ctx context.Context, n *local.Node, path string, to any) error {
	r, err := request(ctx, n, "GET", path, nil, 200)
	if err == nil {
		err = json.Unmarshal(r.Body, to)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func unexpected(of string, r measure.Response) error {
	return fmt.Errorf("the response to %s: status %d, %.300q", of, r.Status, r.Body)
}
