package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/shop"
	"cairn/bench/turn"
)

// order is what a caller reads, and outcome what it prints.
type (
	order   = turn.Order
	outcome = turn.Outcome
)

// scanned returns how many events one scan of an aged store reads.
func (s *settings) scanned(j *job) int {
	if j.whole {
		return s.streams * cartEvents
	}
	return min(10_000, s.streams)
}

// newOrder returns the order for a turn, without the place of the store.
func (s *settings) newOrder(c *agedCluster, j *job) *order {
	o := &order{Work: j.work, Callers: j.callers, Apart: j.apart, Zipf: j.zipf, Scanned: s.scanned(j), Warmup: s.warmup, Seconds: s.seconds}
	o.Session = j.session
	if j.random {
		o.Rate = s.rate
	}
	if j.hop {
		o.Rate = max(s.rate/10, 1)
	}
	if j.newStreams > 0 {
		o.First, o.Streams = c.nextCart, j.newStreams
		c.nextCart += j.newStreams
	} else {
		o.First = s.streams * j.from / 10
		o.Streams = s.streams * (j.to - j.from) / 10
		o.Events = cartEvents
	}
	for carts := newCarts(); len(o.Items) < 1000; {
		o.Items = append(o.Items, carts.item())
	}
	if j.usesOrders() {
		o.Rows = c.orders.rows
		o.Pages = shop.Pages(o.Rows)
		o.Models = shop.Models[:]
	}
	if s.https {
		o.CA = c.tls.file
	}
	return o
}

// turn has a caller do a job with one store, and adds what it measures to a figure.
func (s *settings) turn(ctx context.Context, c *agedCluster, j *job, l *language, f *agedFigure) error {
	ctx, cancel := context.WithTimeout(ctx, s.duration()+time.Duration(s.warmup*float64(time.Second))+startLimit)
	defer cancel()
	o := s.newOrder(c, j)
	if j.cold {
		if err := c.restartCold(ctx); err != nil {
			return err
		}
		o.Warmup = 0
	}
	o.Prime = l.name == "go" && !j.cold && !j.application && j.newStreams == 0 && !c.primed[j.elsewhere]
	c.primed[j.elsewhere] = c.primed[j.elsewhere] || o.Prime && o.Streams == s.streams
	nodes, err := c.server.direct(ctx, j, o)
	if err != nil {
		return err
	}
	var profiling errgroup.Group
	begun := func() {}
	if s.profile {
		name := filepath.Join(s.out, c.folder(), j.name+"-"+l.name)
		o.Profile = name + "-caller.pprof"
		if cairn, ok := c.server.(*agedCairn); ok {
			begun = func() {
				for i, role := range [clusterSize]string{"leader", "follower-1", "follower-2"} {
					profiling.Go(func() error { return cairn.profile(ctx, nodes[i], s.seconds, name+"-"+role+".pprof") })
				}
			}
		}
	}
	stopExpiry := func() error { return nil }
	if cairn, ok := c.server.(*agedCairn); ok && s.expiring > 0 {
		if stopExpiry, err = cairn.startExpiry(ctx, s.expiring); err != nil {
			return err
		}
	}
	var got outcome
	var used cpu
	etcd, isEtcd := c.server.(*agedEtcd)
	switch {
	case isEtcd:
		got, used, err = etcd.run(ctx, o, nodes)
	case j.isTask() && c.name == postgresName:
		got, used, err = runCaller(exec.CommandContext(ctx, filepath.Join(c.bin, "bench-engines")), o, nodes, begun)
	default:
		got, used, err = runCaller(l.command(ctx, s, c.agedStore), o, nodes, begun)
	}
	if err := errors.Join(err, profiling.Wait(), stopExpiry(), local.Check(nodes...)); err != nil {
		return err
	}
	memory := make([]int64, len(nodes))
	for i, n := range nodes {
		if memory[i], err = memoryOf(n); err != nil {
			return err
		}
	}
	if got.Commands > 0 {
		if err := c.orders.audit(ctx, got.Commands); err != nil {
			return err
		}
	}
	seconds := s.seconds
	// Few scans fit in a turn, and tasks end in waves, so counting them would round the rate.
	if (j.work == "scan" || j.isTask()) && len(got.Took) > 0 {
		seconds = 0
		for _, took := range got.Took {
			seconds += float64(took) / 1e6 / float64(j.callers)
		}
		share := seconds / s.seconds
		used = cpu{used.leader * share, used.followers * share, used.clients * share}
	}
	f.add(&got, seconds, used, memory...)
	return nil
}

// runCaller runs a caller to its end. It also returns the processor time that was used while the caller measured. It calls begun when
// that begins.
func runCaller(cmd *exec.Cmd, o *order, nodes []*local.Node, begun func()) (got outcome, used cpu, err error) {
	text, err := json.Marshal(o)
	if err != nil {
		return got, used, err
	}
	var complaint strings.Builder
	cmd.Stdin, cmd.Stderr = bytes.NewReader(text), &complaint
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return got, used, fmt.Errorf("%w (go doc in bench/peers says what the callers need)", err)
	}
	lines := bufio.NewReader(stdout)
	at := func(word string) (cpu, error) {
		if line, err := lines.ReadString('\n'); line != word+"\n" {
			return cpu{}, errors.Join(fmt.Errorf("the caller printed %q instead of %q", line, word), err)
		}
		return usedBy(nodes, cmd.Process.Pid)
	}
	var before, after cpu
	if before, err = at("begin"); err == nil {
		begun()
		after, err = at("end")
	}
	if err == nil {
		err = json.NewDecoder(lines).Decode(&got)
	}
	_, _ = io.Copy(io.Discard, lines) // so that it can end
	if failed := cmd.Wait(); failed != nil {
		err = fmt.Errorf("%s: %w: %s", cmd, failed, strings.TrimSpace(complaint.String()))
	}
	return got, after.since(before), err
}
