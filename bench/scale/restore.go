package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

const (
	restoredProjection = "/v1/projections/counts"
	// archiveQuiet is the time without uploads after which the archive counts as complete. Nodes upload compressed segments and state with
	// a delay.
	archiveQuiet = 20 * time.Second
)

type restoreSettings struct {
	dir, bin, s3 string
	events       int
	delay, limit time.Duration
}

// runRestore runs one half of the restore benchmark. The command "archive" fills an archive from a single node, and
// "restore" measures how long three nodes take to serve its contents. One archive can be restored many times.
func runRestore(ctx context.Context, command string, args []string, stdout, stderr io.Writer) (err error) {
	s := &restoreSettings{}
	flags := flag.NewFlagSet("bench-scale "+command, flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&s.dir, "dir", ".cairn-bench-restore", "directory for the archive and the nodes; 'archive' creates it, and it stays")
	flags.StringVar(&s.bin, "bin", "bin", "directory with cairn and cairn-node")
	flags.StringVar(&s.s3, "s3", "bin/s3server", "the program feature/archive/s3server/serve")
	flags.IntVar(&s.events, "events", 20_000_000, "events in the log, for 'archive'")
	flags.DurationVar(&s.delay, "delay", 40*time.Millisecond, "added to each request to the S3 server")
	flags.DurationVar(&s.limit, "limit", time.Hour, "timeout for the whole run")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 || s.events < leastEvents || s.events%1000 != 0 {
		return fmt.Errorf("arguments are not accepted, and -events must be a multiple of 1000 and at least %d", leastEvents)
	}
	for _, path := range []*string{&s.dir, &s.bin, &s.s3} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}

	do := measureRestore
	if command == "archive" {
		do = makeArchive
		err = os.Mkdir(s.dir, 0o755)
	} else {
		_, err = os.Stat(s.digestFile())
	}
	if err != nil {
		return fmt.Errorf("'archive' needs a new directory, and 'restore' one that 'archive' has finished: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	b, err := startBucket(ctx, s)
	if err != nil {
		return err
	}
	defer b.close()

	data, err := os.MkdirTemp(s.dir, "nodes-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	nodes := map[string]int{"archive": 1, "restore": 3}[command]
	c, err := newCluster(&settings{nodes: nodes, data: data, out: filepath.Join(s.dir, command), binary: filepath.Join(s.bin, "cairn-node")})
	if err != nil {
		return err
	}
	defer func() { local.End(syscall.SIGKILL, c.nodes...) }()
	return do(ctx, s, c, b, stdout)
}

func (s *restoreSettings) digestFile() string { return filepath.Join(s.dir, "digests.json") }

// makeArchive loads a log with a projection, notes its digests, and has the node archive it.
func makeArchive(ctx context.Context, s *restoreSettings, c *cluster, store *bucket, out io.Writer) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	node := c.leader
	b := &bench{c: c, g: newGenerator([]int{s.events})}
	if _, err := request(ctx, node, "PUT", restoredProjection, []byte(counting), 202); err != nil {
		return err
	}
	last := 0
	step := min(s.events/10, loadStep)
	for loaded := 0; loaded < s.events; { // let the projection keep up, as it would in production
		loaded = min(loaded+step, s.events)
		_, err := b.load(ctx, loaded)
		if err != nil {
			return err
		}
		last, err = b.position(ctx)
		if err != nil {
			return err
		}
		if err := awaitRows(ctx, c.nodes, restoredProjection, last); err != nil {
			return err
		}
	}
	want, err := digestsOf(ctx, node, last)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "the log has %s events and %s rows\n", measure.Count(last), measure.Count(want.RowCount))

	local.End(syscall.SIGTERM, node)
	begun := time.Now()
	if err := node.Start(c.binary, append(node.Arguments(c.nodes), "-archive", archivePlace)...); err != nil {
		return err
	}
	err = local.Await(ctx, s.limit, c.nodes, func(ctx context.Context) error {
		var status struct{ Archive struct{ Position int } }
		err := errors.Join(measure.Sleep(ctx, time.Second), getJSON(ctx, node, "/v1/cluster", &status))
		if err != nil {
			return err
		}
		lastUpload := time.Unix(0, store.lastPut.Load())
		if status.Archive.Position < last || time.Since(lastUpload) < archiveQuiet {
			return fmt.Errorf("the node is still archiving, at position %d", status.Archive.Position)
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "archived in %s, with %d requests\n", (time.Since(begun) - archiveQuiet).Round(time.Second), store.requests.Load())

	text, err := json.Marshal(want)
	return errors.Join(err, os.WriteFile(s.digestFile(), text, 0o644))
}

// awaitRows waits until the projection is live on the nodes and has reached position.
func awaitRows(ctx context.Context, nodes []*local.Node, projection string, position int) error {
	return local.Await(ctx, settleLimit, nodes, func(ctx context.Context) error {
		for _, n := range nodes {
			if _, err := request(ctx, n, "GET", fmt.Sprintf("%s/rows?limit=1&min_position=%d", projection, position), nil, 200); err != nil {
				return errors.Join(err, measure.Sleep(ctx, buildPoll))
			}
		}
		return nil
	})
}

// measureRestore restores the archive, lets two nodes join, and compares what the last one serves. The archive is not changed.
func measureRestore(ctx context.Context, s *restoreSettings, c *cluster, store *bucket, out io.Writer) error {
	var want digests
	text, err := os.ReadFile(s.digestFile())
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &want); err != nil {
		return err
	}

	first := c.nodes[0]
	begun := time.Now()
	restore := exec.CommandContext(ctx, filepath.Join(s.bin, "cairn"), "restore", archivePlace, "--data", first.Dir, "--id", first.Name, "--raft", first.Peer, "-o", "json")
	restore.Stdout, restore.Stderr = out, out
	if err := restore.Run(); err != nil {
		return fmt.Errorf("cairn restore: %w", err)
	}

	printMilestone := func(what string) {
		cpuTime := restore.ProcessState.UserTime() + restore.ProcessState.SystemTime()
		for _, n := range c.nodes {
			nodeTime, _ := local.CPUTime(n.PID()) // 0 if it does not run yet
			cpuTime += nodeTime
		}
		fmt.Fprintf(out, "| %s | %.2f | %.1f s | %d |\n", what, time.Since(begun).Minutes(), cpuTime.Seconds(), store.requests.Load())
	}
	fmt.Fprintf(out, "\n| %s events | minutes | processor time | requests |\n|---|---:|---:|---:|\n", measure.Count(want.Position))
	printMilestone("`cairn restore` has ended")
	for _, step := range []struct {
		who   string
		nodes []*local.Node
	}{{"one node serves", c.nodes[:1]}, {"three nodes serve", c.nodes}} {
		if err := startJoining(ctx, s, c, step.nodes); err != nil {
			return err
		}
		printMilestone(step.who + " events")
	}
	if err := awaitRows(ctx, c.nodes, restoredProjection, want.Position); err != nil {
		return err
	}
	printMilestone("three nodes serve rows")

	got, err := digestsOf(ctx, c.nodes[2], want.Position)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nthe same bytes on the last node: events %t, rows %t, proofs %t\n", got.Events == want.Events, got.Rows == want.Rows, got.Proofs == want.Proofs)
	if got != want {
		return fmt.Errorf("the restored log differs: %+v, not %+v", got, want)
	}
	return nil
}

// startJoining starts the stopped nodes and waits until all are ready. The first node has the data.
func startJoining(ctx context.Context, s *restoreSettings, c *cluster, nodes []*local.Node) error {
	for _, n := range nodes {
		if n.PID() != 0 {
			continue
		}
		if err := n.Start(c.binary, n.Joining(0, nodes[0])...); err != nil {
			return err
		}
	}
	return local.Await(ctx, s.limit, nodes, func(ctx context.Context) error {
		if err := measure.Sleep(ctx, buildPoll); err != nil {
			return err
		}
		return local.Ready(ctx, nodes)
	})
}
