package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/decisions"
	"cairn/jepsen-lite/disk"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/mistakes"
	"cairn/jepsen-lite/nemesis"
	"cairn/jepsen-lite/workload"
)

// These sizes make nodes roll segments, write savepoints, and take and install snapshots within seconds.
const (
	segmentSize    = "256KiB"
	savepointBytes = "128KiB"
	snapshotBytes  = "512KiB"
	trailingBytes  = "128KiB"
)

// scrubRate applies in runs with the damage nemesis, which waits for a whole pass of the scrubber. At the default rate, a
// pass under load takes several minutes, because the scrubber slows down while appends wait for the disk.
const scrubRate = "64MiB"

// startTime is how long new nodes may take until they are ready.
const startTime = 30 * time.Second

// quiet is how long clients continue after the last fault was healed, to show whether the cluster
// recovers.
const quiet = 6 * time.Second

// experiment runs a cluster, injects faults and checks the history.
func experiment(ctx context.Context, s *settings, stdout io.Writer) error {
	if s.bug == "list" {
		for _, b := range mistakes.All() {
			fmt.Fprintf(stdout, "%-16s %s\n", b.Name, b.Does)
		}
		return nil
	}
	if err := prepare(s); err != nil {
		return err
	}
	if err := lab.Enter(); err != nil {
		return fmt.Errorf("%w: nodes in namespaces: %w", errRefused, err)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	fmt.Fprintln(stdout, s.command())
	e := &trial{settings: s, logger: slog.New(slog.NewTextHandler(stdout, nil)), disks: map[int]*disk.Disk{}}
	h, err := e.run(ctx)
	if h == nil {
		return err
	}
	return errors.Join(checkHistory(s, h, s.out, stdout), err)
}

// prepare empties the directory of the report and builds the binaries. It runs once, outside of the
// namespaces.
func prepare(s *settings) error {
	if seed, err := strconv.ParseUint(os.Getenv(usedSeed), 10, 64); err == nil {
		s.seed = seed
		return nil // this is the re-executed process inside the namespaces
	}
	if s.seed == 0 {
		s.seed = rand.Uint64()
	}
	if !slices.ContainsFunc(mistakes.All(), func(b mistakes.Mistake) bool { return s.bug == "" || b.Name == s.bug }) {
		return fmt.Errorf("-bug: unknown bug %q; -bug list shows the names", s.bug)
	}
	if err := clearReport(s.out); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(s.out, "lab"), 0o755); err != nil {
		return err
	}
	if err := build(s, filepath.Join(s.out, "lab")); err != nil {
		return err
	}
	return os.Setenv(usedSeed, strconv.FormatUint(s.seed, 10))
}

// clearReport deletes an earlier report. It refuses a directory with other files.
func clearReport(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "lab", "secret")); len(entries) > 0 && err != nil {
		return fmt.Errorf("-out: %s is not empty and does not contain a report; specify another directory", dir)
	}
	return os.RemoveAll(dir)
}

// trial holds the state of one test run.
type trial struct {
	*settings
	logger   *slog.Logger
	lab      *lab.Lab
	disks    map[int]*disk.Disk
	recorder *history.Recorder
	load     *workload.Run
	counters *counters
	heads    *heads
	others   *others
	survivor nemesis.Survivor
	finds    []string
}

// run starts the cluster, runs the workloads and faults, stops the cluster and returns the history.
func (e *trial) run(ctx context.Context) (h *history.History, err error) {
	defer func() { err = errors.Join(err, e.close()) }()
	if err := e.open(); err != nil {
		return nil, err
	}
	e.others = watchOthers()
	defer e.others.stop()
	if err := e.startNodes(ctx); err != nil {
		return nil, err
	}
	if e.recorder, err = history.NewRecorder(e.out); err != nil {
		return nil, err
	}
	e.counters = watchCounters(e.lab)
	defer e.counters.stop()
	e.heads = watchHeads(e.lab)
	defer e.heads.stop()
	deciding := decisions.Workload{NaiveTimeouts: e.naive}
	options := workload.Options{Names: e.workloads, Rate: e.rate, Seed: e.seed, Recorder: e.recorder, Decisions: deciding.Start}
	for _, n := range e.lab.Nodes() {
		options.Nodes = append(options.Nodes, n.Endpoint())
	}
	if e.load, err = workload.Start(ctx, options); err != nil {
		return nil, err
	}
	defer e.load.Stop()
	e.survivor.Dir = filepath.Join(e.out, "lab", "survivor")
	w := &nemesis.World{
		Lab: e.lab, Disks: e.disks, Recorder: e.recorder, Logger: e.logger, Present: os.Getenv(builtBinary), Old: os.Getenv(builtOld),
		Archive: e.archiveDir(), Count: measure, Patience: e.others.patience, Survivor: &e.survivor,
	}
	if err := e.triage(ctx, w.Run(ctx, e.nemeses, e.length, e.seed)); err != nil {
		return nil, err
	}
	healed := e.recorder.Now()
	_ = sleep.For(ctx, quiet)
	if e.runs(workload.Decisions) {
		waiting, cancel := e.others.patience(ctx, time.Minute)
		deciding.Await(waiting)
		cancel()
	}
	e.load.Stop()
	// The workloads can saturate a small machine, and the latency limit of partial faults does not apply under overload.
	if err := e.triage(ctx, w.Partial(ctx, e.partial, e.nodes, e.load)); err != nil {
		return nil, err
	}
	return e.conclude(ctx, healed)
}

