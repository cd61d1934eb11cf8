package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// RaftLog is the LogStore given to the Raft library. It keeps the log consistent with the installed snapshot, as DESIGN.md
// specifies. Its methods may be called concurrently, and none waits for the snapshot store.
type RaftLog struct {
	*Cache
	stable *Stable
	// applied returns the index of the last command that the state machine has applied.
	applied func() uint64
	// base is the last entry of the snapshot that was installed last, or else of the newest one at startup. The log may lack it.
	base atomic.Pointer[EntryID]
	// discarded is the last index of the log that an install has emptied, until the next write. Otherwise it is 0.
	discarded atomic.Uint64
}

func newRaftLog(cache *Cache, stable *Stable, base EntryID, applied func() uint64) *RaftLog {
	l := &RaftLog{Cache: cache, stable: stable, applied: applied}
	l.base.Store(&base)
	return l
}

// ErrDiverged is the fatal error of a node that is told to truncate entries it has applied, or that receives an entry
// chained to a different predecessor. The local entries may have been committed, so a leader that lacks them implies
// that a disk was rolled back.
var ErrDiverged = errors.New("the cluster continues without entries that this node has, which may have been acknowledged: " +
	"the disk of at least one other node was rolled back or lost. Keep this data directory: it has those events (cairn export --data). " +
	"To take part again this node needs an empty one")

// errCovered rejects the entries of a request that waited for Raft during an install.
var errCovered = errors.New("an installed snapshot covers these entries")

// unsent is a deliberately invalid checksum for placeholder entries that have only an index and a term, so that no node
// would store one.
var unsent = []byte{0}

// IsPlaceholder reports whether GetLog has returned a placeholder, which must not be sent to another node. A leader can read one
// if a compaction or an install overtakes it while it assembles a request.
func IsPlaceholder(entry *raft.Log) bool { return bytes.Equal(entry.Extensions, unsent) }

// GetLog returns an entry, or a placeholder for one that a snapshot install has removed and that Raft still asks for.
//
// The placeholder for the snapshot's last entry has its term, which Raft needs for the first message to a follower
// that has just installed the snapshot. Raft remembers these values for only one snapshot, and after startup that may be
// the synthetic one from RaftSnapshots.List.
//
// Raft also remembers the last index of a discarded log. Without the entries after the snapshot, it would reject the next
// ones and receive the same snapshot forever (hashicorp/raft#697). Their placeholders have term 0, so Raft replaces them
// with the leader's entries.
func (l *RaftLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.Cache.GetLog(index, entry)
	if isCorrupt(err) { // Raft would retry forever or panic, whereas the next start drops the entry or rejoins
		return l.stable.Fatal.Fail(mustRejoin(fileWAL, err.Error()))
	}
	if err != raft.ErrLogNotFound { //nolint:errorlint // Raft compares it in the same way
		return err
	}
	switch base := l.base.Load(); {
	case index == base.Index && index > 0:
		*entry = raft.Log{Index: index, Term: base.Term, Type: raft.LogNoop, Extensions: unsent}
	case index > base.Index && index <= l.discarded.Load():
		*entry = raft.Log{Index: index, Type: raft.LogCommand, Extensions: unsent} // applying a no-op would not fail
	default:
		return err
	}
	return nil
}

// Horizon returns the index of the oldest entry whose term is known. A snapshot has replaced all earlier entries. It returns 0
// if the log is complete.
func (l *RaftLog) Horizon() (uint64, error) {
	first, err := l.FirstIndex()
	if base := l.base.Load(); first == 0 || first == base.Index+1 {
		return base.Index, err
	}
	return first, err
}

// Holds reports whether this node has an entry on its disk, in the log or within a snapshot. By Raft's log matching property, it
// then also has all earlier entries of the same history.
//
// The term of an entry before the horizon is unknown, but cannot exceed that of the horizon. A higher one belongs to
// another history, which exists only if the disks of a quorum were rolled back.
func (l *RaftLog) Holds(index, term uint64) (bool, error) {
	horizon, err := l.Horizon()
	if err != nil {
		return false, err
	}
	var known raft.Log
	err = l.GetLog(max(index, horizon), &known)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		if now, err := l.Horizon(); err != nil || now == horizon {
			return false, err
		}
		return l.Holds(index, term) // a compaction has removed the entry meanwhile
	case err != nil:
		return false, err
	case index < horizon:
		return term <= known.Term, nil
	}
	return term == known.Term, nil
}

// StoreLog writes one entry, as StoreLogs does.
func (l *RaftLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs persists the entries' Raft term and then writes the entries. It rejects entries that the installed snapshot covers,
// because an empty log would accept them at any index.
func (l *RaftLog) StoreLogs(logs []*raft.Log) error {
	if logs[0].Index <= l.base.Load().Index {
		return errCovered
	}
	if err := l.stable.reach(logs[len(logs)-1].Term); err != nil {
		return err
	}
	l.discarded.Store(0)
	return l.Cache.StoreLogs(logs)
}

// DeleteRange truncates entries that the leader does not have, which is fatal if they were applied. Raft has no other reason to
// call it, because Node.dropEntries compacts the log and Installed empties it.
func (l *RaftLog) DeleteRange(first, last uint64) error {
	if first <= max(l.applied(), l.base.Load().Index) {
		return l.stable.Fatal.Fail(fmt.Errorf("entries %d to %d: %w", first, last, ErrDiverged))
	}
	return l.Cache.DeleteRange(first, last)
}

// Installed empties the log, after the state machine has restored the snapshot that ends with the given entry. Raft's main
// goroutine must be waiting for that restore. No entry after the snapshot can be valid, because a node installs a snapshot only
// if it does not hold its last entry.
func (l *RaftLog) Installed(end EntryID) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	l.base.Store(&end)
	if last == 0 {
		return nil
	}
	l.discarded.Store(last)
	return l.Cache.DeleteRange(first, last)
}
