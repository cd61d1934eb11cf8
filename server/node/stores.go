package node

import (
	"errors"

	"cairn/cluster"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Stores creates and opens the files of Raft in a data directory: raft/stable.db and raft/wal.
type Stores interface {
	// Build creates empty Raft files in a new data directory, so that a later start can distinguish a lost file from a
	// new node. The caller syncs them.
	Build(dir string) error
	// Open opens the Raft stores. The caller calls release after Raft has stopped. If stores is nil, package cluster
	// opens the files itself.
	Open(dir string) (stores *cluster.Stores, release func() error, err error)
}

// files is the default Stores: raft-boltdb and raft-wal on the operating system's file system. It leaves opening them
// to package cluster, which checks them first.
type files struct {
	rejoins bool // data that was moved aside shares the disk
}

// Build creates an empty stable store and an empty log.
func (f files) Build(dir string) error {
	if f.rejoins {
		return datadir.BuildSmallRaft(dir)
	}
	return datadir.BuildRaft(dir)
}

// Open returns nil stores, so that package cluster opens the files itself.
func (files) Open(string) (*cluster.Stores, func() error, error) { return nil, nil, nil }

// snapshots adapts snapshot.Store to storage.Snapshots.
type snapshots struct{ *snapshot.Store }

// CommandIndex returns the Raft index of the last command in a snapshot. The store has only the
// newest one.
func (s snapshots) CommandIndex(id string) (uint64, error) {
	meta, manifest, err := s.Newest()
	switch {
	case err != nil:
		return 0, err
	case meta == nil || meta.ID != id:
		return 0, errors.New("it is not the newest snapshot any more")
	}
	return manifest.Index, nil
}
