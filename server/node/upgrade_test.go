package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"cairn/event"
	"cairn/feature/backup"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A node of release 0.2 is upgraded and starts archiving. The archive can be restored both before and after the cluster version
// advances.
func TestArchive_Upgrade(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	const fixture = "testdata/fixture-5"
	golden, err := os.ReadFile(fixture + ".ndjson")
	rows, rerr := os.ReadFile(fixture + ".rows")
	data, dir := filepath.Join(t.TempDir(), "data"), t.TempDir()
	if err := errors.Join(err, rerr, unpack(fixture+".tar.gz", data)); err != nil {
		t.Fatal(err)
	}
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.Archiving(dir)(o)
		o.Dir, o.Stores, o.Cluster.UpgradeAfter = data, nil, time.Hour
	})
	for _, version := range []uint32{3, event.ClusterVersionNewest} {
		if is := w.Cluster().Status(t.Context()).ClusterVersion; is != version {
			t.Fatalf("cluster version %d, want %d", is, version)
		}
		w.Append(100)
		_, last := w.Machine().Applied()
		w.AwaitArchive()
		files, from, err := backup.Open(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		restored := filepath.Join(t.TempDir(), "data")
		made, err := backup.Restore(t.Context(), backup.RestoreOptions{FS: vfs.Default, FromFS: files, From: from, Data: restored, NodeID: "n1", Raft: "127.0.0.1:7071", Now: time.Now})
		if err != nil || made.Position < last || len(made.Damaged) > 0 {
			t.Fatalf("with cluster version %d: restored %+v, want position %d: %v", version, made, last, err)
		}
		openFixture(t, restored, golden, rows)
		if err := w.Cluster().Upgrade(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}
}

// The term and the vote get their checksums when the cluster version advances, without an election, and not before.
func TestUpgrade_ChecksumsTermAndVote(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		data := filepath.Join(t.TempDir(), "data")
		noError(t, unpack("testdata/fixture-5.tar.gz", data))
		w := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores, o.Cluster.UpgradeAfter = data, nil, time.Hour })
		if w.Append(1); upgraded {
			noError(t, w.Cluster().Upgrade(t.Context(), false))
		}
		w.Stop()
		db, err := raftboltdb.NewBoltStore(filepath.Join(data, "raft", "stable.db"))
		noError(t, err)
		for _, key := range []string{"CurrentTerm", "Vote"} {
			value, err := db.Get([]byte(key))
			if summed := len(value) > 8 && value[len(value)-5] == 0; err != nil || summed != upgraded {
				t.Errorf("upgraded: %t, but %s is %x, %v", upgraded, key, value, err)
			}
		}
		noError(t, db.Close())
	}
}
