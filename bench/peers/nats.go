package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"cairn/bench/local"
)

// jetStream publishes each event to the subject of its stream. One stream of JetStream, with a copy
// on each node, stores all of them.
func jetStream(synced bool) *contender {
	c := &contender{name: "NATS JetStream, its default", server: "nats-server", open: openJetStream}
	if synced {
		c.name = "NATS JetStream, fsync always"
	}
	c.arguments = func(n *local.Node, all []*local.Node) ([]string, error) {
		config := filepath.Join(n.Dir, "nats.conf")
		return []string{"-c", config}, os.WriteFile(config, natsConfig(n, all, synced), 0o644)
	}
	return c
}

func natsConfig(n *local.Node, all []*local.Node, synced bool) []byte {
	var routes []string
	for _, other := range all {
		routes = append(routes, fmt.Sprintf("%q", "nats://"+other.Peer))
	}
	interval := ""
	if synced {
		interval = "sync_interval: always"
	}
	return fmt.Appendf(nil, `server_name: %q
listen: %q
jetstream { store_dir: %q, %s }
cluster { name: peers, listen: %q, routes: [%s] }
`, n.Name, n.Client, filepath.Join(n.Dir, "jetstream"), interval, n.Peer, strings.Join(routes, ", "))
}

const (
	natsStream = "events"
	// scanPull is how many messages a reader requests at once. With the client's default of 500 a
	// scan takes 1.5 times as long.
	scanPull = 100_000
)

// natsStore has one connection for all writers, as NATS recommends. More connections make it no
// faster.
type natsStore struct {
	connection *nats.Conn
	jetstream.JetStream
}

func openJetStream(ctx context.Context, all []*local.Node, _ int) (store, error) {
	leader := ""
	err := local.Await(ctx, startLimit, all, func(ctx context.Context) (err error) {
		leader, err = natsLeader(ctx, all)
		return err
	})
	if err != nil {
		return nil, err
	}
	connection, js, err := dialNATS(leader)
	if err != nil {
		return nil, err
	}
	return &natsStore{connection: connection, JetStream: js}, nil
}

func dialNATS(address string) (*nats.Conn, jetstream.JetStream, error) {
	connection, err := nats.Connect("nats://"+address, nats.DontRandomize())
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(connection)
	if err != nil {
		connection.Close()
		return nil, nil, err
	}
	return connection, js, nil
}

// natsLeader creates the stream if it is missing, and returns the address of its leader when all
// copies exist.
func natsLeader(ctx context.Context, all []*local.Node) (string, error) {
	connection, js, err := dialNATS(all[0].Client)
	if err != nil {
		return "", err
	}
	defer connection.Close()
	stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: natsStream, Subjects: []string{natsStream + ".>"}, Storage: jetstream.FileStorage, Replicas: clusterSize,
	})
	if err != nil {
		return "", err
	}
	info, err := stream.Info(ctx)
	if err != nil {
		return "", err
	}
	if info.Cluster == nil || len(info.Cluster.Replicas) != clusterSize-1 {
		return "", errors.New("the stream has no three copies yet")
	}
	for _, r := range info.Cluster.Replicas {
		if !r.Current {
			return "", fmt.Errorf("the copy of %s is behind", r.Name)
		}
	}
	for _, n := range all {
		if n.Name == info.Cluster.Leader {
			return n.Client, nil
		}
	}
	return "", errors.New("the stream has no leader yet")
}

func (s *natsStore) add(ctx context.Context, stream string, events int) error {
	subject := natsStream + "." + stream
	if events == 1 {
		_, err := s.Publish(ctx, subject, payload)
		return err
	}
	acks := make([]jetstream.PubAckFuture, events)
	for i := range acks {
		var err error
		if acks[i], err = s.PublishAsync(subject, payload); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *natsStore) read(ctx context.Context, events int) (int, error) {
	consumer, err := s.OrderedConsumer(ctx, natsStream, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return 0, err
	}
	var n int // of the goroutine that calls below, until done is closed
	done := make(chan struct{})
	reading, err := consumer.Consume(func(m jetstream.Msg) {
		if len(m.Data()) != len(payload) || n == events {
			return
		}
		n++
		if n == events {
			close(done)
		}
	}, jetstream.PullMaxMessages(scanPull))
	if err != nil {
		return 0, err
	}
	defer reading.Stop()
	select {
	case <-done:
		return events, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (s *natsStore) close() { s.connection.Close() }
