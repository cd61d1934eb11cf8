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

// readyLimit is the timeout for node startup.
const readyLimit = 5 * time.Minute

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

// start starts the stopped nodes, and waits until all nodes are ready and know the leader.
func (c *cluster) start(ctx context.Context) error {
	for _, n := range c.nodes {
		if n.PID() != 0 {
			continue
		}
		if err := n.Start(c.binary, n.Arguments(c.nodes)...); err != nil {
			return fmt.Errorf("%w (make build)", err)
		}
	}
	return local.Await(ctx, readyLimit, c.nodes, func(ctx context.Context) error {
		if err := local.Ready(ctx, c.nodes); err != nil {
			return err
		}
		var status struct{ Leader string }
		if err := getJSON(ctx, c.nodes[0], "/v1/cluster", &status); err != nil {
			return err
		}
		for _, n := range c.nodes {
			if n.Name == status.Leader {
				c.leader = n
				return nil
			}
		}
		return errors.New("there is no leader yet")
	})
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
