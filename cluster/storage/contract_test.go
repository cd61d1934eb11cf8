package storage

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	walfs "github.com/hashicorp/raft-wal/fs"

	"cairn/cluster/clustertest"
)

func TestContract_LogStore(t *testing.T) {
	wal := func(fileBytes int) func(*testing.T) raft.LogStore {
		return func(t *testing.T) raft.LogStore {
			w, err := OpenWAL(t.TempDir(), walfs.New(), &memMeta{}, fileBytes, slog.New(slog.DiscardHandler))
			succeed(t, err)
			t.Cleanup(func() { succeed(t, w.Close()) })
			return w
		}
	}
	for name, open := range map[string]func(*testing.T) raft.LogStore{
		"real":                   wal(4096),
		"real with sealed files": wal(128),
		"fake":                   func(*testing.T) raft.LogStore { return clustertest.NewLog() },
		"fake with faults":       func(*testing.T) raft.LogStore { return &faultyStore{InmemStore: raft.NewInmemStore(), monotonic: true} },
	} {
		t.Run(name, func(t *testing.T) { clustertest.CheckLogStore(t, open) })
	}
}

func TestContract_StableStore(t *testing.T) {
	t.Run("real", func(t *testing.T) {
		clustertest.CheckStableStore(t, func(t *testing.T) raft.StableStore {
			db, err := raftboltdb.NewBoltStore(filepath.Join(t.TempDir(), "stable.db"))
			succeed(t, err)
			t.Cleanup(func() { succeed(t, db.Close()) })
			return db
		})
	})
	t.Run("fake", func(t *testing.T) {
		clustertest.CheckStableStore(t, func(*testing.T) raft.StableStore { return clustertest.NewStable() })
	})
}
