package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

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
)

// batch runs several seeds concurrently on one pair of clusters.
type batch struct {
	*settings
	apps   map[string]app.App
	report *report

	subject   *cluster // receives the releases
	reference *cluster // keeps the first definitions
	version   uint32   // cluster version of subject; changes only while no script runs
	upgraded  bool     // likewise
	evidence  string   // directory that is saved after a violation
	scripts   []*script
	turns     chan struct{} // holds one value per running release
	lastTook  atomic.Int64  // duration of the latest release, from which interruptions are timed
}

func (b *batch) run(ctx context.Context, dir string, first, seeds int) error {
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
		b.scripts = append(b.scripts, newScript(b, first+i, false /* relic */))
		if b.upgradeFrom != "" && (first+i)%2 == 0 {
			b.scripts = append(b.scripts, newScript(b, first+i, true /* relic */))
		}
	}
	failure := b.play(ctx, dir)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	saved := filepath.Join(b.out, name)
	keep := failure != nil
	for _, s := range b.scripts {
		failure = errors.Join(failure, os.WriteFile(filepath.Join(b.evidence, s.prefix+"trace.txt"), s.trace.Bytes(), 0o644))
		if s.violation != "" {
			keep = true
			b.report.count(countInvalid)
			b.report.printf("seed %d: %s\n    see  %s", s.seed, s.violation, filepath.Join(saved, s.prefix+"trace.txt"))
		} else if !s.relic {
			b.report.count("seeds valid")
		}
	}
	if failure != nil {
		failure = fmt.Errorf("%w (see %s)", failure, saved)
	}
	if keep {
		failure = errors.Join(failure, os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(b.evidence)))
	}
	return errors.Join(failure, os.RemoveAll(dir))
}

func (b *batch) play(ctx context.Context, dir string) error {
	ports := launch.ManyPorts()
	defer ports.Close()
	defer b.subject.stop()
	defer b.reference.stop()
	if err := errors.Join(b.subject.start(ctx, ports, dir, b.nodes), b.reference.start(ctx, ports, dir, 1)); err != nil {
		return err
	}
	defer b.each(func(s *script) { s.retire(ctx, s.deployments...) })
	if err := b.readVersion(ctx); err != nil {
		return err
	}
	b.each(func(s *script) { s.begin(ctx) })
	if err := b.wipeHistories(ctx); err != nil {
		return err
	}
	if b.upgradeFrom != "" {
		if err := b.upgrade(ctx); err != nil {
			return err
		}
	}
	b.each(func(s *script) {
		if s.relic {
			s.refold(ctx)
			return
		}
		for range b.releases {
			s.round(ctx, s.releaseOptions())
		}
		s.finish(ctx)
	})
	return b.subject.awaitReady(ctx) // no node may have crashed
}

// each runs one phase of all scripts concurrently.
func (b *batch) each(phase func(*script)) {
	var scripts sync.WaitGroup
	for _, s := range b.scripts {
		scripts.Go(func() { phase(s) })
	}
	scripts.Wait()
}

func (b *batch) readVersion(ctx context.Context) error {
	return await(ctx, "the cluster version to rise", func() (bool, error) {
		status, err := b.subject.client.Cluster(ctx)
		b.version = status.ClusterVersion
		return status.Upgrade == nil, err
	})
}

// wipeHistories makes the first deletions of all scripts, and waits until they are wiped. The leader pauses for up to
// minutes after each round of wiping, so a projection that reads whole payloads holds the deletions back for a single round.
func (b *batch) wipeHistories(ctx context.Context) error {
	c := b.subject.client
	defined, err := c.DefineProjection(ctx, "hold", []byte(`{"match": {"within": ["s*", "relic*"]}, "key": "'all'", "when": {"*": "{'last': event.data}"}}`))
	if err != nil {
		return err
	}
	if err := c.WaitLive(ctx, "hold", defined.Generation, nil); err != nil {
		return err
	}
	b.each(func(s *script) { s.deleteHistory(ctx) })
	if err := c.DeleteProjection(ctx, "hold"); err != nil && !client.IsNotFound(err) {
		return err
	}
	return await(ctx, "deleted events to be wiped", func() (bool, error) { return b.isWiped(ctx) })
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
