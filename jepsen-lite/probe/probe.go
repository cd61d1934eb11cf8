// Package probe records whether the nodes of a cluster serve requests and report problems during a lasting fault. The
// liveness checker judges the recorded episodes.
package probe

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

const (
	workloadName = "probe" // in the history

	probeEvery = time.Second
	paceTime   = 2500 * time.Millisecond // longer than the period of any fault
	// failover is how long a client with default settings may take to find a node that serves. It allows for one attempt
	// that times out.
	failover = 5 * time.Second
)

// Observe probes every node until ctx is done, and records the episode. It sends no appends or reads during the initial idle
// period, so that the cluster has to detect a fault without traffic. Calls must not overlap.
func Observe(ctx context.Context, r *workload.Run, episode history.Episode, idle time.Duration) error {
	roaming, err := roamingClient(r)
	if err != nil {
		return err
	}
	defer roaming.Close()
	web := &http.Client{Transport: &http.Transport{DialContext: r.Options().Dial, DisableCompression: true}, Timeout: failover}
	defer web.CloseIdleConnections()

	var mu sync.Mutex // guards episode
	var probers sync.WaitGroup
	repeat := func(after time.Duration, step func(*workload.Actor, context.Context)) {
		a := r.NewActor(workloadName)
		probers.Go(func() {
			if sleep.For(ctx, after) == nil {
				a.Run(ctx, probeEvery, step)
			}
		})
	}
	probe := func(c *client.Client, node string) {
		repeat(idle, func(a *workload.Actor, ctx context.Context) {
			p := probeOnce(ctx, r, a, c, node)
			mu.Lock()
			defer mu.Unlock()
			episode.Probes = append(episode.Probes, p)
		})
	}
	probe(roaming, history.AnyNode)
	if episode.Normal != (history.Pace{}) {
		writer := r.NewActor(workloadName)
		probers.Go(func() {
			if sleep.For(ctx, episode.Expect.Grace()) == nil {
				episode.Writer = pace(ctx, r, writer, roaming, paceTime)
			}
		})
	}
	for i, n := range r.Options().Nodes {
		probe(r.Client(i), n.Name)
		repeat(0, func(_ *workload.Actor, ctx context.Context) {
			s := history.Status{Node: n.Name, At: r.Options().Recorder.Now()}
			if err := status(ctx, n, web, &s); err != nil {
				s.Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			episode.Statuses = append(episode.Statuses, s)
		})
	}
	probers.Wait()
	r.Options().Recorder.Episode(episode)
	return nil
}

// roamingClient returns a client that has default settings and discovers the other nodes, as that of an application does.
func roamingClient(r *workload.Run) (*client.Client, error) {
	var urls []string
	for _, n := range r.Options().Nodes {
		urls = append(urls, n.URL)
	}
	return r.Options().Dial.Configured(client.Config{Nodes: urls, Token: r.Options().Nodes[0].Token})
}

// Pace measures the rate of one writer for a second. It must not overlap with Observe.
func Pace(ctx context.Context, r *workload.Run) (history.Pace, error) {
	c, err := roamingClient(r)
	if err != nil {
		return history.Pace{}, err
	}
	defer c.Close()
	return pace(ctx, r, r.NewActor(workloadName), c, time.Second), nil
}

// pace appends sequentially for the given time.
func pace(ctx context.Context, r *workload.Run, a *workload.Actor, c *client.Client, length time.Duration) history.Pace {
	p := history.Pace{Start: r.Options().Recorder.Now()}
	for p.End = p.Start; p.End < p.Start+length && ctx.Err() == nil; {
		op := appendProbe(ctx, r, a, c, history.AnyNode, 10)
		p.End = op.End
		if op.Outcome == history.OK {
			p.Appends++
		}
	}
	return p
}

// appendProbe appends one event of the given size to the actor's own stream.
func appendProbe(ctx context.Context, r *workload.Run, a *workload.Actor, c *client.Client, node string, size int) history.Op {
	stream := a.Name("probe-%d", a.Number())
	e := a.Event(stream, "Noted", 0, size)
	_, op := a.AppendWith(ctx, c, node, event.Append{Events: []event.Event{e}})
	if node == history.AnyNode && op.Append.Duplicate {
		r.Options().Recorder.Op(op.EarlierAttempt())
	}
	return op
}

// probeOnce checks whether a node is ready and whether it serves. The safety checkers also see its appends.
func probeOnce(ctx context.Context, r *workload.Run, a *workload.Actor, c *client.Client, node string) history.Probe {
	ctx, cancel := context.WithTimeout(ctx, failover)
	defer cancel()
	p := history.Probe{Node: node, At: r.Options().Recorder.Now(), Ready: true}
	if node != history.AnyNode {
		if err := c.Ready(ctx); err != nil {
			p.Ready, p.Unready = false, err.Error()
		}
	}
	stream := a.Name("probe-%d", a.Number())
	for _, size := range []int{10, 20_000} {
		op := appendProbe(ctx, r, a, c, node, size)
		p.Slowest = max(p.Slowest, op.End-op.Start)
		if op.Outcome != history.OK {
			p.Failed = fmt.Sprintf("append of %d bytes: %s", size, op.Detail)
			return p
		}
	}
	began := time.Now()
	if _, err := c.ReadStream(ctx, stream, client.ReadOptions{Limit: 1}); err != nil {
		p.Failed = "read: " + err.Error()
	}
	p.Slowest = max(p.Slowest, time.Since(began))
	return p
}

// alerting matches a sample that counts a problem. The alert CairnDegraded fires for every kind but no-leader.
var alerting = regexp.MustCompile(`\ncairn_cluster_problems\{.*\} [1-9]`)

// status fills s from the node's cluster status and metrics.
func status(ctx context.Context, n workload.Node, web *http.Client, s *history.Status) error {
	cluster, err := n.Cluster(ctx, web)
	if err != nil {
		return err
	}
	s.Leader = cluster.Leader
	s.Term = cluster.Term
	s.Survives = cluster.Survives
	for _, p := range cluster.Problems {
		if p.Kind == "leader-critical" { // names the node on which the cluster depends, not a faulty one
			continue
		}
		for _, id := range p.Nodes {
			name, _, _ := strings.Cut(id, "-") // the replacement of n1 has the ID n1-2
			s.Suspects = append(s.Suspects, name)
		}
	}
	body, err := n.Get(ctx, web, "/metrics")
	s.Alert = slices.ContainsFunc(alerting.FindAllString(string(body), -1), func(sample string) bool {
		return !strings.Contains(sample, "no-leader")
	})
	return err
}
