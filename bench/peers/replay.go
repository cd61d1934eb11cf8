package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// replaySettings are the settings of the replay jobs.
type replaySettings struct {
	log     replayLog
	rounds  int
	jobs    []replayJob
	systems []replaySystem
}

// Postgres does each job in two ways, on the same server.
const (
	postgresSQL  = postgresName + " statement"
	postgresFold = postgresName + " with pgx"
)

// replaySystem is one way to do the replay jobs, and a column of their report.
type replaySystem struct {
	name string
	bin  string // folder with Cairn's programs; empty for Postgres

	// These are set when its server starts.
	cluster  *agedCluster
	replayer replayer
}

// replayer does the replay jobs with a store that holds the log.
type replayer interface {
	// can reports whether the system takes part in the job.
	can(j *replayJob) bool
	// prepare removes the results of earlier turns, and does the work of a turn that is not measured.
	prepare(ctx context.Context, j *replayJob) error
	// run does the measured work. A job that only reads stores its result in the turn.
	run(ctx context.Context, j *replayJob, t *replayTurn) error
	// stored reads the rows that run has built.
	stored(ctx context.Context, j *replayJob) (digest, error)
}

// replayTurn is one measurement of a job.
type replayTurn struct {
	result     digest
	seconds    float64
	cpu        cpu
	peakMemory int64 // resident bytes of the server's main process

	appendsBefore, appendsDuring measure.Histogram // latencies in a busyBuild
}

// measureReplay loads each store once, and then has the systems take turns at each job.
func (s *settings) measureReplay(ctx context.Context, stdout, stderr io.Writer) error {
	r := &replayReport{replaySettings: &s.replay, begun: time.Now(), turns: map[replayCell][]*replayTurn{}}
	fmt.Fprintf(stderr, "loading %s events\n", measure.Count(s.replay.log.events))
	clusters, err := s.startReplay(ctx, stderr)
	var nodes []*local.Node
	for _, c := range clusters {
		defer c.stop()
		nodes = append(nodes, c.nodes...)
	}
	if err != nil {
		return err
	}

	for _, j := range s.replay.jobs {
		want := j.expected(s.replay.log)
		systems := slices.DeleteFunc(slices.Clone(s.replay.systems), func(system replaySystem) bool { return !system.replayer.can(&j) })
		for range s.replay.rounds {
			for _, system := range systems {
				t, err := system.turn(ctx, &j, want, nodes)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", system.name, j.name, err)
				}
				fmt.Fprintf(stderr, "%s: %s, %s: %.2f s, with %.2f s of server CPU time\n",
					time.Since(r.begun).Round(time.Second), j.name, system.name, t.seconds, t.cpu.leader)
				at := replayCell{j.name, system.name}
				r.turns[at] = append(r.turns[at], t)
			}
			slices.Reverse(systems)
		}
	}
	_, err = io.WriteString(stdout, r.String())
	return err
}

// startReplay starts one server for each store, and loads them concurrently. The caller must stop the clusters, even after an error.
func (s *settings) startReplay(ctx context.Context, stderr io.Writer) (clusters []*agedCluster, _ error) {
	var loads []func(context.Context) error
	var database *replayPostgres
	for i := range s.replay.systems {
		system := &s.replay.systems[i]
		isPostgres := system.bin == ""
		if isPostgres && database != nil {
			system.cluster = database.agedCluster
			system.replayer = database.replayer(system.name)
			continue
		}

		c := &agedCluster{agedStore: &agedStore{name: "replay " + system.name, bin: system.bin}}
		node, err := local.NewNode("node-1", filepath.Join(s.data, c.folder()), filepath.Join(s.out, c.folder()))
		if err != nil {
			return clusters, err
		}
		c.nodes = []*local.Node{node}
		clusters = append(clusters, c)
		system.cluster = c
		if isPostgres {
			if database, err = startReplayPostgres(ctx, s, c); err != nil {
				return clusters, fmt.Errorf("start %s: %w", postgresName, err)
			}
			system.replayer = database.replayer(system.name)
			loads = append(loads, database.load)
			continue
		}
		cairn, err := startReplayCairn(ctx, s, c, stderr)
		if err != nil {
			return clusters, fmt.Errorf("start %s: %w", system.name, err)
		}
		system.replayer = cairn
		loads = append(loads, cairn.load)
	}

	loading, ctx := errgroup.WithContext(ctx)
	for _, load := range loads {
		loading.Go(func() error { return load(ctx) })
	}
	return clusters, loading.Wait()
}

var errWrongResult = errors.New("the result is wrong")

// turn measures a job once all servers are idle, and verifies its result.
func (s *replaySystem) turn(ctx context.Context, j *replayJob, want digest, all []*local.Node) (*replayTurn, error) {
	ctx, cancel := context.WithTimeout(ctx, replayLimit)
	defer cancel()
	if err := s.replayer.prepare(ctx, j); err != nil {
		return nil, fmt.Errorf("prepare: %w", err)
	}
	runtime.GC()
	if err := awaitRest(ctx, all); err != nil {
		return nil, err
	}

	t := &replayTurn{}
	if cairn, ok := s.replayer.(*replayCairn); ok && j.kind == busyBuild {
		idle := func() error { return measure.Sleep(ctx, cairn.settings.duration()) }
		if err := cairn.appendDuring(ctx, &t.appendsBefore, idle); err != nil {
			return nil, err
		}
	}
	err := t.measure(s.cluster.nodes[0], func() error { return s.replayer.run(ctx, j, t) })
	if err == nil && j.kind != logScan && j.kind != pastRows {
		t.result, err = s.replayer.stored(ctx, j)
	}
	if err == nil && t.result != want {
		err = fmt.Errorf("%w: got %s, want %s", errWrongResult, t.result, want)
	}
	return t, err
}

// replayLimit ends a turn that hangs. It allows for an earlier release with the largest log.
const replayLimit = 3 * time.Hour

// measure records the time and the resources that work takes.
func (t *replayTurn) measure(server *local.Node, work func() error) error {
	used := func() cpu {
		return cpu{leader: secondsOf(processes(), server.PID()), clients: local.OwnCPUTime().Seconds()}
	}
	before := used()
	begun := time.Now()
	done := make(chan error)
	go func() { done <- work() }()
	for samples := time.Tick(20 * time.Millisecond); ; {
		t.peakMemory = max(t.peakMemory, residentBytes(server.PID()))
		select {
		case <-samples:
		case err := <-done:
			t.seconds = time.Since(begun).Seconds()
			t.cpu = used().since(before)
			return errors.Join(err, local.Check(server))
		}
	}
}
