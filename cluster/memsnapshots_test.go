package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/snapshot"
)

// memSnapshots keeps the newest snapshot of a memMachine. It follows the rules of TestContract_SnapshotStore.
type memSnapshots struct {
	machine *memMachine // the node's state machine; set before each start

	// The models set these functions. They are called without the lock.
	beforeCommit func(*storedSnapshot)
	save         func(*storedSnapshot) error // makes the newest snapshot durable
	beforeOpen   func(id string) error

	unchecked bool         // received snapshots are stored without asking the machine
	openDelay atomic.Int64 // nanoseconds that Open takes after it has found the snapshot

	mu     sync.Mutex
	newest *storedSnapshot
	number int
}

var _ storage.Snapshots = (*memSnapshots)(nil)

// storedSnapshot is a complete snapshot. It is never modified.
type storedSnapshot struct {
	Meta     raft.SnapshotMeta
	State    memState
	Received bool
}

// describe returns a copy of the metadata, with the size of the stream.
func (s *storedSnapshot) describe() *raft.SnapshotMeta {
	meta := s.Meta
	meta.Configuration = meta.Configuration.Clone()
	meta.Size = int64(len(s.State.encode()))
	return &meta
}

func newSnapshots() *memSnapshots { return &memSnapshots{machine: newMachine()} }

// current returns the newest snapshot, or an empty one with index 0.
func (s *memSnapshots) current() *storedSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return &storedSnapshot{}
	}
	return s.newest
}

func (s *memSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if newest := s.current(); newest.Meta.Index > 0 {
		return []*raft.SnapshotMeta{newest.describe()}, nil
	}
	return nil, nil
}

func (s *memSnapshots) find(id string) (*storedSnapshot, error) {
	if newest := s.current(); newest.Meta.Index > 0 && newest.Meta.ID == id {
		return newest, nil
	}
	return nil, fmt.Errorf("snapshot %s is not the newest", id)
}

func (s *memSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.beforeOpen != nil {
		if err := s.beforeOpen(id); err != nil {
			return nil, nil, err
		}
	}
	stored, err := s.find(id)
	if err != nil {
		return nil, nil, err
	}
	time.Sleep(time.Duration(s.openDelay.Load()))
	return stored.describe(), io.NopCloser(bytes.NewReader(stored.State.encode())), nil
}

func (s *memSnapshots) CommandIndex(id string) (uint64, error) {
	stored, err := s.find(id)
	if err != nil {
		return 0, err
	}
	return stored.State.Index, nil
}

func (s *memSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, serversIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	if version != 1 {
		return nil, fmt.Errorf("snapshot version %d is unknown", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.number++
	return &memSink{store: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%d", term, index, s.number), Index: index, Term: term,
		Configuration: servers.Clone(), ConfigurationIndex: serversIndex,
	}}, nil
}

// commit makes a snapshot the newest one. image is that of a local snapshot's state.
func (s *memSnapshots) commit(next *storedSnapshot, image int) error {
	if next.Received && !s.unchecked {
		if err := s.machine.checkState(next.State); err != nil {
			return err
		}
	}
	if s.beforeCommit != nil {
		s.beforeCommit(next)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if next.Received {
		s.machine.stage()
	} else if s.machine.isReplaced(image) || s.newest != nil && s.newest.Meta.Index > next.Meta.Index {
		return snapshot.ErrSuperseded
	}
	s.newest = next
	if s.save == nil {
		return nil
	}
	return s.save(next)
}

// memSink collects a snapshot for memSnapshots.
type memSink struct {
	store  *memSnapshots
	meta   raft.SnapshotMeta
	stream []byte
	closed bool
	err    error // the result of Close
}

func (s *memSink) ID() string { return s.meta.ID }

func (s *memSink) Write(b []byte) (int, error) {
	if s.closed {
		return 0, errors.New("the snapshot is closed")
	}
	s.stream = append(s.stream, b...)
	return len(b), nil
}

func (s *memSink) Cancel() error {
	if !s.closed {
		s.closed = true
		s.err = errors.New("the snapshot is cancelled")
	}
	return nil
}

func (s *memSink) Close() error {
	if s.closed {
		return s.err
	}
	s.closed = true
	stream, isLocal := bytes.CutPrefix(s.stream, []byte(localMark))
	var state localState
	if s.err = json.Unmarshal(stream, &state); s.err == nil {
		s.err = s.store.commit(&storedSnapshot{Meta: s.meta, State: state.memState, Received: !isLocal}, state.Image)
	}
	return s.err
}
