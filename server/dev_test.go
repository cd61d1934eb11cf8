package server

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/testnode"
)

// Three nodes in one process form a cluster, and keep their data across a restart.
func TestDev(t *testing.T) {
	dir := t.TempDir()
	nodes := devNodes(dir)
	for i := range nodes {
		nodes[i].HTTP, nodes[i].Raft, nodes[i].Gossip = testnode.FreeAddress(t), testnode.FreeAddress(t), testnode.FreeAddress(t)
	}
	for round := range 2 {
		ctx, cancel := context.WithCancel(t.Context())
		var seen string
		err := dev(ctx, "v0", nodes, os.Getenv, os.Stderr, func(urls []string) {
			defer cancel()
			if again := dev(ctx, "v0", nodes, os.Getenv, io.Discard, nil); again == nil || !strings.Contains(again.Error(), "is in use") {
				t.Errorf("a second one beside it: %v", again)
			}
			if round == 0 {
				a, err := http.Post(urls[0]+"/v1/streams/s/events", "application/json", strings.NewReader(`{"type":"T","id":"first"}`))
				if err != nil || a.StatusCode != http.StatusCreated {
					t.Errorf("append: %v, %v", a, err)
				}
			}
			a, err := http.Get(urls[2] + "/v1/streams/s/events")
			if err != nil {
				t.Error(err)
				return
			}
			b, _ := io.ReadAll(a.Body)
			seen = string(b)
		})
		if err != nil || !strings.Contains(seen, `"first"`) {
			t.Fatalf("round %d: %v, node 3 has %s", round, err, seen)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "node-3.log")); err != nil {
		t.Error(err)
	}
}
