package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/internal/launch"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/releases/app"
)

// patience limits every wait. It is generous, because the machine may be overloaded.
const patience = 2 * time.Minute

// await polls until a condition holds or fails.
func await(ctx context.Context, what string, holds func() (bool, error)) error {
	return awaitWithin(ctx, patience, what, holds)
}

// awaitWithin is await with another limit. It polls less and less often, and once more after the limit.
func awaitWithin(ctx context.Context, limit time.Duration, what string, holds func() (bool, error)) error {
	for begun := time.Now(); ; {
		isLast := time.Since(begun) >= limit
		done, err := holds()
		if done && err == nil {
			return nil
		}
		if isLast && err == nil {
			return fmt.Errorf("waited %s for %s", limit, what)
		}
		if err == nil {
			err = sleep.For(ctx, 10*time.Millisecond+time.Since(begun)/4)
		}
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
}

// environment returns the variables of nodes and CLIs. Many of them share the processors, so idle threads that spin and
// frequent garbage collections would take most of the time.
func environment() []string { return append(launch.Environment(), "GOMAXPROCS=1", "GOGC=400") }

// cluster is a set of node processes on loopback addresses.
type cluster struct {
	name     string
	programs programs // changes only while no script runs
	logs     string   // directory for the nodes' output
	nodes    []launch.Node
	urls     []string
	client   *client.Client

	// failovers rises before and after each leader change, so it is odd during one.
	failovers atomic.Int64

	mu        sync.Mutex
	processes []*launch.Process // guarded by mu while scripts run
}

// start forms a cluster of size nodes. The caller must call stop, even after an error.
func (c *cluster) start(ctx context.Context, ports *launch.Ports, dir string, size int) (err error) {
	for i := range size {
		id := fmt.Sprint(c.name, i+1)
		node, err := ports.Node(id, filepath.Join(dir, id))
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, node)
		c.urls = append(c.urls, "http://"+node.HTTP)
	}
	for _, node := range c.nodes {
		process, err := c.launch(node)
		if err != nil {
			return err
		}
		c.processes = append(c.processes, process)
	}
	c.client, err = app.Connect(c.urls, nil)
	if err != nil {
		return err
	}
	return c.awaitReady(ctx)
}

func (c *cluster) stop() {
	if c.client != nil {
		c.client.Close()
	}
	launch.Stop(os.Kill, patience, c.processes...)
}

func (c *cluster) launch(node launch.Node) (*launch.Process, error) {
	output, err := os.OpenFile(filepath.Join(c.logs, node.ID+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer output.Close()
	var join []string
	for _, other := range c.nodes {
		join = append(join, other.Gossip)
	}
	command := exec.Command(c.programs.node, append(node.Args(len(c.nodes), join), "-disk-reserve", "0")...)
	command.Env = environment()
	command.Stdout = output
	command.Stderr = output
	return launch.Start(command)
}

func (c *cluster) awaitReady(ctx context.Context) error {
	for i, node := range c.nodes {
		if err := c.processes[i].AwaitReady(ctx, patience, node.HTTP); err != nil {
			return fmt.Errorf("node %s: %w", node.ID, err)
		}
	}
	return nil
}

func (c *cluster) restart(ctx context.Context, i int, signal os.Signal) error {
	if !c.processes[i].Running() {
		return fmt.Errorf("node %s has crashed", c.nodes[i].ID)
	}
	launch.Stop(signal, patience, c.processes[i])
	process, err := c.launch(c.nodes[i])
	if err != nil {
		return err
	}
	c.processes[i] = process
	return c.awaitReady(ctx)
}

// changeLeader transfers leadership, or kills and restarts the leader. It reports false if the cluster is busy or has no leader.
func (c *cluster) changeLeader(ctx context.Context, kill bool) (changed bool, err error) {
	if !c.mu.TryLock() {
		return false, nil
	}
	defer c.mu.Unlock()
	c.failovers.Add(1)
	defer c.failovers.Add(1)
	status, err := c.client.Cluster(ctx)
	leader := slices.IndexFunc(c.nodes, func(n launch.Node) bool { return n.ID == status.Leader })
	if err != nil || leader < 0 {
		return false, err
	}
	if kill || len(c.nodes) == 1 {
		return true, c.restart(ctx, leader, os.Kill)
	}
	changed = c.client.Transfer(ctx, "") == nil
	return changed, c.awaitReady(ctx)
}

// cli runs the CLI in a directory, and kills it when ctx is done. The error contains its diagnostics.
func (c *cluster) cli(ctx context.Context, dir string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errHung)
	defer cancel()
	// The home directory keeps the SQL cache private, and hides the user's saved contexts.
	home := c.nodes[0].Data + "-home"
	command := exec.CommandContext(ctx, c.programs.cli, args...)
	command.Dir = dir
	command.Env = append(environment(), "CAIRN_NODE="+strings.Join(c.urls, ","), "HOME="+home, "XDG_CACHE_HOME="+home, "XDG_CONFIG_HOME="+home)
	var diagnostics bytes.Buffer
	command.Stderr = &diagnostics
	out, err := command.Output()
	switch {
	case err == nil:
		return string(out), nil
	case ctx.Err() != nil:
		return string(out), context.Cause(ctx)
	}
	return string(out), fmt.Errorf("%w: %s", err, strings.TrimSpace(diagnostics.String()))
}

var errHung = errors.New("the CLI did not finish")
