package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// Each step has its own store, which usually starts as a copy of the previous one. All stores are therefore measured within
// minutes of each other, however long loading takes. A single node loads them, which takes a third of the CPU time of a cluster.

const (
	// loadedFile holds the number of appends that a store has acknowledged. A resumed run repeats later ones, and the
	// nodes deduplicate them by event ID.
	loadedFile = "loaded"
	// loadStep is the number of events after which the loader records its progress and waits for the projections.
	loadStep = 100_000
	// These are estimates, in bytes, that include the index. The first is for the default events, and the second for -small.
	diskPerEvent      = 350
	diskPerSmallEvent = 200
	// diskPerPlainSmallEvent is the same before compression.
	diskPerPlainSmallEvent = 280
	// diskPerNode covers the Raft log, the segments that are not compressed yet, and the node's reserve.
	diskPerNode = 1 << 30
	settleLimit = time.Hour
	// packLimit allows for compression, which uses at most half a core, and shares that with the removal of expired data.
	packLimit = 6 * time.Hour
)

// projections are live while a store grows. They are keyed by stream, by tag and by a data field.
var projections = map[string]string{
	"carts":     `{"match":{"category":"cart","types":["Opened"]},"init":{},"when":{"Opened":"{'first': event.data.sku}"}}`,
	"customers": `{"match":{"category":"cart","types":["Closed"]},"key":"event.tags[0]","init":{"n":0},"when":{"Closed":"{'n': state.n + 1}"}}`,
	"products":  `{"match":{"types":["Closed"]},"key":"event.data.sku","init":{"n":0},"when":{"Closed":"{'n': state.n + event.data.quantity}"}}`,
}

func (s *settings) storeDir(step int) string {
	return filepath.Join(s.data, strconv.Itoa(s.steps[step]))
}

// claim creates the data directory, or accepts one that a run with the same settings left.
func (s *settings) claim() error {
	marker := filepath.Join(s.data, "bench-scale")
	want := fmt.Sprintln("rows", s.steps, "nodes", s.nodes, "small", s.small, "bulk", s.bulk)
	if found, err := os.ReadFile(marker); err == nil && string(found) == want {
		return nil
	}
	var disk syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(s.data), &disk); err != nil {
		return fmt.Errorf("check the free space in %s: %w", filepath.Dir(s.data), err)
	}
	if free, needed := int(disk.Bavail)*int(disk.Bsize), s.neededDisk(); free < needed {
		return fmt.Errorf("the run needs %d MiB of disk, but %d MiB are free: lower -rows or change -data", needed>>20, free>>20)
	}
	if err := os.Mkdir(s.data, 0o755); err != nil {
		return fmt.Errorf("-data must be new, or left by a run with the same -rows, -nodes, -small and -bulk: %w", err)
	}
	return os.WriteFile(marker, []byte(want), 0o644)
}

// neededDisk estimates the peak use of the disk, in bytes. While a step is measured, its followers and the later stores exist too.
func (s *settings) neededDisk() int {
	perEvent := diskPerEvent
	if s.small {
		perEvent = diskPerSmallEvent
	}
	if s.uncompressed {
		perEvent = diskPerPlainSmallEvent
		if !s.small {
			perEvent += eventSize
		}
	}
	stored, peak := 0, 0
	for _, events := range s.steps {
		stored += events
	}
	for _, events := range s.steps {
		stored += (s.nodes - 1) * events
		peak = max(peak, stored)
		if !s.keep {
			stored -= s.nodes * events
		}
	}
	return peak*perEvent + s.nodes*diskPerNode
}

// clusterOf returns the first nodes of a step's cluster, without starting them.
func (s *settings) clusterOf(step, nodes int) (*cluster, error) {
	dir := s.storeDir(step)
	return newCluster(&settings{nodes: nodes, binary: s.binary, data: dir, out: filepath.Join(s.out, filepath.Base(dir))})
}