// open creates the lab, with disks that can fail if a nemesis needs them.
func (e *trial) open() (err error) {
	args := []string{"-segment-size", segmentSize, "-savepoint-bytes", savepointBytes, "-snapshot-bytes", snapshotBytes, "-trailing-bytes", trailingBytes}
	if slices.Contains(e.nemeses, "damage") {
		args = append(args, "-scrub-rate", scrubRate)
	}
	if dir := e.archiveDir(); dir != "" {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		args = append(args, "-archive", dir)
	}
	e.lab, err = lab.New(lab.Options{
		Nodes: e.nodes, Dir: filepath.Join(e.out, "lab"), Seed: e.seed, RoundTrip: e.roundTrip,
		Binary:  cmp.Or(os.Getenv(builtOld), os.Getenv(builtBinary)), // the nemesis upgrades an older binary
		Guarded: os.Getenv(builtOld) == "",                           // an older binary may not support the cluster secret
		Args:    func(int) []string { return slices.Clone(args) },
	})
	if err == nil && e.standby {
		err = e.addStandby()
	}
	if err != nil {
		return err
	}
	fuse := len(e.partial) > 0 || slices.ContainsFunc(e.nemeses, nemesis.NeedsDisks)
	for _, n := range e.lab.Nodes() {
		n.Change(func(c *lab.Command) {
			c.Env = append(c.Env, mistakes.Variable+"="+e.bug)
			c.Env = append(c.Env, "CAIRN_WIPE_DEADLINE=0") // faults should meet as many removals as possible
			if e.archiveDir() != "" {
				c.Env = append(c.Env, "CAIRN_KEEP_DELETED=0") // deleted data must be gone at the end
			}
		})
		if !fuse {
			continue
		}
		backing := filepath.Join(e.out, "lab", n.Name()+".disk")
		mounted, err := disk.Mount(disk.Options{Dir: n.Command().Data, Backing: backing})
		if err != nil {
			return fmt.Errorf("%w: FUSE for the disk of %s: %w", errRefused, n.Name(), err)
		}
		e.disks[n.Number()] = mounted
		n.Change(func(c *lab.Command) { c.Data = filepath.Join(c.Data, "data") }) // a node replaces its data directory, which must not be a mount point
	}
	return nil
}

// close stops the nodes and unmounts their disks.
func (e *trial) close() error {
	var errs []error
	if e.lab != nil {
		errs = append(errs, e.lab.Close())
	}
	for _, d := range e.disks {
		errs = append(errs, d.Unmount())
	}
	return errors.Join(errs...)
}

func (e *trial) startNodes(ctx context.Context) error {
	for _, n := range e.lab.Nodes() {
		if err := n.Start(); err != nil {
			return err
		}
	}
	ctx, cancel := e.others.patience(ctx, startTime)
	defer cancel()
	for _, n := range e.lab.Nodes() {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return e.lab.Admit(ctx)
}

// triage records a violation that the nemesis found. It returns other errors, which end the run.
func (e *trial) triage(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if _, ok := errors.AsType[*nemesis.Find](err); ok {
		e.found("inject faults", err)
		return nil
	}
	return err
}

// repeat calls do in the background after each pause. The function that it returns stops the calls and waits for the last.
func repeat(pause time.Duration, do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		for sleep.For(ctx, pause) == nil {
			do(ctx)
		}
	})
	return func() {
		cancel()
		done.Wait()
	}
}

// found records err, unless it is nil, as a violation that the harness itself detected in a step. The checkers still run.
func (e *trial) found(step string, err error) {
	if err != nil {
		e.logger.Error("find", "step", step, "what", err)
		e.finds = append(e.finds, step+": "+err.Error())
	}
}
