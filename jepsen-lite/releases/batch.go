package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/launch"
	"cairn/jepsen-lite/releases/app"
)

const (
	// batchSize is the number of seeds that share a cluster. More would cost more per seed, because an upcast also
	// rebuilds projections of other seeds.
	batchSize = 3
	// maxReleases keeps a batch within a log's limit on schemas.
	maxReleases = 40
	// concurrentReleases lets releases compete, without many scripts using the CPU while they wait for their turn.
	concurrentReleases = 2
	// atomicReleases is the cluster version from which 'cairn apply' activates a folder at one position.
	atomicReleases = 10
	// pinnedProjections is the cluster version from which projections record their schema versions.
	pinnedProjections = 11
)

// batch runs several seeds concurrently on one pair of clusters.
type batch struct {
	*settings
	apps   map[string]app.App
	report *report
	began  time.Time

	subject   *cluster // receives the releases
	reference *cluster // keeps the first definitions
	version   uint32   // cluster version of subject; changes only while no script runs
	upgraded  bool     // likewise
	evidence  string   // directory that is saved after a violation
	scripts   []*script
	modelled  []scenario    // the other scenarios, which need no reference
	journals  []*journal    // of all scenarios
	turns     chan struct{} // holds one value per running release
	lastTook  atomic.Int64  // duration of the latest release, from which interruptions are timed
}

func (b *batch) run(ctx context.Context, dir string, first, seeds int) error {
	b.began = time.Now()
	name := fmt.Sprint("releases-", first)
	dir = filepath.Join(dir, name)
	b.evidence = filepath.Join(dir, "evidence")
	if err := os.MkdirAll(b.evidence, 0o755); err != nil {
		return err
	}
	b.subject = &cluster{name: "subject", programs: b.current, logs: b.evidence}
	b.reference = &cluster{name: "reference", programs: b.current, logs: b.evidence}
	if b.upgradeFrom != "" {
		b.subject.programs = b.old
	}
	for i := range seeds {
		b.addSeed(first + i)
	}
	failure := b.play(ctx, dir)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	saved := filepath.Join(b.out, name)
	invalid := map[int]bool{}
	for _, j := range b.journals {
		failure = errors.Join(failure, os.WriteFile(filepath.Join(b.evidence, j.prefix+"trace.txt"), j.trace.Bytes(), 0o644))
		if j.failed() {
			invalid[j.seed] = true
			b.report.printf("seed %d: %s\n    see  %s", j.seed, j.violation, filepath.Join(saved, j.prefix+"trace.txt"))
		}
	}
	for i := range seeds {
		if invalid[first+i] {
			b.report.count(countInvalid)
		} else {
			b.report.count("seeds valid")
		}
	}
	if failure != nil {
		failure = fmt.Errorf("%w (see %s)", failure, saved)
	}
	if failure != nil || len(invalid) > 0 {
		failure = errors.Join(failure, os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(b.evidence)))
	}
	return errors.Join(failure, os.RemoveAll(dir))
}

func (b *batch) play(ctx context.Context, dir string) error {
	ports := launch.ManyPorts()
	defer ports.Close()
	defer b.subject.stop()
	defer b.reference.stop()
	if err := b.subject.start(ctx, ports, dir, b.nodes); err != nil {
		return err
	}
	if b.runs(scenarioSchemas) {
		if err := b.reference.start(ctx, ports, dir, 1); err != nil {
			return err
		}
	}
	defer b.all(ctx, scenario.stop)
	if err := b.readVersion(ctx); err != nil {
		return err
	}
	b.all(ctx, scenario.begin)
	if err := b.wipeHistories(ctx); err != nil {
		return err
	}
	if b.upgradeFrom != "" {
		if err := b.upgrade(ctx); err != nil {
			return err
		}
	}
	// Only scripts change the leader. They run last, because the models do not allow for lost leases and unknown outcomes.
	concurrently(b.modelled, func(s scenario) { s.play(ctx) })
	b.each(func(s *script) { s.play(ctx) })
	return b.subject.awaitReady(ctx) // no node may have crashed
}

// each runs one phase of all scripts concurrently.
func (b *batch) each(phase func(*script)) { concurrently(b.scripts, phase) }

// all runs one phase of all scenarios concurrently.
func (b *batch) all(ctx context.Context, phase func(scenario, context.Context)) {
	scenarios := slices.Clone(b.modelled)
	for _, s := range b.scripts {
		scenarios = append(scenarios, s)
	}
	concurrently(scenarios, func(s scenario) { phase(s, ctx) })
}

func concurrently[T any](items []T, do func(T)) {
	var running sync.WaitGroup
	for _, item := range items {
		running.Go(func() { do(item) })
	}
	running.Wait()
}

func (b *batch) readVersion(ctx context.Context) error {
	return await(ctx, "the cluster version to rise", func() (bool, error) {
		status, err := b.subject.client.Cluster(ctx)
		b.version = status.ClusterVersion
		return status.Upgrade == nil, err
	})
}

// wipePause is how long the leader may wait after the last deletion before it begins another round of wiping (quietTime in
// feature/removal).
const wipePause = 2 * time.Minute

// wipeHistories makes the first deletions of all scenarios, and waits until they are wiped. A projection that reads whole payloads
// holds them back, so that one round usually suffices. An earlier round that an erasure has prolonged still causes a wipePause.
func (b *batch) wipeHistories(ctx context.Context) error {
	c := b.subject.client
	defined, err := c.DefineProjection(ctx, "hold", []byte(`{"match": {"within": ["s*", "relic*"]}, "key": "'all'", "when": {"*": "{'last': event.data}"}}`))
	if err != nil {
		return err
	}
	if err := c.WaitLive(ctx, "hold", defined.Generation, nil); err != nil {
		return err
	}
	b.all(ctx, scenario.deleteHistory)
	if err := c.DeleteProjection(ctx, "hold"); err != nil && !client.IsNotFound(err) {
		return err
	}
	return awaitWithin(ctx, wipePause+patience, "deleted events to be wiped", func() (bool, error) { return b.isWiped(ctx) })
}

// isWiped reports whether nodes treat the payloads of all deleted events as absent.
func (b *batch) isWiped(ctx context.Context) (bool, error) {
	retained := map[uint64]bool{}
	for e, err := range b.subject.client.AllOfStream(ctx, event.StreamDeletions, client.ReadOptions{}) {
		switch {
		case client.IsNotFound(err):
		case err != nil:
			return false, err
		case e.Type == event.TypeStreamsDeleted:
			retained[e.Position] = true
		case e.Type == event.TypeDeletionsReleased:
			released, err := event.DecodeRelease(&e)
			if err != nil {
				return false, err
			}
			for _, position := range released.Deletions {
				delete(retained, position)
			}
		}
	}
	return len(retained) == 0, nil
}
