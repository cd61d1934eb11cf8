package storage

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// RaftSnapshots is the SnapshotStore given to the Raft library. Its snapshot readers expose their metadata, which
// wire.SnapshotMeta retrieves through Raft's wrappers.
type RaftSnapshots struct {
	raft.SnapshotStore
	log     *RaftLog
	ending  <-chan struct{}                   // closed when the node shuts down; may be nil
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
	if err := s.log.stable.reach(term); err != nil {
		return nil, err
	}
	to, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}
	return sink{to, s.ending}, nil
}

// Open opens a snapshot for reading. It is a fatal error if that fails for a snapshot that was stored but is not installed yet.
// Raft would continue with its old log and state, whereas the next start completes the install.
func (s *RaftSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := s.SnapshotStore.Open(id)
	if err == nil {
		return meta, &namedSnapshot{ReadCloser: source, meta: meta}, nil
	}
	if s.mayAwaitInstall(id) {
		err = s.log.stable.Fatal.Fail(fmt.Errorf("install a snapshot: %w", err))
	}
	return nil, nil, err
}

// mayAwaitInstall returns false if a snapshot is known to be superseded, installed or taken by this node.
func (s *RaftSnapshots) mayAwaitInstall(id string) bool {
	list, err := s.SnapshotStore.List()
	if err != nil {
		return true
	}
	if len(list) == 0 || list[0].ID != id {
		return false
	}
	held, err := s.log.Holds(list[0].Index, list[0].Term)
	return err != nil || !held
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
