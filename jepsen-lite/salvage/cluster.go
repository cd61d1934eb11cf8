package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"cairn/internal/launch"
	"cairn/internal/sleep"
)

// timeout limits every step that must succeed.
const timeout = time.Minute

// cluster runs nodes and the CLI on loopback addresses.
type cluster struct {
	options
	dir       string
	available []launch.Node
	nodes     []launch.Node // the members of the current history
	flags     []string      // additional flags for the nodes that are started
	running   map[string]*launch.Process
}

// reset deletes all files.
func (c *cluster) reset() error {
	c.running = map[string]*launch.Process{}
	return errors.Join(os.RemoveAll(c.dir), os.MkdirAll(c.dir, 0o700))
}

func (c *cluster) start(nodes ...launch.Node) error {
	var join []string
	for _, n := range c.nodes {
		join = append(join, n.Gossip)
	}
	for _, n := range nodes {
		out, err := os.OpenFile(n.Data+".out", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		args := append(n.Args(len(c.nodes), join), "-segment-size", "8KiB", "-disk-reserve", "0")
		cmd := exec.Command(c.node, append(args, c.flags...)...)
		cmd.Env = launch.Environment()
		cmd.Stdout = out
		cmd.Stderr = out
		p, err := launch.Start(cmd)
		_ = out.Close() // the process has its own descriptor
		if err != nil {
			return err
		}
		c.running[n.ID] = p
	}
	return nil
}

func (c *cluster) stop(signal os.Signal, nodes ...launch.Node) {
	var all []*launch.Process
	for _, n := range nodes {
		if p := c.running[n.ID]; p != nil {
			all = append(all, p)
		}
		delete(c.running, n.ID)
	}
	launch.Stop(signal, timeout, all...)
}

var errExited = errors.New("all nodes have exited")

// retry calls try for each running node until it succeeds, all nodes have exited, or the time is over.
func (c *cluster) retry(ctx context.Context, limit time.Duration, try func(context.Context, launch.Node) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := errExited
		for _, n := range c.nodes {
			if p := c.running[n.ID]; p == nil || !p.Running() {
				continue
			}
			if err = try(ctx, n); err == nil {
				return nil
			}
		}
		if errors.Is(err, errExited) || sleep.For(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

var errConflict = errors.New("the append was rejected")

// call sends a request, which is a POST if it has a body.
func call(ctx context.Context, n launch.Node, path, body string) (string, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+n.HTTP+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusConflict:
		return "", fmt.Errorf("%w: %s", errConflict, b)
	case response.StatusCode >= http.StatusMultipleChoices:
		return "", fmt.Errorf("%s of %s: %s", path, n.ID, b)
	}
	return string(b), err
}

const allEvents = "/v1/events?limit=1000&system=false"

// serve waits until the cluster returns all its events and accepts an append.
func (c *cluster) serve(ctx context.Context, limit time.Duration) (events string, err error) {
	err = c.retry(ctx, limit, func(ctx context.Context, n launch.Node) (err error) {
		if events, err = call(ctx, n, allEvents, ""); err != nil {
			return err
		}
		_, err = call(ctx, n, "/v1/append", `{"events":[{"stream":"probe","type":"Probed","data":{}}]}`)
		return err
	})
	return events, err
}

// snapshot makes running nodes take a snapshot.
func (c *cluster) snapshot(ctx context.Context, nodes []launch.Node) error {
	for _, n := range nodes {
		err := c.retry(ctx, timeout, func(ctx context.Context, _ launch.Node) error {
			_, err := call(ctx, n, "/v1/snapshots", "{}")
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// result is the outcome of a CLI command.
type result struct {
	args           []string
	code           int
	stdout, stderr string
}

func (r result) String() string {
	return fmt.Sprintf("'cairn %s' exited with %d: %s", strings.Join(r.args, " "), r.code, r.stderr)
}

// usable reports whether the command has produced a complete or an incomplete result.
func (r result) usable() bool { return r.code == 0 || r.code == 4 }

func (c *cluster) cairn(ctx context.Context, args ...string) result {
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	var stdout, stderr strings.Builder
	var addresses []string
	for _, n := range c.nodes {
		addresses = append(addresses, n.HTTP)
	}
	cmd := exec.CommandContext(ctx, c.cli, args...)
	cmd.Env = append(launch.Environment(), "HOME="+c.dir, "XDG_CONFIG_HOME="+c.dir, "CAIRN_NODE="+strings.Join(addresses, ","))
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		stderr.WriteString(err.Error())
	}
	return result{args, cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}
