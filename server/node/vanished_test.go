package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// A running node notices when a file to which it writes is gone.
func TestNode_PartVanishes(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	o := options(t, filepath.Join(dir, "data"))
	ended := make(chan error, 1)
	o.OnFatal = func(err error) {
		select {
		case ended <- err:
		default:
		}
	}
	n, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop()
	if out, err := n.Cluster().Propose(t.Context(), &event.Append{Events: []event.Event{{Stream: "s", Type: "T"}}}); err != nil || !out.OK() {
		t.Fatalf("append: %+v, %v", out, err)
	}
	away := filepath.Join(dir, "away")
	for _, pattern := range []string{"raft", "raft/stable.db", "raft/wal/*.wal", "logs", "logs/main/gen-*/log", "logs/main/gen-*/log/*.seg"} {
		paths, err := filepath.Glob(filepath.Join(o.Dir, pattern))
		if err != nil || len(paths) != 1 {
			t.Fatalf("%s: %v, %v", pattern, paths, err)
		}
		if err := errors.Join(n.Present(), os.Rename(paths[0], away)); err != nil {
			t.Fatal(err)
		}
		if err := n.Present(); !errors.As(err, new(*datadir.VanishedError)) {
			t.Errorf("without %s: %v", pattern, err)
		}
		if err := os.Rename(away, paths[0]); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.RemoveAll(filepath.Join(o.Dir, "raft")); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; !errors.As(err, new(*datadir.VanishedError)) {
		t.Errorf("the node ends with %v", err)
	}
}

// A node whose state has lost its write-ahead log asks for a restart, because it can take no snapshot.
func TestNode_StateWALVanishes(t *testing.T) {
	t.Parallel()
	var fatal atomic.Pointer[error]
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		o.OnFatal = func(err error) { fatal.CompareAndSwap(nil, &err) }
	})
	w.Append(10)
	eventually.True(t, "a fatal error", func() bool {
		files, err := filepath.Glob(filepath.Join(w.Options.Dir, "logs/main/gen-*/state/*.log"))
		noError(t, err)
		for _, file := range files {
			noError(t, os.RemoveAll(file))
		}
		w.Append(10)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_ = w.Cluster().Snapshot(ctx) // it succeeds if Pebble has just begun another file
		return fatal.Load() != nil
	})
	if err := *fatal.Load(); !errors.As(err, new(*node.RestartError)) {
		t.Errorf("fatal error = %v, want a *RestartError", err)
	}
}
