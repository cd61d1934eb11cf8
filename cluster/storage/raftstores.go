package storage

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftLogs is the LogStore given to the Raft library. It adds workarounds and safety checks to Cache.
type raftLogs struct {
	*Cache
	snaps  raft.SnapshotStore
	stable *Stable
	// applied returns the index of the last command that the state machine has applied.
	applied func() uint64
	// discarded is the last index of a log that conflicted with an installed snapshot, until the next write. Otherwise it is 0.
	discarded *atomic.Uint64
}

// ErrDiverged is the fatal error of a node that is told to truncate entries it has applied, or that receives an entry
// chained to a different predecessor. The local entries may have been committed, so a leader that lacks them implies
// that a disk was rolled back.
var ErrDiverged = errors.New("the cluster continues without entries that this node has, which may have been acknowledged: " +
	"the disk of at least one other node was rolled back or lost. Keep this data directory: it has those events (cairn export --data). " +
	"To take part again this node needs an empty one")

// errUnreadServers is the fatal error of a node whose log continues an installed snapshot with a configuration change. It must
// keep those entries, because it may have acknowledged them.
var errUnreadServers = errors.New("a snapshot has replaced the list of servers in this node's log: restart the node, which reads that list again")

// unsent is a deliberately invalid checksum for placeholder entries that have only an index and a term, so that no node
// would store one.
var unsent = []byte{0}

// GetLog returns an entry, or a placeholder for one that a snapshot install has removed and that Raft still asks for.
//
// The placeholder for the newest snapshot's last entry has its term, which Raft needs for the first message to a follower
// that has just installed the snapshot. Raft remembers these values for only one snapshot, and after startup that may be
// the synthetic one from RaftSnapshots.List. Raft never sends the placeholder, because only an install removes the real
// entry (dropEntries keeps it), and an install also removes all earlier entries.
//
// Raft also remembers the last index of a discarded log. Without the entries after the snapshot, it would reject the next
// ones and receive the same snapshot forever (hashicorp/raft#697). Their placeholders have term 0, so Raft replaces them
// with the leader's entries. It never sends them either, because a log that conflicts with a committed entry wins no election.
func (l raftLogs) GetLog(index uint64, entry *raft.Log) error {
	err := l.Cache.GetLog(index, entry)
	if isCorrupt(err) { // Raft would retry forever or panic, whereas the next start drops the entry or rejoins
		return l.stable.Fatal.Fail(mustRejoin(fileWAL, err.Error()))
	}
	if err != raft.ErrLogNotFound { //nolint:errorlint // Raft compares it in the same way
		return err
	}
	list, listErr := l.snaps.List()
	if listErr != nil {
		return listErr
	}
	switch {
	case len(list) > 0 && index == list[0].Index:
		*entry = raft.Log{Index: index, Term: list[0].Term, Type: raft.LogNoop, Extensions: unsent}
	case len(list) > 0 && index > list[0].Index && index <= l.discarded.Load():
		*entry = raft.Log{Index: index, Type: raft.LogCommand, Extensions: unsent} // applying a no-op would not fail
	default:
		return err
	}
	return nil
}

// StoreLogs persists the entries' Raft term and then writes the entries.
func (l raftLogs) StoreLogs(logs []*raft.Log) error {
	if err := l.stable.reach(logs[len(logs)-1].Term); err != nil {
		return err
	}
	l.discarded.Store(0)
	return l.Cache.StoreLogs(logs)
}

