package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/internal/testutil/testbin"
)

// withoutEngines is a store that skips the jobs of River and DBOS, which would take too long to compile.
type withoutEngines struct{ agedServer }

func (w withoutEngines) can(j *job) bool { return !j.isTask() && w.agedServer.can(j) }

// TestAged runs every kind of job for a moment, with few callers. Each caller makes at least one call, and checks what it gets.
func TestAged(t *testing.T) {
	stores := "cairn,postgres"
	if _, err := postgresPrograms(); err != nil {
		t.Logf("without Postgres, because %v", err)
		stores = "cairn"
	}
	dir, err := os.MkdirTemp("", "bench-peers") // the user that runs Postgres cannot access t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := testbin.Node(filepath.Join(dir, "cairn-node")); err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", filepath.Join(dir, "bench-caller"), "./bench/caller")
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s, err := parse([]string{
		"-bin", dir, "-data", filepath.Join(dir, "data"), "-out", filepath.Join(dir, "report"), "-only", stores,
		"-jobs", "aged,command64,row64,page64,mix,job64,workflow64", "-tokens",
		"-streams", "100", "-seconds", "0.05", "-warmup", "0", "-repeat", "2", "-secret", "-https",
	}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for i := range s.jobs {
		j := &s.jobs[i]
		j.callers, j.newStreams = min(j.callers, 3), min(j.newStreams, 3)
	}
	if s.aged[0].name == postgresName {
		s.aged[0].start = func(ctx context.Context, s *settings, c *agedCluster) error {
			err := startPostgres(ctx, s, c)
			c.server = withoutEngines{c.server}
			return err
		}
	}
	if err := os.Mkdir(s.data, 0o755); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	if err := s.measureAged(t.Context(), &printed, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, j := range s.jobs {
		if !strings.Contains(printed.String(), "\n| "+j.title) {
			t.Errorf("%q is missing in\n%s", j.title, &printed)
		}
	}
}

func TestCarts_LieFarApart(t *testing.T) {
	const streams = 2500
	var orders [2][]string
	carts := newCarts()
	for i := range orders {
		for batch := range carts.pass(streams, i+1) {
			for _, e := range batch {
				if orders[i] = append(orders[i], e.stream); len(e.data) < 250 || len(e.data) > 262 {
					t.Fatalf("%d bytes: %s", len(e.data), e.data)
				}
			}
		}
		if got := len(slices.Compact(slices.Sorted(slices.Values(orders[i])))); got != streams || len(orders[i]) != streams {
			t.Errorf("a pass has %d events in %d streams", len(orders[i]), got)
		}
	}
	if slices.Equal(orders[0], orders[1]) {
		t.Error("each event has the same neighbours as the one before it")
	}
}

func TestAgedReport(t *testing.T) {
	s, err := parse([]string{"-jobs", "busy,follow"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	r := &agedReport{settings: s, figures: map[cell]*agedFigure{}}
	for i := range s.aged {
		r.clusters = append(r.clusters, &agedCluster{agedStore: &s.aged[i], version: "1"})
	}
	postgres, cairn, busy, follow, l := r.clusters[0], r.clusters[1], &s.jobs[0], &s.jobs[1], &s.languages[0]
	calls := func(n int) []int64 { return slices.Repeat([]int64{1000}, n) }
	for _, n := range []int{200, 600} {
		r.of(busy, l, postgres).add(&outcome{Took: calls(n), Longest: 200_000}, 1, cpu{}, 0)
	}
	for _, longest := range []int64{2_600_000, 1000} {
		r.of(busy, l, cairn).add(&outcome{Took: calls(100), Longest: longest, GaveUp: 1}, 1, cpu{0.1, 0.02, 0.05}, 90<<20, 50<<20, 40<<20)
	}
	r.of(follow, l, cairn).add(&outcome{Took: calls(1), Others: []int64{6000}}, 1, cpu{}, 0)
	for _, line := range []string{
		"| 8 callers on one stream, one client | 400 (1.00 ms, 1.00 ms) | 100 (1.00 ms, 1.00 ms) **0.33** (0.17–0.50), gave up: 2 |",
		"| their longest wait | 200 ms | 2.60 s |",
		"delay on the leader |  | (1.00 ms, 1.00 ms) |\n| the same on the other nodes |  | (6.00 ms, 6.00 ms) |",
		"| 1000 + 200 + 500; [90 50 40] MiB |",
	} {
		if !strings.Contains(r.String(), line) {
			t.Errorf("%s\nis missing in\n%s", line, r)
		}
	}
}
