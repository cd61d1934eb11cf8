package raftdisk

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

func openEmpty(t *testing.T) (raft.LogStore, raft.StableStore) {
	disk := vfs.NewMem()
	if err := disk.MkdirAll("raft/wal", 0o755); err != nil {
		t.Fatalf("create the directory: %v", err)
	}
	log, stable, err := Open(disk, "raft", 4096)
	if err != nil {
		t.Fatalf("open the stores: %v", err)
	}
	t.Cleanup(func() {
		if err := log.Close(); err != nil {
			t.Errorf("close the log: %v", err)
		}
	})
	return log, stable
}

func TestContract_LogStore(t *testing.T) {
	clustertest.CheckLogStore(t, func(t *testing.T) raft.LogStore {
		log, _ := openEmpty(t)
		return log
	})
}

func TestContract_StableStore(t *testing.T) {
	clustertest.CheckStableStore(t, func(t *testing.T) raft.StableStore {
		_, stable := openEmpty(t)
		return stable
	})
}