// openStore prepares the store of a step for loading, without starting its node.
func openStore(s *settings, step int) (*bench, error) {
	dir := s.storeDir(step)
	continuesPrevious := step > 0 && s.bulkEvents(step) == 0
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && continuesPrevious {
		partial := dir + ".partial"
		if err := errors.Join(os.RemoveAll(partial), os.CopyFS(partial, os.DirFS(s.storeDir(step-1)))); err != nil {
			return nil, err
		}
		if err := os.Rename(partial, dir); err != nil {
			return nil, err
		}
	}
	c, err := s.clusterOf(step, 1)
	if err != nil {
		return nil, err
	}
	b := &bench{s: s, c: c, g: newGenerator(s.steps), step: step}
	b.g.sorted = s.bulkEvents(step) / batchEvents
	if s.small {
		b.g.shrink()
	}
	text, err := os.ReadFile(filepath.Join(dir, loadedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err == nil {
		b.batches, err = strconv.Atoi(string(text))
	}
	return b, err
}

// bulkSettings trade memory and restart time for loading speed. The last settledEvents of each store are loaded with
// the default settings and random IDs, so that the upper levels of the index have their usual shape.
var bulkSettings = []string{"GOMEMLIMIT=6GiB", "CAIRN_SAVEPOINT_BYTES=512MiB", "CAIRN_SNAPSHOT_BYTES=1GiB"}

const settledEvents = 10_000_000

// bulkEvents returns how many events of a step are loaded with bulkSettings and ascending IDs. A store that has any starts empty,
// because the random IDs of the previous store would lie between them.
func (s *settings) bulkEvents(step int) int {
	if !s.bulk {
		return 0
	}
	return max(0, s.steps[step]-settledEvents)
}

// grow loads the store up to target events, with additional environment variables for the nodes.
func (b *bench) grow(ctx context.Context, target int, env []string, progress io.Writer) error {
	if b.loaded() >= target {
		return nil
	}
	for _, n := range b.c.nodes {
		n.Env = append(os.Environ(), env...)
		defer func() { n.Env = nil }()
	}
	defer local.End(syscall.SIGTERM, b.c.nodes...)
	if err := b.c.start(ctx); err != nil {
		return err
	}
	if err := b.define(ctx); err != nil {
		return err
	}
	for b.loaded() < target {
		from := b.loaded()
		begun := time.Now()
		used := b.cpuTime()
		if _, err := b.extend(ctx, min(target, from+10*loadStep)); err != nil {
			return err
		}
		events := b.loaded() - from
		fmt.Fprintf(progress, "%s events loaded: %s events/s, %s of CPU per event\n", measure.Count(b.loaded()),
			measure.Count(float64(events)/time.Since(begun).Seconds()), (b.cpuTime()-used)/time.Duration(events))
	}
	if target < b.s.steps[b.step] {
		return b.awaitExpiry(ctx)
	}
	// Compression yields to appends, so most of it is still to do. Followers would need more disk, and each would repeat it.
	fmt.Fprintln(progress, "waiting for the node's background work")
	return errors.Join(b.awaitExpiry(ctx), b.awaitPacked(ctx))
}

// awaitExpiry waits until no stream is due for deletion. It ignores the timeout of an attempt, because a node with a large log
// spends longer than that on counting.
func (b *bench) awaitExpiry(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	return local.Await(ctx, settleLimit, b.c.nodes, func(context.Context) error {
		var expiry struct{ Rules []struct{ Streams int } }
		err := getJSON(ctx, b.c.leader, "/v1/expiry", &expiry)
		if err == nil && (len(expiry.Rules) != 1 || expiry.Rules[0].Streams > 0) {
			err = errors.Join(fmt.Errorf("expiry is behind: %+v", expiry), measure.Sleep(ctx, 5*time.Second))
		}
		return err
	})
}

// define creates the projections of an empty store, and renews the expiry rule. Expiry would otherwise lag by the time
// for which the store was stopped.
func (b *bench) define(ctx context.Context) error {
	for name, definition := range projections {
		if b.batches > 0 {
			break
		}
		if _, err := request(ctx, b.c.leader, "PUT", "/v1/projections/"+name, []byte(definition), 200, 202); err != nil {
			return err
		}
	}
	if _, err := request(ctx, b.c.leader, "DELETE", "/v1/expiry/session", nil, 204, 404); err != nil {
		return err
	}
	_, err := request(ctx, b.c.leader, "PUT", "/v1/expiry/session", []byte(`{"after":"10s"}`), 200)
	return err
}

// extend loads the store up to a number of events. The projections keep up, as they do when a log grows over years.
func (b *bench) extend(ctx context.Context, events int) (*measure.Histogram, error) {
	all := &measure.Histogram{}
	for b.loaded() < events {
		took, err := b.load(ctx, min(events, b.loaded()+loadStep))
		if err != nil {
			return all, err
		}
		all.Merge(took)
		path := filepath.Join(b.s.storeDir(b.step), loadedFile)
		if err := os.WriteFile(path+".new", []byte(strconv.Itoa(b.batches)), 0o644); err != nil {
			return all, err
		}
		if err := errors.Join(os.Rename(path+".new", path), b.awaitProjections(ctx)); err != nil {
			return all, err
		}
	}
	return all, nil
}

func (b *bench) awaitProjections(ctx context.Context) error {
	position, err := b.position(ctx)
	if err != nil {
		return err
	}
	for name := range projections {
		if err := awaitRows(ctx, b.c.nodes, "/v1/projections/"+name, position); err != nil {
			return err
		}
	}
	return nil
}

// loaded returns the number of generated events in the store.
func (b *bench) loaded() int { return b.batches * batchEvents }

// cpuTime returns the leader's CPU time since its start, or 0 on systems that do not report it.
func (b *bench) cpuTime() time.Duration {
	used, _ := local.CPUTime(b.c.leader.PID())
	return used
}
