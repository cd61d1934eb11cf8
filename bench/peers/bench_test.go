package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/bench/measure"
	"cairn/event"
	"cairn/internal/testutil/testbin"
)

// TestRun measures Cairn alone for a short time, and for longer if a busy machine completes nothing
// in that time.
func TestRun(t *testing.T) {
	bin := t.TempDir()
	if err := testbin.Node(filepath.Join(bin, "cairn-node")); err != nil {
		t.Fatal(err)
	}
	for _, seconds := range []string{"0.3", "3", "30"} {
		dir := t.TempDir()
		data, out := filepath.Join(dir, "data"), filepath.Join(dir, "report")
		var printed strings.Builder
		err := run(t.Context(), []string{"-bin", bin, "-data", data, "-out", out, "-jobs", "fresh", "-only", "HTTP", "-seconds", seconds, "-warmup", "0", "-events", "1000"}, &printed, io.Discard)
		if _, left := os.Stat(data); !errors.Is(left, os.ErrNotExist) {
			t.Fatalf("the data directory still exists: %v", left)
		}
		if err != nil {
			t.Logf("%s seconds: %v", seconds, err)
			continue
		}
		if part := "| 1 writer | 64 writers | 256 writers | 8 writers × 100 events | scan |"; !strings.Contains(printed.String(), part) {
			t.Errorf("%q is missing in\n%s", part, printed.String())
		}
		return
	}
	t.Fatal("nothing was measured")
}

func TestRun_KeepsExistingDirectory(t *testing.T) {
	data := t.TempDir()
	if err := run(t.Context(), []string{"-data", data, "-only", "cairn"}, io.Discard, io.Discard); !errors.Is(err, os.ErrExist) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(data); err != nil {
		t.Error(err)
	}
}

func TestParse_Rejects(t *testing.T) {
	for _, args := range []string{"-seconds 0", "-seconds NaN", "-warmup -1", "-repeat 0", "-events 10", "-events 1500", "-only kafka", "-jobs load", "-jobs load1 -only etcd", "-languages cobol", "-streams 99", "-tokens", "-replay-rows 0", "-replay-events 10", "-jobs replay -fsync 1ms", "all"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s: accepted", args)
		}
	}
}

func TestEvents(t *testing.T) {
	if len(payload) != 256 {
		t.Errorf("an event has %d bytes", len(payload))
	}
	body, err := io.ReadAll(eventsBody(1))
	if err != nil {
		t.Fatal(err)
	}
	if e, err := event.DecodeNew(body); err != nil || string(e.Data) != string(payload) {
		t.Errorf("got %+v, %v", e, err)
	}
}

// The report is built from made-up results of two stores, chosen so that its figures are easy to verify.
func TestReport(t *testing.T) {
	r := newReport(&settings{stores: []*contender{{name: "Peer, fast"}, {name: "Ours"}}})
	var took measure.Histogram
	for i := range 3 {
		took.Add(time.Duration(i+1) * time.Millisecond)
	}
	for i, rate := range []int{9000, 2500} {
		s := r.stores[i]
		s.version = "1.2"
		for j := range s.figures {
			s.figures[j] = figure{events: rate * 2, seconds: 2, took: took}
		}
	}
	r.stores[0].figures[0].failed = 2
	r.stores[1].figures[0].cpu = cpu{leader: 1, followers: 0.5, clients: 0.25}
	r.stores[1].idle = figure{seconds: 10, cpu: cpu{leader: 0.3, followers: 0.1}}
	for _, line := range []string{
		"| Peer 1.2, fast | 9,000 (2.01 ms, 3.00 ms), failed: 2 | 9,000 (2.01 ms, 3.00 ms) |",
		"| Ours 1.2 | 200 + 100 + 50 | 0 + 0 + 0 | 0 + 0 + 0 | 0 + 0 + 0 | 5.0 |",
	} {
		if !strings.Contains(r.String(), line) {
			t.Errorf("%s\nis missing in\n%s", line, r)
		}
	}
}
