package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/internal/launch"
	"cairn/internal/sleep"
	"cairn/server/node"
)

// devNodes returns the three nodes of Dev. Node i serves HTTP on port 70i0 of loopback, Raft on 70i1
// and gossip on 70i2, like those of scripts/cluster.sh.
func devNodes(dir string) (all []launch.Node) {
	for i := 1; i <= 3; i++ {
		id := fmt.Sprint("node-", i)
		prefix := fmt.Sprint("127.0.0.1:70", i)
		all = append(all, launch.Node{ID: id, Data: filepath.Join(dir, id), HTTP: prefix + "0", Raft: prefix + "1", Gossip: prefix + "2"})
	}
	return all
}

// Dev runs a three-node cluster in this process, with data in subdirectories of dir, until ctx is done. It calls up
// with the nodes' URLs when all are ready. Each node logs to a file next to its data directory. Environment variables
// apply as in Main.
func Dev(ctx context.Context, version, dir string, stderr io.Writer, up func(urls []string)) error {
	return dev(ctx, version, devNodes(dir), os.Getenv, stderr, up)
}

func dev(ctx context.Context, version string, all []launch.Node, getenv func(string) string, stderr io.Writer, up func(urls []string)) error {
	var configs []*Config
	for _, n := range all {
		c, err := devConfig(n, all, getenv)
		if err != nil {
			return err
		}
		c.Version = buildVersion(version)
		configs = append(configs, c)
	}
	tuneRuntime(configs...)
	var nodes []*node.Node
	stop := func() error {
		var stopping errgroup.Group
		for _, n := range nodes {
			stopping.Go(n.Stop)
		}
		return stopping.Wait()
	}
	var urls []string
	for _, c := range configs {
		log, err := os.OpenFile(c.Dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return errors.Join(err, stop())
		}
		defer log.Close()
		n, err := start(ctx, c, newLogger(c, log), fatal(io.MultiWriter(log, stderr), c))
		if err != nil {
			return errors.Join(fmt.Errorf("%s: %w", c.ID, explain(err, c)), stop())
		}
		nodes = append(nodes, n)
		urls = append(urls, c.HTTPURL())
	}
	if awaitReady(ctx, nodes) {
		up(urls)
		<-ctx.Done()
	}
	return stop()
}

// devConfig returns the configuration of node n in a development cluster. It is built from flags, so that environment
// variables cannot override them.
func devConfig(n launch.Node, all []launch.Node, getenv func(string) string) (*Config, error) {
	for _, address := range []string{n.HTTP, n.Raft, n.Gossip} {
		if err := launch.Probe(address, address == n.Gossip); errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("%s is in use: is a cluster of 'cairn dev' or 'make run' running already?", address)
		} else if err != nil {
			return nil, err
		}
	}
	var join []string
	for _, other := range all {
		join = append(join, other.Gossip)
	}
	cmd, err := parseCommand(n.Args(len(all), join), getenv)
	return &cmd.config, err
}

// awaitReady returns false if ctx ended before all nodes were ready.
func awaitReady(ctx context.Context, nodes []*node.Node) bool {
	for _, n := range nodes {
		for n.Cluster().Established() != nil {
			if sleep.For(ctx, 20*time.Millisecond) != nil {
				return false
			}
		}
	}
	return true
}
