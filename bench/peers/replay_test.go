package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cairn/bench/local"
	"cairn/internal/testutil/testbin"
)

// TestReplay runs every job on a tiny log. The run itself fails if a system returns a wrong result.
func TestReplay(t *testing.T) {
	systems := "cairn,postgres"
	if _, err := postgresPrograms(); err != nil {
		t.Logf("without Postgres, because %v", err)
		systems = "cairn"
	}
	dir, err := os.MkdirTemp("", "bench-peers") // the user that runs Postgres cannot access t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := errors.Join(os.Chmod(dir, 0o755), testbin.Node(filepath.Join(dir, "cairn-node")), testbin.Cairn(filepath.Join(dir, "cairn"))); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	err = run(t.Context(), []string{
		"-bin", dir, "-data", filepath.Join(dir, "data"), "-out", filepath.Join(dir, "report"), "-only", systems,
		"-jobs", "replay", "-replay-events", "250", "-replay-rows", "12", "-seconds", "0.05", "-rate", "20",
	}, &printed, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, j := range allReplayJobs {
		if !strings.Contains(printed.String(), "\n| "+j.title+" |") {
			t.Errorf("%q is missing in\n%s", j.title, &printed)
		}
	}
}

// generatedReplayer returns the correct results for its own log.
type generatedReplayer struct{ log replayLog }

func (generatedReplayer) can(*replayJob) bool                                { return true }
func (generatedReplayer) prepare(context.Context, *replayJob) error          { return nil }
func (generatedReplayer) run(context.Context, *replayJob, *replayTurn) error { return nil }

func (g generatedReplayer) stored(_ context.Context, j *replayJob) (digest, error) {
	return j.expected(g.log), nil
}

func TestReplay_MissingEventFails(t *testing.T) {
	server, err := local.NewNode("idle", t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start("sleep", "600"); err != nil {
		t.Fatal(err)
	}
	defer local.End(syscall.SIGKILL, server)

	j := &replayJob{models: []readModel{orderTotals}}
	complete := j.expected(replayLog{events: 101, streams: 10})
	for events, want := range map[int]error{101: nil, 100: errWrongResult} {
		system := replaySystem{cluster: &agedCluster{nodes: []*local.Node{server}}, replayer: generatedReplayer{replayLog{events, 10}}}
		if _, err := system.turn(t.Context(), j, complete, nil); !errors.Is(err, want) {
			t.Errorf("turn with %d of 101 events: got %v, want %v", events, err, want)
		}
	}
}

func TestReplayLog_Events(t *testing.T) {
	for batch := range (replayLog{events: 5000, streams: 5000}).batches(1) {
		for _, e := range batch {
			if len(e.data) != saleSize || !json.Valid(e.data) {
				t.Fatalf("got %s, want %d bytes of JSON", e.data, saleSize)
			}
		}
	}
}
