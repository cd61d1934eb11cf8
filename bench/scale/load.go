package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

const (
	loadClients    = 8
	measuredEvents = 500_000
)

// measureAppends continues the load, including the work of the projections and of expiry. The first part only warms the caches.
func (b *bench) measureAppends(ctx context.Context) ([]line, error) {
	events := min(measuredEvents, b.s.steps[b.step]/5)
	if _, err := b.extend(ctx, b.loaded()+events/2); err != nil {
		return nil, err
	}
	begun := time.Now()
	used := b.cpuTime()
	took, err := b.extend(ctx, b.loaded()+events)
	rate := float64(events) / time.Since(begun).Seconds()
	perEvent := (b.cpuTime() - used).Seconds() / float64(events)
	return []line{
		{"appends, 8 clients × 100 events", fmt.Sprintf("%s events/s; %s", measure.Count(rate), took)},
		{"the leader's CPU time per such event", fmt.Sprintf("%.1f µs", perEvent*1e6)},
	}, err
}

// load appends until the log has the given number of events, and returns the latencies.
func (b *bench) load(ctx context.Context, events int) (*measure.Histogram, error) {
	var nextBatch atomic.Int64
	nextBatch.Store(int64(b.batches))
	latencies := make([]measure.Histogram, loadClients)
	err := crew(ctx, loadClients, b.c.leader, func(i int, c *measure.Conn) error {
		var body []byte
		for {
			n := int(nextBatch.Add(1)) - 1
			if n >= events/batchEvents {
				return nil
			}
			body = b.g.batch(body, n)
			sent := time.Now()
			if err := post(c, body); err != nil {
				return err
			}
			latencies[i].Add(time.Since(sent))
		}
	})

	if err == nil {
		b.batches = events / batchEvents
	}
	return merged(latencies), err
}

// Single-event appends continue at a steady rate while a projection is built, and while a node is replaced.
const (
	singleRate    = 500 // per second
	singleClients = 32
)

// besideAppends calls do while clients append single events, and returns the latencies of those appends.
func (b *bench) besideAppends(ctx context.Context, do func() error) (*measure.Histogram, error) {
	leader := b.c.leader
	latencies := make([]measure.Histogram, singleClients)
	stop := make(chan struct{})
	failed := make(chan error, 1)
	go func() { // ends soon after stop is closed
		failed <- crew(ctx, singleClients, leader, func(i int, c *measure.Conn) error {
			turns := time.NewTicker(singleClients * time.Second / singleRate)
			defer turns.Stop()
			for {
				select {
				case <-stop:
					return nil
				case <-turns.C:
				}
				sent := time.Now()
				if err := post(c, b.g.single()); err != nil {
					return err
				}
				latencies[i].Add(time.Since(sent))
			}
		})
	}()

	err := do()
	close(stop)
	appendErr := <-failed
	return merged(latencies), cmp.Or(err, appendErr)
}

func merged(parts []measure.Histogram) *measure.Histogram {
	all := &measure.Histogram{}
	for i := range parts {
		all.Merge(&parts[i])
	}
	return all
}

// post sends an append, retrying for up to a minute while the node is overloaded. Such a rejection writes nothing.
func post(c *measure.Conn, body []byte) error {
	for begun := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		r, err := c.Send("POST", "/v1/append", body)
		switch {
		case err != nil:
			return err
		case (r.Status == 201 || r.Status == 200) && bytes.Contains(r.Body, []byte(`"last_position":`)):
			return nil
		case r.Status != 503 || time.Since(begun) > time.Minute:
			return unexpected("an append", r)
		}
	}
}

// crew runs a number of clients, each with its own connection, until all have returned. The first error closes the connections
// of the others, and is returned.
func crew(ctx context.Context, clients int, n *local.Node, run func(i int, c *measure.Conn) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var work sync.WaitGroup
	for i := range clients {
		work.Go(func() {
			c, err := measure.Dial(ctx, measure.At(n.Client))
			if err != nil {
				cancel(err)
				return
			}
			defer c.Close()
			if err := run(i, c); err != nil {
				cancel(err)
			}
		})
	}
	work.Wait()
	return context.Cause(ctx)
}
