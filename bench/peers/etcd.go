package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"cairn/bench/local"
)

// etcd stores each event under a new key, below that of its stream.
func etcd() *contender {
	arguments := func(n *local.Node, all []*local.Node) ([]string, error) { return etcdArguments(n, all, nil), nil }
	return &contender{name: etcdName, server: "etcd", arguments: arguments, open: openEtcd}
}

// etcdArguments returns the flags of a member. distant is as in agedCluster, or nil.
func etcdArguments(n *local.Node, all []*local.Node, distant map[string]string) []string {
	advertised := func(n *local.Node) string { return "http://" + cmp.Or(distant[n.Peer], n.Peer) }
	var cluster []string
	for _, other := range all {
		cluster = append(cluster, other.Name+"="+advertised(other))
	}
	return []string{
		"--name", n.Name, "--data-dir", n.Dir, "--log-level", "warn",
		"--listen-client-urls", "http://" + n.Client, "--advertise-client-urls", "http://" + n.Client,
		"--listen-peer-urls", "http://" + n.Peer, "--initial-advertise-peer-urls", advertised(n),
		"--initial-cluster", strings.Join(cluster, ","),
		"--quota-backend-bytes", "8589934592", // the default of 2 GiB would end a long run
	}
}

// etcdWriters is how many writers share a connection. One connection for all writers is a little
// slower, and so is one for four.
const etcdWriters = 16

type etcdStore struct {
	clients []*clientv3.Client
	next    atomic.Int64 // spreads the writers, and makes keys new
	run     string       // keys of one figure differ from those of others
}

var etcdRuns atomic.Int64

func openEtcd(ctx context.Context, all []*local.Node, writers int) (store, error) {
	leader := ""
	err := local.Await(ctx, startLimit, all, func(ctx context.Context) (err error) {
		leader, err = etcdLeader(ctx, all)
		return err
	})
	if err != nil {
		return nil, err
	}
	s := &etcdStore{run: fmt.Sprintf("%04d", etcdRuns.Add(1))}
	for range (writers + etcdWriters - 1) / etcdWriters {
		c, err := dialEtcd(leader)
		if err != nil {
			s.close()
			return nil, err
		}
		s.clients = append(s.clients, c)
	}
	return s, nil
}

func dialEtcd(address string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{"http://" + address}, Logger: zap.NewNop()})
}

// etcdLeader returns the address of the leader when all nodes know it.
func etcdLeader(ctx context.Context, all []*local.Node) (string, error) {
	leader := ""
	for _, n := range all {
		c, err := dialEtcd(n.Client)
		if err != nil {
			return "", err
		}
		status, err := c.Status(ctx, "http://"+n.Client)
		_ = c.Close() // the status is all that was needed
		if err != nil {
			return "", err
		}
		if status.Leader == 0 {
			return "", errors.New("no leader yet")
		}
		if status.Leader == status.Header.MemberId {
			leader = n.Client
		}
	}
	if leader == "" {
		return "", errors.New("the leader is changing")
	}
	return leader, nil
}

func (s *etcdStore) add(ctx context.Context, stream string, events int) error {
	n := s.next.Add(int64(events))
	c := s.clients[n/int64(events)%int64(len(s.clients))]
	key := func(i int) string { return fmt.Sprintf("%s/%s-%012d", stream, s.run, n-int64(i)) }
	if events == 1 {
		_, err := c.Put(ctx, key(0), string(payload))
		return err
	}
	puts := make([]clientv3.Op, events)
	for i := range puts {
		puts[i] = clientv3.OpPut(key(i), string(payload))
	}
	_, err := c.Txn(ctx).Then(puts...).Commit()
	return err
}

func (s *etcdStore) read(ctx context.Context, events int) (n int, err error) {
	chunks, err := s.clients[0].GetStream(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithLimit(int64(events)))
	if err != nil {
		return 0, err
	}
	for chunk := range chunks {
		if err := chunk.Err(); err != nil {
			return n, err
		}
		n += len(chunk.Kvs)
	}
	return n, nil
}

func (s *etcdStore) close() {
	for _, c := range s.clients {
		_ = c.Close() // no request is in flight
	}
}
