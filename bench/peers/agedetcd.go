package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
)

const etcdName = "etcd"

// agedEtcd is three members of etcd with one key per event. Its callers run in this process, so that Cairn's own
// module does not depend on etcd's client.
type agedEtcd struct{ *agedCluster }

func etcdKey(stream string, version int) string { return fmt.Sprintf("%s/%019d", stream, version) }

func startEtcd(ctx context.Context, s *settings, c *agedCluster) (err error) {
	e := &agedEtcd{c}
	c.server = e
	binary := filepath.Join(c.bin, "etcd")
	if c.version, err = versionOf(ctx, binary); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if err := n.Start(binary, etcdArguments(n, c.nodes, c.distant)...); err != nil {
			return err
		}
	}
	if err := e.ready(ctx); err != nil {
		return err
	}
	return e.fill(ctx, s.streams)
}

func (e *agedEtcd) fill(ctx context.Context, streams int) error {
	c, err := dialEtcd(e.nodes[0].Client)
	if err != nil {
		return err
	}
	defer c.Close()
	var writers errgroup.Group
	writers.SetLimit(8)
	carts := newCarts()
	for version := 1; version <= cartEvents; version++ {
		for batch := range carts.pass(streams, version) {
			for part := range slices.Chunk(batch, 100) { // etcd limits a transaction to 128 operations
				var puts []clientv3.Op
				for _, added := range part {
					puts = append(puts, clientv3.OpPut(etcdKey(added.stream, version), string(added.data)))
				}
				writers.Go(func() error {
					_, err := c.Txn(ctx).Then(puts...).Commit()
					return err
				})
			}
		}
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	status, err := c.Status(ctx, c.Endpoints()[0])
	if err != nil {
		return err
	}
	e.eventBytes = status.DbSizeInUse
	return nil
}

func (e *agedEtcd) ready(ctx context.Context) error {
	return local.Await(ctx, startLimit, e.nodes, func(ctx context.Context) error {
		_, err := etcdLeader(ctx, e.nodes)
		return err
	})
}

func (e *agedEtcd) direct(ctx context.Context, j *job, o *order) ([]*local.Node, error) {
	leader, err := etcdLeader(ctx, e.nodes)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(e.nodes, func(n *local.Node) bool { return n.Client == leader })
	nodes := slices.Concat(e.nodes[i:], e.nodes[:i])
	o.Nodes = []string{leader}
	if j.elsewhere {
		o.Nodes = []string{nodes[1].Client}
	}
	return nodes, nil
}

func (e *agedEtcd) can(j *job) bool { return j.zones && !j.onlyCairn() }

func (e *agedEtcd) stop() { local.End(syscall.SIGKILL, e.nodes...) }

// run does what runCaller does for the other stores. The callers' processor time includes that of the delayed links.
func (e *agedEtcd) run(ctx context.Context, o *order, nodes []*local.Node) (got outcome, used cpu, err error) {
	c, err := dialEtcd(o.Nodes[0])
	if err != nil {
		return got, used, err
	}
	defer c.Close()
	if _, err := loadEtcd(ctx, c, o, o.Warmup); err != nil {
		return got, used, err
	}
	before, err := usedBy(nodes, os.Getpid())
	if err != nil {
		return got, used, err
	}
	if got.Took, err = loadEtcd(ctx, c, o, o.Seconds); err != nil {
		return got, used, err
	}
	after, err := usedBy(nodes, os.Getpid())
	return got, after.since(before), err
}

// loadEtcd makes the calls of an order for some seconds, and returns their latencies in microseconds.
func loadEtcd(ctx context.Context, c *clientv3.Client, o *order, seconds float64) ([]int64, error) {
	begin := time.Now()
	end := begin.Add(time.Duration(seconds * float64(time.Second)))
	if o.Rate > 0 {
		return measure.Arrivals(ctx, o.Rate, begin, end, func(ctx context.Context) error { return callEtcd(ctx, c, o) })
	}
	var mu sync.Mutex
	var latencies []int64
	var callers errgroup.Group
	for range o.Callers {
		callers.Go(func() error {
			for {
				sent := time.Now()
				if err := callEtcd(ctx, c, o); err != nil || time.Now().After(end) {
					return err
				}
				mu.Lock()
				latencies = append(latencies, time.Since(sent).Microseconds())
				mu.Unlock()
			}
		})
	}
	err := callers.Wait()
	return latencies, err
}

// callEtcd does an order's work once. A decision reads locally, because its transaction detects a stale version. etcd
// has no session reads, so a plain local read stands in for them.
func callEtcd(ctx context.Context, c *clientv3.Client, o *order) error {
	stream := fmt.Sprintf("cart-%d", o.First+rand.N(o.Streams))
	if o.Work == "append" {
		_, err := c.Put(ctx, etcdKey(stream, rand.Int()), string(payload))
		return err
	}
	options := []clientv3.OpOption{clientv3.WithPrefix()}
	if o.Session || o.Work == "decide" {
		options = append(options, clientv3.WithSerializable())
	}
	for {
		loaded, err := c.Get(ctx, stream+"/", options...)
		switch {
		case err != nil:
			return err
		case len(loaded.Kvs) < o.Events:
			return fmt.Errorf("%s has %d events instead of at least %d", stream, len(loaded.Kvs), o.Events)
		case o.Work == "load":
			return nil
		}
		key := etcdKey(stream, len(loaded.Kvs)+1)
		isNew := clientv3.Compare(clientv3.Version(key), "=", 0)
		committed, err := c.Txn(ctx).If(isNew).Then(clientv3.OpPut(key, string(payload))).Commit()
		if err != nil || committed.Succeeded {
			return err
		}
	}
}
