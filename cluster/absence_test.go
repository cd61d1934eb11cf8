package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"

	"cairn/cluster/storage"
)

// A node that was partitioned for a minute catches up within a second of reconnecting.
func TestContactTransport_InACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		away := (l + 1) % 3
		c.hub.setCut(nodeID(away), true)
		for i := range 60 {
			c.propose(l, fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		c.hub.setCut(nodeID(away), false)
		begun := time.Now()
		if err := c.nodes[away].ReadIndex(t.Context()); err != nil || time.Since(begun) > time.Second {
			t.Errorf("it has everything after %s: %v", time.Since(begun), err)
		}
	})
}

// A snapshot from the new leader replaces some or all of a node's uncommitted entries. Replication resumes after the
// installation, even if the leader repeats it. The test uses raft-wal, which keeps deleted entries in its newest file.
func TestInstall_OverUncommittedEntries(t *testing.T) {
	for beyond := range uint64(3) {
		for installs := 1; installs <= 2; installs++ {
			t.Run(fmt.Sprintf("%d entries beyond the snapshot, %d installs", beyond, installs), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { installOverUncommitted(t, beyond, installs) })
			})
		}
	}
}

func installOverUncommitted(t *testing.T, beyond uint64, installs int) {
	c := newMemCluster(t, 3, func(_ int, cfg *Config) {
		cfg.TrailingBytes = 1
		wal, err := storage.OpenWAL(t.TempDir(), walfs.New(), &metadb.BoltMetaDB{}, 1<<20, cfg.Logger)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := wal.Close(); err != nil {
				t.Error(err)
			}
		})
		cfg.Stores.Log = wal
	})
	defer c.closeAll()
	old := c.leader()
	c.propose(old, "1")
	time.Sleep(time.Second)
	c.hub.setCut(nodeID(old), true)
	for range 10 {
		c.nodes[old].raft.Apply([]byte("lost"), 0)
	}
	time.Sleep(5 * time.Second)
	end, _ := c.nodes[old].log.LastIndex()
	l := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.leadership.load().accepts() })
	last := func() uint64 { i, _ := c.nodes[l].log.LastIndex(); return i }
	proposed := 1
	for ; last() < end-beyond; proposed++ {
		c.propose(l, fmt.Sprint(proposed+1))
	}
	if err := c.nodes[l].raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if list, err := c.snaps[l].List(); err != nil || list[0].Index != end-beyond {
		t.Fatalf("snapshots %+v, %v; want one up to entry %d", list, err, end-beyond)
	}
	if err := c.nodes[l].dropEntries(c.nodes[l].firstNeeded()); err != nil {
		t.Fatal(err)
	}

	c.hub.losesInstallResponse.Store(installs > 1)
	c.hub.setCut(nodeID(old), false)
	c.propose(l, "last")
	if err := c.nodes[old].ReadIndex(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := c.machines[old].events(); len(got) != proposed+1 || c.machines[old].restores != 1 {
		t.Errorf("it has %v after %d installs, want %d events after one", got, c.machines[old].restores, proposed+1)
	}
	for index := range end + 1 { // as a leader, the node would send what it finds
		var e raft.Log
		if c.nodes[old].log.GetLog(index, &e) == nil && string(e.Data) == "lost" {
			t.Errorf("its log still serves the uncommitted entry %d", index)
		}
	}
}
