package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
)

// BuildRaft implements Options.Build for the OS file system. It creates an empty Raft stable store and an empty Raft
// log in dir.
func BuildRaft(dir string) error { return buildRaft(dir, raftwal.DefaultSegmentSize) }

// BuildSmallRaft is like BuildRaft, but preallocates little space for the log's first file. It suits a node that expects a
// snapshot, because installing one discards that file.
func BuildSmallRaft(dir string) error { return buildRaft(dir, 1<<20) }

func buildRaft(dir string, firstFileSize int) error {
	stable, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft", "stable.db"))
	if err != nil {
		return fmt.Errorf("make stable.db: %w", err)
	}
	if err := stable.Close(); err != nil {
		return fmt.Errorf("close stable.db: %w", err)
	}
	wal, err := raftwal.Open(filepath.Join(dir, "raft", "wal"), raftwal.WithSegmentSize(firstFileSize))
	if err != nil {
		return fmt.Errorf("make the Raft log: %w", err)
	}
	if err := wal.Close(); err != nil {
		return fmt.Errorf("close the Raft log: %w", err)
	}
	return nil
}

// keyTerm is the stable store key under which hashicorp/raft keeps the current term.
var keyTerm = []byte("CurrentTerm")

// SetTerm durably writes the Raft term to a stable store, which must not be open.
func SetTerm(stableDB string, term uint64) error {
	stable, err := raftboltdb.NewBoltStore(stableDB)
	if err != nil {
		return fmt.Errorf("open %s: %w", stableDB, err)
	}
	return errors.Join(stable.SetUint64(keyTerm, term), stable.Close())
}