// DeleteRange removes entries.
//
// After a snapshot install, the Raft library deletes the whole log. If the log matches the snapshot, DeleteRange keeps
// the snapshot's last entry and those after it, as in section 7 of the Raft paper. It keeps nothing of a log that
// conflicts, because raft-wal would go on serving the deleted entries in the same file, which were never committed.
//
// Any other call truncates entries that the leader does not have, which is fatal if they were applied.
func (l raftLogs) DeleteRange(first, last uint64) error {
	snapshots, err := l.snaps.List()
	if err != nil {
		return err
	}
	logStart, err := l.Cache.FirstIndex()
	if err != nil {
		return err
	}
	// Use first <= logStart, because compaction may have advanced the first index since Raft read it.
	installed := first <= logStart && len(snapshots) > 0 && first <= snapshots[0].Index
	if !installed && first <= l.applied() {
		return l.stable.Fatal.Fail(fmt.Errorf("entries %d to %d: %w", first, last, ErrDiverged))
	}
	if len(snapshots) > 0 && first <= snapshots[0].Index && snapshots[0].Index < last {
		var snapshotEntry raft.Log
		switch err := l.Cache.GetLog(snapshots[0].Index, &snapshotEntry); {
		case err != nil:
		case snapshotEntry.Term != snapshots[0].Term:
			l.discarded.Store(last)
		case l.hasServers(snapshots[0].Index+1, last):
			return l.stable.Fatal.Fail(errUnreadServers)
		default:
			last = snapshots[0].Index - 1
		}
	}
	if last < first {
		return nil
	}
	return l.Cache.DeleteRange(first, last)
}

// hasServers reports whether the entries from first to last may contain a configuration change. After an install, Raft
// does not see such a change until the next restart.
func (l raftLogs) hasServers(first, last uint64) bool {
	var e raft.Log
	for i := first; i <= last; i++ {
		if l.Cache.GetLog(i, &e) != nil || e.Type == raft.LogConfiguration {
			return true
		}
	}
	return false
}

// RaftSnapshots is the SnapshotStore given to the Raft library. Its snapshot readers expose their metadata, which
// wire.SnapshotMeta retrieves through Raft's wrappers.
type RaftSnapshots struct {
	raft.SnapshotStore
	Stable  *Stable
	Ending  <-chan struct{}                   // closed when the node shuts down; may be nil
	applied atomic.Pointer[raft.SnapshotMeta] // synthetic snapshot that the first call to List returns
}

// List returns the snapshots, newest first. Raft makes the first call at startup, and takes its applied index and
// configuration from the newest snapshot. If the state machine is ahead of that, the first call returns a synthetic
// snapshot describing the applied state. Raft never opens it, because the log still has the entries that it covers.
func (s *RaftSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if applied := s.applied.Swap(nil); applied != nil {
		return []*raft.SnapshotMeta{applied}, nil
	}
	return s.SnapshotStore.List()
}

// sink is a SnapshotSink whose writes abort on shutdown, because an install can take long on a slow disk.
type sink struct {
	raft.SnapshotSink
	ending <-chan struct{}
}

// sinkPiece is the number of snapshot bytes written between checks for shutdown.
const sinkPiece = 4 << 10

// Write writes a part of a snapshot.
func (s sink) Write(b []byte) (written int, err error) {
	for err == nil && written < len(b) {
		select {
		case <-s.ending:
			return written, raft.ErrRaftShutdown
		default:
		}
		var n int
		n, err = s.SnapshotSink.Write(b[written:min(len(b), written+sinkPiece)])
		written += n
	}
	return written, err
}

// Create persists the snapshot's Raft term and then begins the snapshot.
func (s *RaftSnapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	members raft.Configuration,
	membersIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	if err := s.Stable.reach(term); err != nil {
		return nil, err
	}
	to, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}
	return sink{to, s.Ending}, nil
}

// Open opens a snapshot for reading.
func (s *RaftSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, &namedSnapshot{ReadCloser: source, meta: meta}, nil
}

// namedSnapshot is a snapshot reader that exposes its metadata. Close is idempotent, because both the consumer and Raft
// call it.
type namedSnapshot struct {
	io.ReadCloser
	meta *raft.SnapshotMeta
	once sync.Once
	err  error
}

// Close closes the snapshot.
func (s *namedSnapshot) Close() error {
	s.once.Do(func() { s.err = s.ReadCloser.Close() })
	return s.err
}

// Meta returns the snapshot's metadata.
func (s *namedSnapshot) Meta() *raft.SnapshotMeta { return s.meta }
