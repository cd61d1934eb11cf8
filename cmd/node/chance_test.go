package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/jepsen-lite/mistakes"
)

// A node with a bug in Apply detects that it has diverged, and rejoins with its peers' data. It exits permanently when it
// diverges a second time.
func TestDiverged_WrongProgram(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	overlay, err := mistakes.Overlay(t.TempDir()) // building with it also checks that every injectable bug compiles
	if err != nil {
		t.Fatal(err)
	}
	wrong := filepath.Join(t.TempDir(), "cairn-node")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s", "-overlay", overlay, "-o", wrong, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build with the patches in jepsen-lite/mistakes/list.go: %v\n%s", err, out)
	}
	c := newCluster(t, 3, small...)
	c.up()
	p := c.nodes[2]
	p.stop()
	p.wrap = []string{"env", mistakes.Variable + "=apply-clock", "sh", "-c", `shift; exec "$0" "$@"`, wrong}
	p.start()
	eventually.TrueOr(t, func() bool { // the injected bug uses the local clock, so any append makes the node diverge
		appendUntil(t, c.nodes[:2], "s", event.NewID())
		return !p.running()
	}, func() string { return "it goes on:\n" + tail(p.out()) })
	if out := p.out(); strings.Count(out, "events differ from those of the majority at position") != 2 || !strings.Contains(out, "exists already") {
		t.Errorf("it did not end twice:\n%s", tail(out))
	}
	if _, err := os.Stat(p.dir + ".diverged"); err != nil {
		t.Error(err)
	}
	for _, sound := range c.nodes[:2] {
		sound.mustGet("/v1/tree/head")
	}
}
