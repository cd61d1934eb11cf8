package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/client"
	"cairn/feature/offline"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/workload"
	eventlog "cairn/log"
)

const (
	buildTime  = 30 * time.Second // timeout for building all projections, and for any progress on pending work
	resendTime = 30 * time.Second // timeout for TCP to deliver data that a fault has dropped
	followTime = 30 * time.Second // timeout for subscribers to catch up
	readTime   = 2 * time.Minute  // timeout for reading all data from one node
	stopTime   = 20 * time.Second // timeout for stopping a node
	lostTime   = 5 * time.Second  // total timeout, excluding shutdown, after quorum is lost
)

// conclude reads all data from every node, stops the nodes, inspects their files and completes the history. A node's
// failure in any of these steps is recorded as a violation.
func (e *trial) conclude(ctx context.Context, healed time.Duration) (*history.History, error) {
	const settling = "after healing all faults"
	nodes := e.lab.Nodes()
	down := slices.DeleteFunc(nodes, (*lab.Node).Alive)
	if len(down)*2 >= len(nodes) {
		e.found(settling, errors.New("too few nodes are running for a quorum"))
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lostTime)
		defer cancel()
	}

	c, err := lab.Connect(client.Config{}, e.lab.Nodes()...)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := e.awaitRetransmissions(ctx); err != nil {
		return nil, err
	}
	e.found(settling, e.endDecisions(ctx, c))
	e.found(settling, e.awaitErased(ctx, c))
	released, err := e.awaitRemoved(ctx, c)
	e.found(settling, err)
	position, projections, workDone, err := e.awaitIdle(ctx, c)
	e.found(settling, err)
	archived, err := e.awaitArchive(ctx, c)
	e.found(settling, err)

	var restoring errgroup.Group // runs concurrently with the reads below
	if archived != "" {
		restoring.Go(func() error { return e.restoreAll(ctx, archived, position) })
	}
	following, cancel := e.others.patience(ctx, followTime)
	h := history.History{
		WorkDone:    workDone,
		Seed:        e.seed,
		Command:     e.command(),
		Length:      healed,
		Healed:      healed,
		Workloads:   e.workloads,
		Nemeses:     append([]string{}, e.nemeses...),
		NoOverdraft: slices.ContainsFunc(e.workloads, workload.Money),
		Followers:   e.load.Finish(following, position),
	}
	cancel()

	var searches []*look
	stop := make(map[*lab.Node]func(time.Duration) error)
	for _, n := range e.lab.Nodes() {
		stop[n] = n.Stop
		contents, err := readBack(ctx, n, projections, position)
		if err != nil {
			stop[n] = n.Dump // a goroutine dump may show where the node is blocked
			e.found("read everything back from "+n.Name(), err)
		}
		contents.Name = n.Name()
		begun := time.Now()
		search, err := newLook(contents.Events, released)
		if err != nil {
			return nil, errors.Join(err, restoring.Wait())
		}
		e.found("search the responses of "+n.Name()+" for erased data", search.answers(ctx, n, projections))
		e.logger.Info("searched all responses for erased data", "node", n.Name(), "events", len(search.erased), "took", time.Since(begun).Round(time.Millisecond))
		searches = append(searches, search)
		h.Nodes = append(h.Nodes, contents)
	}

	h.Heads, err = e.heads.again(ctx, e.lab.Nodes(), position)
	e.found("fetch the signed tree heads again", err)
	_ = sleep.For(ctx, 1500*time.Millisecond) // wait for one more metrics scrape
	e.found("restore the archive", restoring.Wait())
	for i, n := range e.lab.Nodes() {
		h.Nodes[i].Worked = e.counters.of(n.Number())
		e.found("stop "+n.Name(), stop[n](stopTime))
		e.found("search the files of "+n.Name()+" for erased data", searches[i].files(n.Command().Data))
		h.Nodes[i].Traces = searches[i].found
		e.found("check the files of "+n.Name(), e.checkAfterRemovals(ctx, n))
	}

	if os.Getenv(builtOld) == "" && e.lab.Readable() {
		e.found("watch the network", errors.New("stream names appeared in plaintext in network packets"))
	}
	if e.standby {
		e.found("check the standby", e.checkStandby())
	}
	e.found("read the segments", e.segments(h.Nodes))
	if archived != "" {
		e.checkArchive(ctx, archived, &h.Nodes[0], searches[0])
		h.Restored, err = e.repeatProcesses(ctx, e.lab.Node(1), h.Nodes[0].Events)
		e.found("resume processes after a restore", err)
	}
	if e.survivor.Served > 0 {
		e.found("recover a crashed node", e.recoverSurvivor(ctx, e.lab.Node(1), h.Nodes[0].Events))
	}

	if err := e.ends(&h); err != nil {
		return nil, err
	}
	h.Finds = e.finds
	h.Busy = e.others.of(e.recorder.Now())
	return e.recorder.Finish(h)
}

