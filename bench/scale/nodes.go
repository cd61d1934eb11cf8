package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// measureMemory reports the highest current and peak memory use of any node after the load.
func (b *bench) measureMemory(context.Context) ([]line, error) {
	currentKiB, peakKiB := 0, 0
	for _, n := range b.c.nodes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		if err != nil {
			return nil, err
		}
		currentKiB = max(currentKiB, kibibytes(text, "VmRSS"))
		peakKiB = max(peakKiB, kibibytes(text, "VmHWM"))
	}
	return []line{{"memory of a node", fmt.Sprintf("%d MiB, at most %d MiB", currentKiB>>10, peakKiB>>10)}}, nil
}

func kibibytes(status []byte, name string) int {
	found := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(status)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(string(found[1])) // the pattern matches only digits
	return n
}

// measureRestart kills a follower, if there is one, and then all nodes.
func (b *bench) measureRestart(ctx context.Context) (lines []line, err error) {
	kill := func(name string, nodes []*local.Node) {
		if err != nil {
			return
		}
		local.End(syscall.SIGKILL, nodes...)
		begun := time.Now()
		err = b.c.start(ctx)
		lines = append(lines, line{name, measure.Short(time.Since(begun))})
	}
	if n := b.c.follower(); n != nil {
		kill("one node ready after SIGKILL", []*local.Node{n})
	}
	kill("all nodes ready after SIGKILL", b.c.nodes)
	return lines, err
}

// measureReplacement kills a follower and deletes its data. It measures how long the node then takes to become a voter again and
// to serve the rows of all projections.
func (b *bench) measureReplacement(ctx context.Context) ([]line, error) {
	n := b.c.follower()
	if n == nil {
		return nil, nil
	}
	local.End(syscall.SIGKILL, n)
	if err := errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o755)); err != nil {
		return nil, err
	}
	var took time.Duration
	appends, err := b.besideAppends(ctx, func() error {
		begun := time.Now()
		if err := b.c.start(ctx); err != nil {
			return err
		}
		err := b.awaitProjections(ctx)
		took = time.Since(begun)
		return err
	})
	return []line{
		{"replacing a node during 500 appends/s", measure.Short(took)},
		{"those appends", appends.String()},
	}, err
}

// awaitPacked waits until all sealed segments are compressed, unless -uncompressed is set.
func (b *bench) awaitPacked(ctx context.Context) error {
	if b.s.uncompressed {
		return nil
	}
	return local.Await(ctx, packLimit, b.c.nodes, func(ctx context.Context) error {
		left, err := metric(ctx, b.c.leader, "cairn_log_unpacked_segments")
		if err == nil && left > 0 {
			err = errors.Join(fmt.Errorf("there are %d segments to pack", left), measure.Sleep(ctx, time.Second))
		}
		return err
	})
}

// measureDisk takes a snapshot so that all applied data is on disk, and waits until the segments are compressed. It allows two more seconds
// for the index to delete obsolete files.
func (b *bench) measureDisk(ctx context.Context) ([]line, error) {
	if _, err := request(ctx, b.c.leader, "POST", "/v1/snapshots", nil, 201); err != nil {
		return nil, err
	}
	if err := b.awaitPacked(ctx); err != nil {
		return nil, err
	}
	time.Sleep(2 * time.Second)
	events, err := b.position(ctx)
	if err != nil {
		return nil, err
	}
	log := blocks(b.c.leader.Dir, "logs/main/gen-*/log/*")
	index := blocks(b.c.leader.Dir, "logs/main/gen-*/state/*")
	return []line{
		{"disk for an event", fmt.Sprintf("%d bytes: log %d, index %d", (log+index)/events, log/events, index/events)},
		{"Raft's log on disk", fmt.Sprintf("%d MiB", blocks(b.c.leader.Dir, "raft/wal/*")>>20)},
	}, nil
}

// blocks returns how many bytes files take on disk. Files that are deleted meanwhile don't count.
func blocks(dir, pattern string) int {
	paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
	sum := 0
	for _, path := range paths {
		var st syscall.Stat_t
		if syscall.Stat(path, &st) == nil {
			sum += int(st.Blocks) * 512
		}
	}
	return sum
}

// metric returns a node's unlabelled metric, or 0 if it is missing.
func metric(ctx context.Context, n *local.Node, name string) (int, error) {
	r, err := request(ctx, n, "GET", "/metrics", nil, 200)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(r.Body), "\n"+name+" ")
	value, _, _ := strings.Cut(rest, "\n")
	if value == "" {
		return 0, nil
	}
	v, err := strconv.ParseFloat(value, 64)
	return int(v), err
}

func (b *bench) position(ctx context.Context) (int, error) {
	return metric(ctx, b.c.leader, "cairn_applied_position")
}
