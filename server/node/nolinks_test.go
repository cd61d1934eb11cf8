package node_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Restores, snapshots, restarts and catch-up work without hard links, with the errors of both FAT and network shares.
func TestNode_NoHardLinks(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	old := nodetest.Start(t, "n1", nil)
	old.Append(300)
	saved, _ := old.Save()
	old.Stop()
	for name, refusal := range map[string]error{"FAT": syscall.EPERM, "a share": syscall.ENOTSUP} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var refused atomic.Int64
			fs := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind != errorfs.OpLink {
					return nil
				}
				refused.Add(1)
				return &os.LinkError{Op: "link", Old: op.Path, New: "x", Err: refusal}
			}))
			data := filepath.Join(t.TempDir(), "data")
			_, err := backup.Restore(t.Context(), backup.RestoreOptions{FS: fs, From: saved, Data: data, NodeID: "r1", Raft: "127.0.0.1:7071", Now: time.Now})
			if err != nil {
				t.Fatal(err)
			}
			on := func(o *node.Options) { o.Dir, o.FS, o.Stores = data, fs, nil }
			first := nodetest.Start(t, "r1", on)
			eventually.True(t, "it to lead", func() bool { return first.Cluster().Ready() == nil })
			first.Append(300)
			if err := first.Cluster().Snapshot(t.Context()); err != nil {
				t.Errorf("a snapshot: %v", err)
			}
			second := nodetest.Start(t, "r2", func(o *node.Options) { o.FS = fs }, first.Gossip)
			second.Await(first)
			second.Stop()
			first.Stop()
			if refused.Load() == 0 {
				t.Error("nobody asked for a link")
			}
			again := nodetest.Start(t, "r1", on)
			eventually.True(t, "it to start again", func() bool { return again.Machine().LogID() != "" })
		})
	}
}