// checkAfterRemovals runs the checks of `cairn check` on a stopped node, if the run has erased or deleted events. It skips runs
// that damage files, which a node need not have noticed yet, and those with a deliberate bug, which a named checker must find.
func (e *trial) checkAfterRemovals(ctx context.Context, n *lab.Node) error {
	damagesFiles := slices.Contains(e.nemeses, "corrupt") || slices.Contains(e.nemeses, "damage")
	if !e.runs(workload.Erasure, workload.Deletion) || damagesFiles || e.bug != "" {
		return nil
	}
	checked, err := offline.Check(ctx, offline.CheckOptions{FS: eventlog.Disk, Dir: n.Command().Data})
	if err != nil {
		return err
	}
	if len(checked.Findings) > 0 {
		return fmt.Errorf("the check has found %+v", checked.Findings)
	}
	e.logger.Info("the node's state and rows match its log", "node", n.Name())
	return nil
}

// awaitRetransmissions waits until TCP has delivered what the faults have dropped. Because of its backoff, an append with an
// unknown outcome can arrive many seconds after healing, and would extend the log while the nodes are compared.
func (e *trial) awaitRetransmissions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, resendTime)
	defer cancel()
	connections, err := e.lab.Retransmitting()
	if connections > 0 {
		e.logger.Info("waiting for TCP retransmissions", "connections", connections)
	}
	for err == nil && connections > 0 {
		if sleep.For(ctx, 200*time.Millisecond) != nil {
			e.logger.Warn("comparing the nodes although TCP is still retransmitting", "connections", connections)
			return nil
		}
		connections, err = e.lab.Retransmitting()
		if connections == 0 {
			_ = sleep.For(ctx, time.Second) // lets a delivered append commit
		}
	}
	return err
}

// awaitIdle waits until all projections are built and no event is waiting for a worker. It returns the last log
// position and the projection names.
func (e *trial) awaitIdle(ctx context.Context, c *client.Client) (position uint64, projections []string, workDone bool, err error) {
	waiting, remaining, cancel := e.others.draining(ctx, buildTime)
	projections, buildErr := final.AwaitLive(waiting, c)
	workDone, workErr := workload.FinishWork(waiting, c, remaining)
	cancel()
	if workErr != nil {
		workErr = fmt.Errorf("finish the pending events and timers: %w", workErr)
	}
	position, _, err = c.Position(ctx)
	return position, projections, workDone, errors.Join(buildErr, workErr, err)
}

// readBack returns all of one node's data as of a position.
func readBack(ctx context.Context, n *lab.Node, projections []string, position uint64) (history.Node, error) {
	if !n.Alive() {
		return history.Node{}, errors.New("the node is not running")
	}
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	c, err := lab.Connect(client.Config{AttemptTimeout: 20 * time.Second}, n)
	if err != nil {
		return history.Node{}, err
	}
	defer c.Close()
	return final.ReadBack(ctx, c, projections, position)
}

// segments records each node's segment files and the deleted events in them. Nodes may have preallocated different
// lengths for the last segment, so it is hashed only up to the shortest length.
func (e *trial) segments(nodes []history.Node) (err error) {
	paths := make([]string, len(nodes)) // of the last segments
	shortest := map[string]int64{}      // length of the last segment, by name
	for i, n := range e.lab.Nodes() {
		if paths[i], err = final.ReadSegments(&nodes[i], eventlog.Disk, n.Command().Data); err != nil {
			return err
		}
		last := nodes[i].Segments[len(nodes[i].Segments)-1]
		if known, ok := shortest[last.Name]; !ok || last.Size < known {
			shortest[last.Name] = last.Size
		}
	}
	for i := range nodes {
		last := &nodes[i].Segments[len(nodes[i].Segments)-1]
		if *last, err = final.HashSegment(eventlog.Disk, paths[i], shortest[last.Name]); err != nil {
			return err
		}
	}
	return nil
}

// ends records how the node processes exited, and how many handler panics they logged.
func (e *trial) ends(h *history.History) error {
	now := e.recorder.Now()
	for _, exit := range e.lab.Exits() {
		how := history.Itself
		switch {
		case exit.Stopped:
			how = history.Stopped
		case exit.Asked:
			how = history.Killed
		}
		h.Exits = append(h.Exits, history.Exit{
			Node:     fmt.Sprintf("n%d", exit.Node),
			At:       now - time.Since(exit.At),
			How:      how,
			Code:     exit.Code,
			Status:   exit.String(),
			LastLine: exit.LastLine,
		})
	}
	for i, n := range e.lab.Nodes() {
		text, err := os.ReadFile(n.LogFile())
		if err != nil {
			return err
		}
		h.Nodes[i].Panics = bytes.Count(text, []byte("handler panicked"))
	}
	return nil
}
